import {
  canGetReplicas,
  chooseReplacement,
  chooseSurplus,
  factsOf,
  formatMs,
  haveReplicas,
  LoadTally,
  nodeCan,
  nodesIn,
  nodesOutOfService,
  poolOfShard,
  REPLICAS_MAX,
  shardsOn,
  shortlists,
  upCounts,
} from '@meridian/topology'
import type { AssignedShard, NodeId, NodeRecord, Page, ReplicaStep, Shard, ShardId, Spread } from '@meridian/topology'
import { CopySlots, movesAtOnce } from './copies.ts'
import { COUNT_MOVE, isOver, LEAVE_MOVE } from './move-record.ts'
import type { ReplicaMove } from './move-record.ts'
import { RegionLimits } from '../region-timing.ts'

export interface PlannedMove extends ReplicaStep {
  readonly shardId: ShardId
  /** How its operation id begins. */
  readonly why: typeof COUNT_MOVE | typeof LEAVE_MOVE
}

export interface MovePlanWorld {
  /** Owner pages that are not frozen and have the generation that G shows. */
  readonly pages: readonly Page[]
  readonly nodes: readonly NodeRecord[]
  /** See `lostNodes`. */
  readonly lost: ReadonlySet<NodeId>
  /** Replicas that each shard of a page is to have. */
  readonly wanted: (page: Page) => number
  /** Absent: zones, then hosts. */
  readonly spread?: (page: Page) => Spread
  readonly moves: readonly ReplicaMove[]
  /** See `copyingShards`. Absent: none. */
  readonly copying?: readonly AssignedShard[]
  readonly load: LoadTally['loads']
  readonly wallMs: number
  /** See `shortlists`. */
  readonly shortlistNodes?: number | undefined
}

/**
 * Nodes to which a move failed, and then another one that began later, both within `suspectMs`. They are no targets for a while. Moves
 * that ran at the same time count once: one restart of a node can fail them all.
 */
export function suspectsOf(moves: readonly ReplicaMove[], wallMs: number): ReadonlySet<NodeId> {
  const failed = moves.filter(
    ({ phase, updatedWallMs, withdrawn }) =>
      phase === 'aborted' && withdrawn !== true && wallMs - updatedWallMs < RegionLimits.suspectMs,
  )
  const suspects = new Set<NodeId>()
  for (const [node, own] of Map.groupBy(failed, ({ to }) => to)) {
    const firstEndMs = Math.min(...own.map(({ updatedWallMs }) => updatedWallMs))
    if (own.some(({ startedWallMs, updatedWallMs }) => startedWallMs >= firstEndMs && updatedWallMs > firstEndMs))
      suspects.add(node)
  }
  return suspects
}

export const suspectText = (node: NodeId): string =>
  `node ${node} gets no replicas for up to ${formatMs(RegionLimits.suspectMs)}: moves to it failed twice`

/** The best target for the replica of `shard` that leaves `from`, or for one more. Undefined if no node can take it. */
export function targetOf(
  shard: Shard,
  from: NodeId | undefined,
  { nodes, moves, load, wallMs }: Pick<MovePlanWorld, 'nodes' | 'moves' | 'load' | 'wallMs'>,
  spread?: Spread,
  among = nodesIn(nodes, poolOfShard(nodes, shard)),
): NodeId | undefined {
  const suspects = suspectsOf(moves, wallMs)
  const staying = shard.replicas.filter((node) => node !== from)
  const able = among.filter(({ nodeId }) => nodeId !== from && !suspects.has(nodeId))
  return chooseReplacement(staying, nodes, load, spread, able)?.nodeId
}

/** What one replica move changes in a shard, and how urgent it is. */
interface NeededMove {
  readonly shard: AssignedShard
  /** Undefined: the shard gets one more replica. */
  readonly from: NodeId | undefined
  /** Undefined: the best node without a replica of the shard. */
  readonly to: NodeId | undefined
  readonly why: PlannedMove['why']
}

/**
 * The moves to begin now: replicas leave lost nodes, and each shard gets as many replicas as its range wants. Shards that can lose
 * the fewest more nodes before they stop come first.
 */
export function movesToBegin(world: MovePlanWorld): PlannedMove[] {
  const { pages, nodes, lost, wanted, moves, wallMs, load } = world
  const running = moves.filter((move) => !isOver(move))
  const most = movesAtOnce(nodes)
  const room = most - running.length
  if (room <= 0 || (lost.size === 0 && pages.every((page) => haveReplicas(page, wanted(page))))) return []
  const up = new Set(nodes.filter(({ status }) => status === 'up').map(({ nodeId }) => nodeId))
  const suspects = suspectsOf(moves, wallMs)
  const targets = nodes.filter(
    (node) => canGetReplicas(node) && nodeCan(node, 'replicas') && !suspects.has(node.nodeId),
  )
  /** By the number of nodes that the shard can still lose. */
  const waiting: (NeededMove & { readonly spread: Spread | undefined })[][] = []
  // A page does not show that a replica is about to be removed.
  const losing = new Set(running.map(({ shardId }) => shardId))
  for (const page of pages) {
    const count = wanted(page)
    const { held } = factsOf(page)
    if (haveReplicas(page, count) && lost.isDisjointFrom(held)) continue
    // After the loss of a zone, all shards wait. Only a page with more urgent ones is unpacked.
    const enough = waiting.findIndex((_, spare) => waiting.slice(0, spare + 1).flat().length >= most)
    if (enough === 0) break
    const failed = [...held.keys()].filter((node) => lost.has(node) || !up.has(node))
    if (failed.length > 0 && leastSpare(page, up) >= (enough < 0 ? Infinity : enough)) continue
    // Shards whose nodes all work are equally urgent if they have equally many replicas. So the first ones are enough.
    const needsAll = [...factsOf(page).replicaCounts].some((there) => {
      const spare = there > count ? REPLICAS_MAX : Math.ceil(there / 2) - 1
      return there !== count && (waiting[spare]?.length ?? 0) < most
    })
    const spread = world.spread?.(page)
    for (const shard of needsAll ? page.shards : shardsOn(page, failed)) {
      const { replicas } = shard
      if (shard.change !== undefined || shard.status !== 'assigned') continue
      const spare = replicas.filter((node) => up.has(node)).length - Math.floor(replicas.length / 2) - 1
      // Only a leader with a write quorum can feed a new replica, or do without an old one.
      if (spare < 0) continue
      const needed = neededMove(shard, count, spread, { nodes, lost, up, load })
      if (needed === undefined || (needed.to !== undefined && losing.has(shard.shardId))) continue
      const peers = nodesIn(targets, poolOfShard(nodes, shard))
      if (needed.to === undefined && peers.every(({ nodeId }) => replicas.includes(nodeId))) continue
      // Nothing is in danger while a shard has too many replicas.
      const others = (waiting[needed.to === undefined ? spare : REPLICAS_MAX] ??= [])
      if (others.length < most) others.push({ ...needed, spread })
    }
  }
  const tally = new LoadTally(load)
  for (const { operation, from, to } of running)
    if (operation.startsWith(COUNT_MOVE) && from !== to) tally.add(from, { replicas: -1 })
  const slots = new CopySlots(world.copying ?? [])
  const shortlist = shortlists(targets, load, world.shortlistNodes)
  const planned: PlannedMove[] = []
  for (const { shard, from: first, to: known, why, spread } of waiting.flat().slice(0, most)) {
    if (planned.length === room) break
    const to =
      known ??
      targetOf(shard, first, { ...world, load: tally.loads }, spread, shortlist(spread, poolOfShard(nodes, shard)))
    // A shard waits for its best target: from a worse one it would have to move again.
    if (to === undefined || (known === undefined && !slots.take(shard.leader, to))) continue
    if (known === undefined) tally.add(to, { replicas: 1 })
    // With the load after the other removals. Otherwise all shards would leave the same node.
    const isSurplus = known !== undefined && first !== undefined && !lost.has(first)
    const from = isSurplus ? chooseSurplus(shard.replicas, nodes, tally.loads, shard.leader, spread) : first
    if (isSurplus && from !== undefined) tally.add(from, { replicas: -1 })
    planned.push({ shardId: shard.shardId, from: from ?? to, to, why })
  }
  return planned
}

/** No shard of the page that has a write quorum can lose fewer nodes. Infinity: none has a quorum. */
function leastSpare(page: Page, up: ReadonlySet<NodeId>): number {
  const quorumMax = Math.floor(Math.max(...factsOf(page).replicaCounts) / 2) + 1
  const working = upCounts(page, (node) => up.has(node)).find(({ all, stopped }) => stopped < all)
  return working === undefined ? Infinity : Math.max(0, working.there - quorumMax)
}

function neededMove(
  shard: AssignedShard,
  wanted: number,
  spread: Spread | undefined,
  { nodes, lost, up, load }: Pick<MovePlanWorld, 'nodes' | 'lost' | 'load'> & { readonly up: ReadonlySet<NodeId> },
): NeededMove | undefined {
  const { replicas, leader } = shard
  const leaving = replicas.filter((node) => lost.has(node))
  const gone = leaving.find((node) => !up.has(node)) ?? leaving[0]
  if (replicas.length > wanted) {
    const from = gone ?? chooseSurplus(replicas, nodes, load, leader, spread)
    const to = from === leader ? replicas.find((node) => node !== from) : leader
    return { shard, from, to, why: COUNT_MOVE }
  }
  if (gone !== undefined) return { shard, from: gone, to: undefined, why: LEAVE_MOVE }
  return replicas.length < wanted ? { shard, from: undefined, to: undefined, why: COUNT_MOVE } : undefined
}

/** Nodes that are leaving and hold nothing any more. */
export function gone(nodes: readonly NodeRecord[], load: LoadTally['loads']): NodeRecord[] {
  return nodesOutOfService(nodes).filter(
    (node) => node.duty === 'leaving' && (load.get(node.nodeId)?.replicas ?? 0) === 0,
  )
}
