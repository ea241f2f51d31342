import { loadavg } from 'node:os'
import { wholeNumber } from '@meridian/cli'
import { runContention } from '../coordination/contention.ts'
import { runOperations } from '../coordination/operations.ts'
import { operationFigures } from '../documents/operation-figures.ts'
import { speedFigures } from '../documents/speed-figures.ts'
import { distances } from './distances.ts'
import { common } from './outage.ts'
import { RegionClient } from './region-client.ts'
import { resultsText, writeResults } from './results.ts'
import { RESULTS_DIR, unlessInterrupted, worldOptions } from './world-options.ts'

export interface CoordinationOptions {
  readonly json?: boolean
  readonly data?: string
  readonly out?: string
  readonly basePort?: string
  readonly insecure?: boolean
  readonly rounds?: string
  readonly writes?: string
  readonly seconds?: string
}

/** `meridian bench operations`. @returns the exit code */
export async function benchOperations(options: CoordinationOptions, signal: AbortSignal): Promise<number> {
  const rounds = wholeNumber('--rounds', options.rounds ?? '', 1, 100)
  const writesPerS = wholeNumber('--writes', options.writes ?? '', 10, 2000)
  const measuring = runOperations({ ...(await common(options, signal)), rounds, writesPerS })
  return publish(options, 'operations', await unlessInterrupted(measuring, signal), operationFigures)
}

/** `meridian bench contention`. @returns the exit code */
export async function benchContention(options: CoordinationOptions, signal: AbortSignal): Promise<number> {
  const seconds = wholeNumber('--seconds', options.seconds ?? '', 10, 3600)
  const world = { ...options, topology: 'aws-3', rate: '10' }
  const measuring = runContention({
    ...(await distances(world)),
    ...(await worldOptions(world, signal)),
    lengthMs: 1000 * seconds,
    openClient: (region, regions) => new RegionClient(region, regions),
  })
  const lines = await unlessInterrupted(measuring, signal)
  return publish(options, 'contention', lines, (text) => speedFigures('contention', text))
}

async function publish(
  { json, out = RESULTS_DIR }: CoordinationOptions,
  name: string,
  lines: readonly object[],
  figures: (jsonl: string) => string,
): Promise<number> {
  const text = resultsText({ load: Number(loadavg()[0]?.toFixed(1)) }, lines)
  await writeResults(out, new Map([[`${name}.jsonl`, text]]))
  process.stdout.write(json === true ? text : `${figures(text)}\n`)
  return 0
}
