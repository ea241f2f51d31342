import { wholeNumber } from '@meridian/cli'
import { BASE_PORT_MAX, BASE_PORT_MIN, makeFolder } from '@meridian/deploy'
import { publish, RESULTS_DIR, resultsText } from '../commands/results.ts'
import { coldStarts } from './cold-start.ts'
import { fanOut } from './fan-out.ts'
import { nodeRecordsOf, pagesOf } from './layout.ts'
import { manyRanges } from './many-ranges.ts'
import { planning } from './planning.ts'
import { startLargeRegion } from './region.ts'
import type { LargeRegion } from './region.ts'
import type { ScaleOptions } from './run.ts'

export type RegionBenchOptions = Omit<ScaleOptions, 'calm' | 'fullNodes'> &
  Readonly<Record<'nodes' | 'shards' | 'ranges', string>>

/** `meridian bench region`. @returns the exit code */
export async function benchRegion(
  { json, out = RESULTS_DIR, ...given }: RegionBenchOptions,
  signal: AbortSignal,
): Promise<number> {
  const nodes = wholeNumber('--nodes', given.nodes, 30, 16_000)
  const shards = wholeNumber('--shards', given.shards, nodes, 2_000_000)
  const ranges = wholeNumber('--ranges', given.ranges, 800, 200_000)
  const basePort = wholeNumber('--base-port', given.basePort, BASE_PORT_MIN, BASE_PORT_MAX)
  await makeFolder(out)
  /** Each question gets a new region, so that it does not measure the records of the one before. */
  const inRegion = async <T>(what: string, measure: (region: LargeRegion) => Promise<T>): Promise<T> => {
    process.stderr.write(`${what}\n`)
    await using open = new AsyncDisposableStack()
    const region = await startLargeRegion({ nodes: 0, basePort }, open, signal)
    await region.ready()
    return await measure(region)
  }
  const lines = [
    ...(await inRegion('a commit reaches many routers', (region) => fanOut(region, signal))),
    ...(await inRegion('many ranges', (region) => manyRanges(region, ranges, signal))),
    ...(await inRegion('plans for dead nodes, and cold starts', async (region) => {
      const records = nodeRecordsOf(nodes, region.id)
      const pages = [...pagesOf(shards, records)]
      const plans = planning(region.id, pages, records)
      await region.stopServer()
      await region.fill(pages, records)
      return [...(await coldStarts(region, pages, signal)), ...plans]
    })),
  ]
  return publish({ json, out }, 'region', resultsText({ shards, nodes }, lines))
}
