// Until format 8, `auto` was the default, and took a range over whatever that lost. Nobody can tell it from a choice. So an
// upgraded cluster gets the default of a new one, unless the operator states a loss.
import { randomUUID } from 'node:crypto'
import { maxLagOf, operationId, OWNERSHIP_BATCH_MAX, statedPolicy } from '@meridian/topology'
import type { KeyspaceName, MaxLag, RangeDescriptor, TakeoverPolicy } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import type { OwnershipService } from '../ownership/ownership-service.ts'
import { rangeCan } from '../ownership/pool-checks.ts'
import type { NodesOf } from '../upgrade/finalize-upgrade.ts'

export interface PolicyChange {
  readonly keyspace: KeyspaceName
  readonly ranges: readonly RangeDescriptor[]
  readonly policy: TakeoverPolicy
}

/** @param maxLag the loss that the operator states. Nodes that tell no lag in time can only have `any` */
export function oldPolicyChanges(
  view: Pick<GlobalView, 'ranges' | 'synchronous'>,
  nodesOf: NodesOf,
  maxLag: MaxLag | undefined,
): PolicyChange[] {
  const unstated = view.ranges.list().filter((range) => range.failover === 'auto' && maxLagOf(range) === undefined)
  return [...Map.groupBy(unstated, ({ keyspace }) => keyspace)].flatMap(([keyspace, own]) => {
    const isKept = maxLag === 'any' || (maxLag !== undefined && own.every((range) => rangeCan(nodesOf, range, 'lag')))
    // In synchronous mode, `auto` has always lost nothing.
    const ranges = own.filter(({ owner, pool }) => isKept || view.synchronous(owner, pool) === undefined)
    return ranges.length === 0 ? [] : [{ keyspace, ranges, policy: statedPolicy(isKept ? { maxLag } : {}) }]
  })
}

/** Servers of the previous release understand each new policy. So a run that fails halfway can be repeated. */
export async function changePolicies(
  ownership: Pick<OwnershipService, 'mutate'>,
  changes: readonly PolicyChange[],
  signal: AbortSignal,
): Promise<void> {
  for (const { keyspace, ranges, policy } of changes)
    for (let at = 0; at < ranges.length; at += OWNERSHIP_BATCH_MAX) {
      const starts = ranges.slice(at, at + OWNERSHIP_BATCH_MAX).map(({ start }) => start)
      const command = { kind: 'set-policy', keyspace, starts, ...policy } as const
      await ownership.mutate(operationId(`finalize-${randomUUID()}`), command, signal)
    }
}
