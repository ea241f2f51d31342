import type { SimCluster } from '../cluster/sim-cluster.ts'
import type { SimRandom } from '../kernel/random.ts'
import type { FaultKind, FaultStep } from './fault-step.ts'

/**
 * In each region the last node joins late, and one of the others dies for good or is full for so long that it is replaced.
 * Around that, nodes fill up, slow down and crash for a moment, and so does the controller. Only one node is replaced: a
 * standby copy waits two minutes between two repairs.
 */
export function drawUpkeep({ plans, profile: { faultyMs } }: SimCluster, random: SimRandom): FaultStep[] {
  const step = (kind: FaultKind, target: string, forMs: number, amount = 0): FaultStep => {
    const atMs = Math.round(random.between(0, faultyMs - forMs))
    return { kind, target, atMs, forMs: Math.round(forMs), amount }
  }
  return plans.flatMap(({ nodes, servers }) => {
    const early = nodes.slice(0, -1)
    const lost = random.pick(early)
    const other = (): string => random.pick(early.filter((node) => node !== lost))
    const moment = (): number => random.between(500, 8000)
    return [
      step('node-joins', nodes.at(-1) ?? '', 0),
      random.chance(0.7) ? step('node-lost', lost, moment(), random.int(2)) : step('disk-full', lost, 0.8 * faultyMs),
      step('disk-slow', other(), moment(), Math.round(random.between(50, 2500))),
      step(random.pick(['disk-full', 'kill'] as const), other(), moment(), random.next()),
      step('kill', random.pick(servers), moment() / 4),
    ]
  })
}
