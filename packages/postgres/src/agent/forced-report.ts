import type { ForcedOpenOrder, ShardPosition } from '@meridian/protocol'
import { parseShardId } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { overlapping } from '../db/key-sets.ts'
import { forcedOrders } from '../stored/fence/forced.ts'
import type { ForcedOrder } from '../stored/fence/forced.ts'
import type { Peer } from '../stored/peers.ts'
import { hasStream } from '../stored/state-queries.ts'
import { assignmentsByShard } from '../streams/assignments.ts'
import type { Facts } from '../streams/plan/step.ts'
import type { AgentRun } from './agent-run.ts'

// Reports uses of `meridian postgres force-open` to the control plane. With that emergency order, an operator lets a
// database take writes without a lease from the cluster. A standby that took over meanwhile would be a second writer.

/**
 * Sets `ownerForced` in a standby's report on a shard: `open` if the database that it replicates from is forced open,
 * and `unread` if that database has not been polled yet. Either value prevents an automatic takeover.
 */
export function withOwnerForced(
  facts: Facts,
  peers: ReadonlyMap<NodeId, Peer>,
  position: ShardPosition,
): ShardPosition {
  const assignment = assignmentsByShard(facts.assignments).get(parseShardId(position.shardId))
  if (assignment?.role !== 'standby') return position
  // A copy records the standby's rows of a key range. Its owner is the publisher of its subscription, or else the database
  // that last wrote the rows. A `void` copy has been given up.
  const owners = overlapping(facts.local.copies, assignment).flatMap((copy) =>
    copy.state === 'void' ? [] : (peers.get(hasStream(copy) ? copy.source : copy.position.node) ?? []),
  )
  if (owners.some(({ forced }) => forced !== undefined)) return { ...position, ownerForced: 'open' }
  return owners.every(({ wasAsked }) => wasAsked) ? position : { ...position, ownerForced: 'unread' }
}

const toWire = (nodeId: string, order: Omit<ForcedOrder, 'endedMs'> & Partial<ForcedOrder>): ForcedOpenOrder => ({
  nodeId,
  sinceWallMs: order.sinceMs,
  untilWallMs: order.untilMs,
  endedWallMs: order.endedMs ?? undefined,
  reason: order.reason,
  who: order.who,
})

/**
 * Returns the recent orders of this agent's database, and the active orders of the others, whose agents may be down.
 */
export async function ordersKnownTo({ session, reconciler }: AgentRun): Promise<ForcedOpenOrder[]> {
  const own = await session.forSteps.use(forcedOrders)
  return [
    ...own.map((order) => toWire(session.state.node ?? '', order)),
    ...reconciler.peers.entries().flatMap(([node, { forced }]) => (forced ? [toWire(node, forced)] : [])),
  ]
}
