import { isMerging } from '@meridian/topology'
import type { RangeDescriptor } from '@meridian/topology'
import { KEYSPACE } from '../cluster/plan.ts'
import type { SimCluster } from '../cluster/sim-cluster.ts'
import type { FaultStep } from './fault-step.ts'

/** Long enough for a takeover, ms. */
const REGION_MS = 18_000
const PROCESS_MS = [300, 4000] as const
/** Shares of the steps of merges, and of other changes of ranges, that a fault follows. */
const MERGE_SHARE = 0.3
const OTHER_SHARE = 0.03

/**
 * Faults in the middle of merges and cuts, which are too short for random faults to hit them often. The result is called
 * when a range changes, and returns the faults to begin then. They come one at a time, and end within `faultyMs` from now.
 */
export function aimedFaults(sim: SimCluster): (range: RangeDescriptor) => FaultStep[] {
  const random = sim.random('aimed faults')
  const untilMs = sim.nowMs + sim.profile.faultyMs
  let calmAtMs = 0
  return (range) => {
    const share = isMerging(range) || range.merged !== undefined ? MERGE_SHARE : OTHER_SHARE
    if (range.keyspace !== KEYSPACE || sim.nowMs < calmAtMs || !random.chance(share)) return []
    const region = random.chance(0.75) ? range.owner : random.pick([range.owner, ...range.standbys])
    const { nodes = [], servers = [] } = sim.plans.find((plan) => plan.region === region) ?? {}
    const forMs = Math.round(random.between(...PROCESS_MS))
    const fault = random.pick<Pick<FaultStep, 'kind' | 'target' | 'forMs'>>([
      { kind: 'kill', target: random.pick(nodes), forMs },
      { kind: 'kill', target: random.pick(servers), forMs },
      { kind: 'pause', target: random.pick([...nodes, ...servers]), forMs: 2 * forMs },
      { kind: 'storm', target: region, forMs },
      { kind: 'region-down', target: region, forMs: REGION_MS },
      { kind: 'isolate', target: region, forMs: REGION_MS },
    ])
    const atMs = Math.round(random.between(0, isMerging(range) ? 800 : 250))
    if (sim.nowMs + atMs + fault.forMs > untilMs) return []
    calmAtMs = sim.nowMs + atMs + fault.forMs + PROCESS_MS[1]
    return [{ ...fault, atMs, amount: random.next() }]
  }
}
