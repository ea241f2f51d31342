import { shardId, shardIdParts } from '../ids.ts'
import type { NodeId, RangeId, ShardId } from '../ids.ts'
import { compareEnds, formatKeyRange, rangeContains, rangesOverlap } from '../keys/key.ts'
import type { Key } from '../keys/key.ts'
import { spreadOf } from '../nodes/failure-domains.ts'
import { canGetReplicas } from '../nodes/node-record.ts'
import type { NodeRecord } from '../nodes/node-record.ts'
import { chooseLeader, LoadTally, nodesById, nodesOfPage, placeReplicas } from '../nodes/placement.ts'
import type { NodeLoads } from '../nodes/placement.ts'
import { checkFitToLead, fitToLead } from '../ranges/min-schema.ts'
import type { SchemaDemand } from '../ranges/min-schema.ts'
import { shardStarts } from '../ranges/opening.ts'
import { rangeIsOpen } from '../ranges/range-descriptor.ts'
import { nodesIn } from '../nodes/pools.ts'
import type { RangeDescriptor } from '../ranges/range-descriptor.ts'
import { epoch } from '../token.ts'
import { packedOf, withLeaders } from './page-codec.ts'
import type { LeaderChange } from './page-codec.ts'
import { refuse } from '../ranges/ownership-rules.ts'
import { deciding } from './page-decision.ts'
import type { PageDecision } from './page-decision.ts'
import { factsOf } from './page-facts.ts'
import { pagesOverlapping, REPLICAS_MAX, shardAt, shardEnd, shardIndexOf, SHARDS_PER_PAGE_MAX } from './page.ts'
import type { AssignedShard, Page, Shard } from './page.ts'

const FIRST_EPOCH = epoch(1)

/**
 * The first page of a range that never had one. Shards start at the range's start and at each of `bounds`. Every shard is assigned
 * under epoch 1.
 *
 * The range must not be vacant. G may still give a vacant range to another region. That region would open other shards under the
 * same ids (T6), while nodes here have data.
 */
export function openPage(
  range: RangeDescriptor,
  bounds: readonly Key[],
  nodes: readonly NodeRecord[],
  replicaCount: number,
  load: NodeLoads,
): PageDecision {
  return deciding(() => {
    checkOpen(range)
    if (!Number.isInteger(replicaCount) || replicaCount < 1 || replicaCount > REPLICAS_MAX) {
      refuse('INVALID_ARGUMENT', `${replicaCount} replicas, not 1 to ${REPLICAS_MAX}`)
    }
    const starts = shardStarts(range, bounds)
    const tally = new LoadTally(load)
    const few = nodesOfPage(nodesIn(nodes, range), load, spreadOf(range))
    const shards = starts.map((start, ordinal) => {
      const replicas = placeReplicas(few, replicaCount, tally.loads, spreadOf(range))
      for (const node of replicas) tally.add(node, { replicas: 1 })
      return withNewLeader({ shardId: shardId(range.rangeId, ordinal), start, replicas }, range, nodes, tally)
    })
    return pageOf(range, shards, shards.length)
  })
}

/**
 * Makes the page of `range` under its newest generation from pages of older generations, after a split, merge or change of owner in
 * G. Shards keep their ids and replicas. A leader stays if it is up under the same node epoch. Every epoch restarts at 1; the token
 * still rises, because the generation is higher.
 *
 * `old` must have all pages with keys of the range. One transaction must replace or remove them all, and write the new pages
 * for all their keys. Otherwise the shards of the other keys are lost. If `old` pages overlap, the page with the higher
 * generation counts.
 *
 * A shard that reaches beyond the range is cut there (T10). Both parts get new ids, from G's ranges alone. So every region names them
 * in the same way.
 *
 * A standby page becomes an owner page in the same way: its shards get leaders, if possible the designated ones. A freeze
 * ends, because its transfer has ended under a higher generation.
 *
 * The caller guarantees that this region owned or followed every key of the range since the generations of `old`. If another region
 * had the range in between, these replicas have an old state.
 *
 * @param next the range that starts where this one ends
 */
export function adoptPages(
  range: RangeDescriptor,
  old: readonly Page[],
  nodes: readonly NodeRecord[],
  load: NodeLoads,
  next?: RangeId,
): PageDecision {
  return deciding(() => {
    checkOpen(range)
    const pages = pagesOverlapping(old, range.keyspace, range)
    const newer = pages.find((page) => page.generation >= range.generation)
    if (newer !== undefined) {
      refuse(
        'GENERATION_MISMATCH',
        `the page of range ${newer.rangeId} has generation ${newer.generation}, but ${named(range)} has ${range.generation}`,
      )
    }
    const adopted =
      relabelled(range, pages) ??
      pages
        .flatMap((page) => piecesOf(page, range, pages, next))
        .toSorted((a, b) => (a.shard.start < b.shard.start ? -1 : 1))
    const tiled = adopted[0]?.shard.start === range.start && adopted.at(-1)?.end === range.end && gapless(adopted)
    if (!tiled) {
      refuse('SPLIT_NOT_AT_SHARD_BOUND', `the shards of this region do not cover ${named(range)} exactly`)
    }
    checkCount(range, adopted.length)
    const tally = new LoadTally(load)
    const byId = nodesById(nodes)
    const isFromStandby = pages.every(({ role }) => role === 'standby')
    const shards = joined(adopted, range).map(({ shard }): Shard => {
      if (shard.status === 'assigned' && leads(lifeOf(shard), byId)) return { ...shard, epoch: FIRST_EPOCH }
      return withNewLeader(shard, range, nodes, tally, isFromStandby ? designatedLeader(shard) : undefined)
    })
    // The start of a range id never changes. So if this region had a page of this id, it is among `pages`.
    const known = pages.find((page) => page.rangeId === range.rangeId)?.nextOrdinal ?? 0
    const own = shards.map(({ shardId: id }) => shardIdParts(id)).filter((id) => id.range === range.rangeId)
    const nextOrdinal = Math.max(known, ...own.map(({ ordinal }) => ordinal + 1))
    return pageOf(range, shards, nextOrdinal)
  })
}

/**
 * The replica of a standby shard that leads it first when its region gets the range, if it is able to. It follows from the standby page
 * alone, so clients need not wait for the new page. Shards take turns, so each replica has the same chance.
 */
export function designatedLeader({ shardId: id, replicas }: Pick<Shard, 'shardId' | 'replicas'>): NodeId | undefined {
  const { range, ordinal } = shardIdParts(id)
  return replicas.toSorted()[(range + ordinal) % replicas.length]
}

/**
 * Names a new leader for every shard whose leader is down or has another node epoch, and for every leaderless shard that has a
 * replica that is up. Each change raises the epoch, also the change to leaderless. So the old leader's token ends even if no
 * replica can take over. It unpacks only the shards that change.
 *
 * @param tally the load of the nodes. The new leaders are added to it
 * @param waits whether a leaderless shard must stay so for now
 * @returns the same object if nothing changed
 */
export function failOver(
  page: Page,
  nodes: readonly NodeRecord[],
  tally = new LoadTally(new Map()),
  waits: (shard: ShardId) => boolean = () => false,
  range: SchemaDemand = { keyspace: page.keyspace },
): Page {
  const packed = packedOf(page)
  const byId = nodesById(nodes)
  const doubted = factsOf(page)
    .leaders.filter((life) => !leads(life, byId))
    .map(({ nodeId }) => nodeId)
  const isDoubted = Array.from({ length: packed.nodeCount }, (_, node) => doubted.includes(packed.node(node)))
  const changes: LeaderChange[] = []
  for (let index = 0; index < packed.count; index += 1) {
    if (isDoubted[packed.leaderIndex(index)] === false) continue
    const shard = packed.placement(index)
    const isLed = shard.status === 'assigned'
    if (isLed ? leads(lifeOf(shard), byId) : waits(packed.shardId(index))) continue
    const leader = chooseLeader(fitToLead(shard.replicas, byId, range), nodes, tally)
    if (leader !== undefined) tally.add(leader.nodeId, { leaders: 1 })
    if (leader !== undefined || isLed) changes.push({ index, epoch: epoch(shard.epoch + 1n), leader })
  }
  return withLeaders(page, changes)
}

/**
 * Names `target` the leader of a shard, with epoch + 1. Returns the same object if `target` already leads under its present node
 * epoch, so that a repeated call changes nothing.
 */
export function handOver(
  page: Page,
  id: ShardId,
  target: NodeId,
  nodes: readonly NodeRecord[],
  range: SchemaDemand = { keyspace: page.keyspace },
): PageDecision {
  return deciding(() => {
    const index = packedOf(page).indexOf(id)
    if (index === undefined) return refuse('SHARD_UNKNOWN', `the page of range ${page.rangeId} has no shard ${id}`)
    const shard = shardAt(page, index)
    const node = nodesById(nodes).get(target)
    if (node === undefined) return refuse('NODE_UNKNOWN', `there is no node ${target}`)
    if (!shard.replicas.includes(target)) refuse('INVALID_ARGUMENT', `node ${target} is no replica of shard ${id}`)
    if (node.status !== 'up') refuse('UNAVAILABLE', `node ${target} is ${node.status}`)
    if (shard.status === 'assigned' && shard.leader === target && shard.leaderNodeEpoch === node.nodeEpoch) return page
    checkFitToLead(shard, target, nodesById(nodes), range)
    return withLeaders(page, [{ index, epoch: epoch(shard.epoch + 1n), leader: node }])
  })
}

type ShardWithoutLeader = Pick<Shard, 'shardId' | 'start' | 'replicas' | 'change' | 'origin'>

/** The shard under the first epoch of a generation, with a new leader. It is leaderless if no replica can lead. */
function withNewLeader(
  shard: ShardWithoutLeader,
  range: SchemaDemand,
  nodes: readonly NodeRecord[],
  tally: LoadTally,
  preferred?: NodeId,
): Shard {
  const { shardId: id, start, replicas, change, origin } = shard
  const kept = {
    shardId: id,
    start,
    replicas,
    ...(change && { change }),
    ...(origin && { origin }),
    epoch: FIRST_EPOCH,
  }
  const byId = nodesById(nodes)
  const fit = fitToLead(replicas, byId, range)
  const named = preferred !== undefined && fit.includes(preferred) ? byId.get(preferred) : undefined
  const leader = named !== undefined && canGetReplicas(named) ? named : chooseLeader(fit, nodes, tally.loads)
  if (leader === undefined) return { ...kept, status: 'leaderless' }
  tally.add(leader.nodeId, { leaders: 1 })
  return { ...kept, status: 'assigned', leader: leader.nodeId, leaderNodeEpoch: leader.nodeEpoch }
}

type Life = Pick<NodeRecord, 'nodeId' | 'nodeEpoch'>

const lifeOf = (shard: Pick<AssignedShard, 'leader' | 'leaderNodeEpoch'>): Life => ({
  nodeId: shard.leader,
  nodeEpoch: shard.leaderNodeEpoch,
})

function leads({ nodeId, nodeEpoch }: Life, nodes: ReadonlyMap<NodeId, NodeRecord>): boolean {
  const leader = nodes.get(nodeId)
  return leader?.status === 'up' && leader.nodeEpoch === nodeEpoch
}

interface Piece {
  readonly shard: Shard
  readonly end: Key
}

/** The shards that the record of `range` names, if it does. Each is on the nodes that had its first key last (T15). */
function relabelled({ shards, end }: RangeDescriptor, pages: readonly Page[]): Piece[] | undefined {
  return shards?.flatMap(({ shardId: id, start }, index) => {
    const [page] = pages
      .filter((each) => rangeContains(each, start))
      .toSorted((a, b) => Number(b.generation - a.generation))
    if (page === undefined) return []
    const before = shardAt(page, shardIndexOf(page, start))
    return {
      shard: before.shardId === id ? before : successor(before, id, start),
      end: shards[index + 1]?.start ?? end,
    }
  })
}

/** What `range` has of the shards of `page`, except what overlaps a page of a higher generation. */
function piecesOf(page: Page, range: RangeDescriptor, pages: readonly Page[], next: RangeId | undefined): Piece[] {
  const newer = pages.filter((other) => other.generation > page.generation)
  return page.shards
    .map((shard, index) => ({ shard, end: shardEnd(page, index) }))
    .filter(({ shard, end }) => rangesOverlap({ start: shard.start, end }, range))
    .map((piece) => cut(piece, range, next))
    .filter(({ shard, end }) => !newer.some((other) => rangesOverlap({ start: shard.start, end }, other)))
}

/**
 * The part of a shard that lies in `range`. It is named after the newest range that starts at one of its cut ends: ordinal 0 after
 * such a start, 1 before it. Each range starts once, so no other shard gets this id.
 */
function cut(piece: Piece, range: RangeDescriptor, next: RangeId | undefined): Piece {
  const { shard, end } = piece
  const isCutBefore = shard.start < range.start
  const isCutAfter = compareEnds(range.end, end) < 0
  if (!isCutBefore && !isCutAfter) return piece
  if (isCutAfter && next === undefined)
    return refuse('SPLIT_NOT_AT_SHARD_BOUND', `no range starts after ${named(range)}`)
  const isLeft = isCutAfter && next !== undefined && (!isCutBefore || next > range.rangeId)
  const id = isLeft ? shardId(next, 1) : shardId(range.rangeId, 0)
  const start = isCutBefore ? range.start : shard.start
  return { shard: successor(shard, id, start), end: isCutAfter ? range.end : end }
}

/** After a merge, one shard has all keys of the range, with the replicas and the leader of its origin (T11). */
function joined(pieces: readonly Piece[], { merged, start, end }: RangeDescriptor): readonly Piece[] {
  const origin = pieces.find(({ shard }) => shard.shardId === merged?.origin)?.shard
  return merged === undefined || origin === undefined
    ? pieces
    : [{ shard: successor(origin, merged.shard, start), end }]
}

/** A new shard that continues the log of `origin`. */
function successor(origin: Shard, id: ShardId, start: Key): Shard {
  const { change, ...rest } = origin
  // A node that joins counts for nothing yet. A joint set counts, and its move goes on for the new shard.
  return { ...(change?.kind === 'joint' ? origin : rest), shardId: id, start, origin: origin.shardId }
}

function gapless(pieces: readonly Piece[]): boolean {
  return pieces.every((piece, index) => {
    const before = pieces[index - 1]
    return before === undefined || (before.end === piece.shard.start && before.shard.start < piece.shard.start)
  })
}

function pageOf(range: RangeDescriptor, shards: readonly Shard[], nextOrdinal: number): Page {
  const { rangeId, keyspace, generation, start, end } = range
  return { rangeId, keyspace, role: 'owner', generation, freeze: undefined, start, end, nextOrdinal, shards }
}

function checkOpen(range: RangeDescriptor): void {
  if (!rangeIsOpen(range)) refuse('RANGE_NOT_ACTIVE', `${named(range)} is ${range.status}: activate it first`)
}

function checkCount(range: RangeDescriptor, count: number): void {
  if (count > SHARDS_PER_PAGE_MAX) {
    refuse('TOO_MANY_SHARDS', `${named(range)} would have ${count} shards; a range has at most ${SHARDS_PER_PAGE_MAX}`)
  }
}

function named(range: RangeDescriptor): string {
  return `range ${range.rangeId} ${formatKeyRange(range)}`
}
