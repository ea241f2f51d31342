import { wholeNumber } from '@meridian/cli'
import { makeFolder } from '@meridian/deploy'
import { runMap } from '../map/run-map.ts'
import { publish, RESULTS_DIR, resultsText } from './results.ts'

export interface MapBenchCommandOptions {
  readonly json?: boolean
  readonly shards: string
  readonly rounds: string
  readonly out?: string
}

/** `meridian bench map`. @returns the exit code */
export async function benchMap({ json, shards, rounds, out = RESULTS_DIR }: MapBenchCommandOptions): Promise<number> {
  const count = wholeNumber('--shards', shards, 1000, 4_000_000)
  const options = { shards: count, rounds: wholeNumber('--rounds', rounds, 1, 100) }
  await makeFolder(out)
  const lines = await runMap({ ...options, progress: (text) => process.stderr.write(`${text}\n`) })
  return publish({ json, out }, 'map', resultsText(options, lines))
}
