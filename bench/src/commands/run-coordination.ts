import { wholeNumber } from '@meridian/cli'
import { runContention } from '../coordination/contention.ts'
import { runOperations } from '../coordination/operations.ts'
import { operationFigures } from '../documents/operation-figures.ts'
import { distances } from './distances.ts'
import { common } from './outage.ts'
import { RegionClient } from './region-client.ts'
import { publish, resultsText } from './results.ts'
import { unlessInterrupted, worldOptions } from './world-options.ts'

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
  return publish(options, 'operations', resultsText({}, await unlessInterrupted(measuring, signal)), operationFigures)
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
  return publish(options, 'contention', resultsText({}, await unlessInterrupted(measuring, signal)))
}
