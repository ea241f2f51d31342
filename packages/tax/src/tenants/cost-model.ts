import { sumOfFlows } from './usage.ts'
import type { Flow, Usage } from './usage.ts'

/**
 * As the message `TaxWorld`.
 */
export interface CostWorld {
  readonly home: string
  readonly databases: readonly {
    readonly region: string
    readonly standbyMs?: number | undefined
    readonly readersMs?: number | undefined
  }[]
  readonly distances: readonly { readonly source: string; readonly target: string; readonly rttMs: number }[]
}

export interface TenantCost {
  readonly distanceMs: number
  readonly standbyMs: number
  readonly globalMs: number
  readonly totalMs: number
}

/** What the transactions of one tenant would lose with this owner. Undefined if that needs a figure that is not known. */
type Predict = (flows: readonly Flow[], owner: string) => TenantCost | undefined

/** Round trips that a global write adds away from the home. */
const DETOUR = {
  /** The rollback, and the wait for the home's copy. */
  toOwner: 2,
  /** The replay. */
  toHome: 1,
}

export function costModel({ home, databases, distances }: CostWorld): Predict {
  const rtts = new Map(distances.map(({ source, target, rttMs }) => [`${source} ${target}`, rttMs]))
  const byRegion = new Map(databases.map((database) => [database.region, database]))
  // NaN stands for what is not known. It spreads to the total, unless nothing pays it.
  const rtt = (from: string, to: string): number => (from === to ? 0 : (rtts.get(`${from} ${to}`) ?? NaN))
  const standby = (region: string): number => byRegion.get(region)?.standbyMs ?? NaN
  /** The home does not wait for the client's own region, which gets the rows together with the answer. */
  const readers = (client: string): number => {
    const farthestMs = byRegion.get(home)?.readersMs ?? NaN
    if (!byRegion.has(client)) return farthestMs
    const others = databases.filter(({ region }) => region !== client).map(({ region }) => rtt(home, region))
    return Math.min(farthestMs, Math.max(0, ...others.filter((ms) => !Number.isNaN(ms))))
  }

  function globalMsOf(usage: Usage, client: string, owner: string): number {
    const { globalWrites, globalRoundTrips, globalEarlyRoundTrips: early } = usage
    if (globalWrites === 0) return 0
    const [toOwner, toHome] = [rtt(client, owner), rtt(client, home)]
    // The wait for the other regions travels with a COMMIT. A write of a single round trip needs another for it.
    const singles = Math.max(0, 2 * globalWrites - globalRoundTrips)
    const commitsMs = globalWrites * (standby(home) + readers(client)) + singles * toHome
    if (owner === home) return commitsMs + globalRoundTrips * toHome
    const detoursMs = globalWrites * (DETOUR.toOwner * toOwner + rtt(owner, home) + DETOUR.toHome * toHome)
    return commitsMs + detoursMs + early * toOwner + (globalRoundTrips - early) * toHome
  }

  return (flows, owner) => {
    let [distanceMs, standbyMs, globalMs] = [0, 0, 0]
    for (const [client, own] of Map.groupBy(flows, ({ clientRegion }) => clientRegion)) {
      const usage = (own.length === 1 ? own[0]?.usage : undefined) ?? sumOfFlows(own)
      // A session whose state is unchanged switches between databases without a round trip.
      distanceMs += times(usage.roundTrips - usage.switchRoundTrips, rtt(client, owner))
      standbyMs += times(usage.commits, standby(owner))
      globalMs += globalMsOf(usage, client, owner)
    }
    const totalMs = distanceMs + standbyMs + globalMs
    return Number.isNaN(totalMs) ? undefined : { distanceMs, standbyMs, globalMs, totalMs }
  }
}

const times = (count: number, ms: number): number => (count > 0 ? count * ms : 0)
