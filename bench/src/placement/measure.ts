import type { WanMatrix } from '@meridian/deploy'
import { costModel, countsOf, sumOfFlows, usageOf } from '@meridian/tax'
import type { Flow, Usage } from '@meridian/tax'
import { isMeridianError, MeridianError } from '@meridian/topology'
import type { PlacementLab } from './placement-lab.ts'
import type { Workload } from './workload.ts'

export interface Placement {
  readonly clients: string
  readonly owner: string
  /** The synchronous one. */
  readonly standby: string | null
}

/** Means of one run. */
export interface Figures {
  /** By the client's clock. */
  readonly measuredMs: number
  /** What the counted round trips and commits take by the latency table. */
  readonly floorMs: number
  readonly roundTrips: number
  readonly commits: number
  /** For the database, as the proxy has counted it. */
  readonly waitedMs: number
}

export type PlacementLine = Placement & (Figures | { readonly error: string })

export interface MeasureOptions {
  readonly lab: Pick<PlacementLab, 'envOf' | 'moveTo' | 'synchronize' | 'traffic'>
  readonly matrix: WanMatrix
  readonly workload: Workload
  readonly runs: number
  readonly progress: (text: string) => void
}

/**
 * From each region, with the owner in each, first without a synchronous standby and then with the nearest region as one.
 *
 * @throws MeridianError INVALID_ARGUMENT if the workload does not work at all. A later failure is only in its line
 */
export async function* measurePlacements(options: MeasureOptions): AsyncGenerator<PlacementLine> {
  const { lab, matrix, progress } = options
  const regions = matrix.regionIds
  for (const [at, owner] of regions.entries()) {
    progress(at === 0 ? 'copying the rows to all regions' : `moving all tenants to ${owner}`)
    await lab.moveTo(owner)
    if (at === 0) await tryOnce(options, owner)
    const [nearest = ''] = regions
      .filter((region) => region !== owner)
      .toSorted((a, b) => matrix.rttMs(owner, a) - matrix.rttMs(owner, b))
    yield* await fromEachRegion(options, owner, null)
    await lab.synchronize(owner, nearest)
    yield* await fromEachRegion(options, owner, nearest)
    if (at < regions.length - 1) await lab.synchronize(owner, undefined)
  }
}

/** A program that has its own address would write to some other database, again and again. */
async function tryOnce({ lab, workload }: MeasureOptions, owner: string): Promise<void> {
  const before = await lab.traffic()
  await workload(await lab.envOf(owner), 1)
  if (grown(before, await lab.traffic(), owner).transactions > 0) return
  throw new MeridianError(
    'INVALID_ARGUMENT',
    'the workload ran once, and sent no transaction to the lab. It must connect by DATABASE_URL, or by PGHOST and the other variables of libpq',
  )
}

async function fromEachRegion(
  options: MeasureOptions,
  owner: string,
  standby: string | null,
): Promise<PlacementLine[]> {
  const { lab, matrix, workload, runs, progress } = options
  const before = await lab.traffic()
  const outcomes = new Map<string, number | string>()
  for (const clients of matrix.regionIds) {
    progress(
      `owner ${owner}, ${standby === null ? 'asynchronous' : `synchronous to ${standby}`}: clients in ${clients}`,
    )
    const outcome = await workload(await lab.envOf(clients), runs).catch((error: unknown) => {
      if (isMeridianError(error, 'INVALID_ARGUMENT')) return error.message
      throw error
    })
    outcomes.set(clients, outcome)
  }
  const after = await lab.traffic()
  return Array.from(outcomes, ([clients, outcome]) => {
    const line = { clients, owner, standby }
    if (typeof outcome === 'string') return { ...line, error: outcome }
    const usage = grown(before, after, clients)
    if (usage.transactions === 0) return { ...line, error: 'the proxy has counted no transaction' }
    return {
      ...line,
      measuredMs: outcome,
      floorMs: floorMs(matrix, line, usage) / runs,
      roundTrips: (usage.roundTrips + usage.globalRoundTrips) / runs,
      commits: (usage.commits + usage.globalWrites) / runs,
      waitedMs: usage.waitedMs / runs,
    }
  })
}

/** What the clients of one region have added. */
function grown(before: readonly Flow[], after: readonly Flow[], clients: string): Usage {
  const counts = (flows: readonly Flow[]): number[] =>
    countsOf(sumOfFlows(flows.filter(({ clientRegion }) => clientRegion === clients)))
  const old = counts(before)
  return usageOf(counts(after).map((count, at) => count - (old[at] ?? 0)))
}

/** The prediction of `tax tenants`, by the table in place of measured distances. The owner is also the home. */
function floorMs(matrix: WanMatrix, { clients, owner, standby }: Placement, usage: Usage): number {
  const others = matrix.regionIds.filter((region) => region !== owner)
  const distances = others.map((source) => ({ source, target: owner, rttMs: matrix.rttMs(source, owner) }))
  const standbyMs = standby === null ? 0 : matrix.rttMs(owner, standby)
  const readersMs = Math.max(...distances.map(({ rttMs }) => rttMs))
  const predict = costModel({ home: owner, databases: [{ region: owner, standbyMs, readersMs }], distances })
  return predict([{ clientRegion: clients, owner, usage }], owner)?.totalMs ?? NaN
}
