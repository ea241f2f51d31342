import type { CommandContext } from '@meridian/cli'
import { maxLagOf, messageOf, samePolicy } from '@meridian/topology'
import type { KeyspaceName, RangeDescriptor } from '@meridian/topology'
import type { Drill } from '../file/drill-file.ts'
import { awaitsAutomaticTakeover } from '../file/step-kinds.ts'
import { waitUntil } from '../wait-until.ts'
import { newId } from '../workload/postgres/tenant-ranges.ts'
import type { Cluster } from './cluster.ts'

/** Whose takeover policy a drill may change. */
export interface PolicyScope {
  /** The keyspace that the workload has created, if it has. */
  readonly own: KeyspaceName | undefined
  /** In a lab, the drill's policy holds for the other keyspaces too. */
  readonly isLab: boolean
  /** The lab ends with the drill, so it need not get its policies back. */
  readonly isOwnLab: boolean
}

/** Gives keyspaces the policy of the drill's file. Disposal gives a running lab its own policies back. */
export async function statePolicy(
  context: CommandContext,
  cluster: Cluster,
  drill: Drill,
  { own, isLab, isOwnLab }: PolicyScope,
): Promise<AsyncDisposable> {
  const { clock, signal, terminal } = context
  const set = (keyspace: KeyspaceName, { failover, maxLag, budget }: NonNullable<Drill['policy']>, hasLag: boolean) => {
    const policy = { failover, budgetMs: budget, maxLagMs: maxLag === undefined || hasLag ? maxLag : ('any' as const) }
    // A region that is lost before it has heard of a lower budget would keep its ranges for the old one.
    return waitUntil(
      { clock, signal, printer: terminal },
      `the owners of ${keyspace} to apply the policy`,
      async () => {
        const id = newId()
        const { heldMs } = await cluster.ask(signal, ({ operations }, call) =>
          operations.setPolicy(id, { keyspace }, policy, call),
        )
        return heldMs === undefined
      },
    )
  }
  const ownPolicy = drill.policy ?? (awaitsAutomaticTakeover(drill) ? { maxLag: 'any' } : undefined)
  if (own !== undefined && ownPolicy !== undefined) await set(own, ownPolicy, false)

  await using undo = new AsyncDisposableStack()
  if (!isLab || drill.policy === undefined) return undo.move()
  const others = cluster
    .at(cluster.informant)
    .router.map.global.ranges.list()
    .filter(({ keyspace }) => keyspace !== own)
  for (const [keyspace, before] of Map.groupBy(others, (range) => range.keyspace)) {
    // Reference nodes, which have no pool, report no lag in time.
    await set(keyspace, drill.policy, before[0]?.pool !== undefined)
    if (isOwnLab) continue
    terminal.note(`${keyspace} has the drill's takeover policy until the drill ends`)
    undo.defer(() =>
      restore(cluster, keyspace, before).catch((error: unknown) =>
        terminal.note(`${keyspace} keeps the drill's policy: ${messageOf(error)}; set it with: meridian range policy`),
      ),
    )
  }
  return undo.move()
}

/** Also after Ctrl-C. A range that was split off meanwhile gets the policy of the one that had its keys. */
async function restore(cluster: Cluster, keyspace: KeyspaceName, before: readonly RangeDescriptor[]): Promise<void> {
  const signal = AbortSignal.any([])
  const { ranges } = await cluster.ask(signal, ({ control }, call) => control.list(keyspace, false, call))
  for (const range of ranges) {
    const former = before.findLast(({ start }) => start <= range.start)
    if (former === undefined || samePolicy(former, range)) continue
    const id = newId()
    await cluster.ask(signal, ({ operations }, call) =>
      operations.setPolicy(id, { keyspace, key: range.start }, policyOf(former), call),
    )
  }
}

/** What `setPolicy` needs to give a range the policy of this one. */
export const policyOf = (range: RangeDescriptor) => ({
  failover: range.failover,
  budgetMs: range.budgetMs,
  maxLagMs: maxLagOf(range),
})
