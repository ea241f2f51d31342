import { formatKey, rangeContains, rangeIsEmpty, rangesOverlap } from '../keys/key.ts'
import type { Key, KeyRange } from '../keys/key.ts'
import { SHARD_ORDINAL_MAX, shardIdParts } from '../ids.ts'
import type { KeyspaceName, NodeId, OperationId, RangeId, ShardId } from '../ids.ts'
import type { PackedPage } from './packed-page.ts'
import type { Epoch, Generation, NodeEpoch, Revision, Token } from '../token.ts'

/** Maximum number of shards in a range, and so in a page: 4 to 16 KB in packed form. */
export const SHARDS_PER_PAGE_MAX = 512
/** Replicas of one shard. */
export const REPLICAS_MAX = 7

/**
 * A change of a shard's replicas, one node at a time.
 *
 * - `joining`: `node` of this region gets the log like a replica in a standby region, but counts for no quorum yet.
 * - `joint`: `replicas` is the new set and `prior` the old one. Until the change ends, seals and writes need a quorum of each.
 */
export type ReplicaChange =
  | { readonly kind: 'joining'; readonly node: NodeId }
  | { readonly kind: 'joint'; readonly prior: readonly NodeId[] }

interface ShardFacts {
  readonly shardId: ShardId
  /** First key. The shard ends where the next one starts. The last shard ends with the page. */
  readonly start: Key
  /** Rises on every change of leader within the page's generation (SPEC T4). */
  readonly epoch: Epoch
  /** Nodes that have the shard's log: distinct, at most REPLICAS_MAX. */
  readonly replicas: readonly NodeId[]
  /** Absent if the replicas do not change. */
  readonly change?: ReplicaChange
  /** The shard that this one continues after a cut or a merge. A replica without data begins with what its node has of that one (SPEC T10). */
  readonly origin?: ShardId
}

/** `leader` may serve once it has sealed a write quorum under the shard's token. */
export interface AssignedShard extends ShardFacts {
  readonly status: 'assigned'
  /** One of `replicas`. */
  readonly leader: NodeId
  /** Node epoch of the leader. After a restart, the node has another one and leads only after a new assignment. */
  readonly leaderNodeEpoch: NodeEpoch
}

/** No replica was up that could lead, so no node serves the shard. */
export interface LeaderlessShard extends ShardFacts {
  readonly status: 'leaderless'
}

export type Shard = AssignedShard | LeaderlessShard
export type ShardPlacement = Omit<AssignedShard, 'shardId' | 'start'> | Omit<LeaderlessShard, 'shardId' | 'start'>

/**
 * - `owner`: the page of the region that owns the range. Its shards have leaders.
 * - `standby`: the page of a region that follows the range. It has the same shards with replicas of this region, which get the log
 *   from the owner's leaders. It has no leaders and gives no right to serve.
 */
export const PAGE_ROLES = ['owner', 'standby'] as const
export type PageRole = (typeof PAGE_ROLES)[number]

/** The transfer for which a page is frozen. */
export interface Freeze {
  readonly operation: OperationId
  /** Revision of G at which the range was read as frozen. Only a view at or above it can show that the freeze has ended. */
  readonly revision: Revision
}

/** Data that a newer version added to a page. Versions that do not know it keep it unchanged. */
export interface PageExtension {
  readonly number: number
  readonly bytes: Uint8Array
}

/** All shards of one range in a region that owns or follows it; one key of that region's etcd. */
export interface Page {
  readonly rangeId: RangeId
  readonly keyspace: KeyspaceName
  readonly role: PageRole
  /** Generation of the range. The page is valid only while the range has this generation. */
  readonly generation: Generation
  /** If present, leaders under the tokens of this page refuse writes. Freeze and thaw each raise every epoch. */
  readonly freeze: Freeze | undefined
  readonly start: Key
  readonly end: Key
  /** Ordinal of the next shard that is created under this range id. */
  readonly nextOrdinal: number
  /** In key order; the first starts at `start`. At least one. */
  readonly shards: readonly Shard[]
  /** Absent unless a newer version added some. */
  readonly extensions?: readonly PageExtension[]
  /** The stored form, if `pageOfPacked` made this object. It is not enumerable, so a changed copy does not have it. */
  readonly packed?: PackedPage
}

export const shardCount = (page: Page): number => page.packed?.count ?? page.shards.length

/** Reads one shard without unpacking the others. @throws Error if the page has no such shard */
export function shardAt(page: Page, index: number): Shard {
  const shard = index >= 0 && index < shardCount(page) ? (page.packed?.shard(index) ?? page.shards[index]) : undefined
  if (shard === undefined) throw new Error(`assertion: page ${page.rangeId} has no shard ${index}`)
  return shard
}

export function shardToken(page: Page, shard: Pick<Shard, 'epoch'>): Token {
  return { generation: page.generation, epoch: shard.epoch }
}

/** All nodes that have the shard, will have it, or had it before the present change. */
export function nodesOfShard({ replicas, change }: Pick<Shard, 'replicas' | 'change'>): readonly NodeId[] {
  if (change === undefined) return replicas
  return [...new Set([...replicas, ...(change.kind === 'joining' ? [change.node] : change.prior)])]
}

/** Where shard `index` of `page` ends. */
export function shardEnd(page: Page, index: number): Key {
  return page.packed?.endOf(index) ?? page.shards[index + 1]?.start ?? page.end
}

/** Index of the shard that contains `key`. The key must lie in the page's interval. */
export function shardIndexOf(page: Page, key: Key): number {
  if (page.packed !== undefined && key >= page.start) return page.packed.find(key)
  let low = 0
  let high = page.shards.length - 1
  while (low < high) {
    const middle = (low + high + 1) >>> 1
    const shard = page.shards[middle]
    if (shard !== undefined && shard.start <= key) low = middle
    else high = middle - 1
  }
  return low
}

/** The pages of `keyspace` that overlap `range`, in key order. */
export function pagesOverlapping(pages: readonly Page[], keyspace: KeyspaceName, range: KeyRange): Page[] {
  return pages
    .filter((page) => page.keyspace === keyspace && rangesOverlap(page, range))
    .toSorted((a, b) => (a.start === b.start ? 0 : a.start < b.start ? -1 : 1))
}

/**
 * Says what is wrong with `page` (T6, T7 and T8 of SPEC.md); undefined if it is valid. T5 is not checked, because this needs a
 * range map.
 */
export function pageComplaint(page: Page): string | undefined {
  const { shards } = page
  if (rangeIsEmpty(page)) return 'its interval holds no key'
  if (page.generation < 1n) return `its generation is ${page.generation}, and the first one is 1`
  if (page.role === 'standby') {
    if (page.freeze !== undefined) return 'it is a standby page and frozen'
    const changing = shards.find((shard) => shard.change !== undefined)
    if (changing !== undefined) return `it is a standby page, and the replicas of shard ${changing.shardId} change`
    const led = shards.find((shard) => shard.status === 'assigned')
    if (led !== undefined) return `it is a standby page, and shard ${led.shardId} has a leader`
  }
  if (shards.length < 1 || shards.length > SHARDS_PER_PAGE_MAX) {
    return `it has ${shards.length} shards, not 1 to ${SHARDS_PER_PAGE_MAX}`
  }
  if (page.nextOrdinal < 0 || page.nextOrdinal > SHARD_ORDINAL_MAX + 1) return `its next ordinal is ${page.nextOrdinal}`
  const ids = new Set<ShardId>()
  let previous: Shard | undefined
  for (const shard of shards) {
    const complaint = shardComplaint(page, shard, previous)
    if (complaint !== undefined) return `shard ${shard.shardId}: ${complaint}`
    if (ids.has(shard.shardId)) return `shard ${shard.shardId} is in it twice`
    ids.add(shard.shardId)
    previous = shard
  }
  return undefined
}

function shardComplaint(page: Page, shard: Shard, previous: Shard | undefined): string | undefined {
  const { replicas } = shard
  if (previous === undefined && shard.start !== page.start) return 'it is the first and does not start with the page'
  if (previous !== undefined && shard.start <= previous.start)
    return `its start ${formatKey(shard.start)} is not above the previous one`
  if (!rangeContains(page, shard.start)) return `its start ${formatKey(shard.start)} lies outside the page`
  const { range, ordinal } = shardIdParts(shard.shardId)
  if (range === page.rangeId && ordinal >= page.nextOrdinal)
    return `its ordinal is not below the next one, ${page.nextOrdinal}`
  if (shard.epoch < 1n) return 'its epoch is below 1'
  if (shard.origin === shard.shardId) return 'it was cut out of itself'
  if (replicas.length < 1 || replicas.length > REPLICAS_MAX)
    return `it has ${replicas.length} replicas, not 1 to ${REPLICAS_MAX}`
  if (replicas.some((node, at) => replicas.indexOf(node) !== at))
    return `its replicas ${replicas.join(', ')} are not distinct`
  if (shard.status === 'assigned' && !replicas.includes(shard.leader))
    return `its leader ${shard.leader} is no replica of it`
  return changeComplaint(shard)
}

function changeComplaint({ replicas, change }: Shard): string | undefined {
  if (change?.kind === 'joining' && replicas.includes(change.node)) return `${change.node} joins and is a replica of it`
  if (change?.kind !== 'joint') return undefined
  const { prior } = change
  if (prior.length < 1 || prior.length > REPLICAS_MAX)
    return `it had ${prior.length} replicas, not 1 to ${REPLICAS_MAX}`
  if (new Set(prior).size !== prior.length) return `its replicas before, ${prior.join(', ')}, are not distinct`
  // The replacement must have the data of the node that left before the next node leaves.
  if (prior.filter((node) => !replicas.includes(node)).length > 1) return 'more than one replica of it leaves at once'
  return undefined
}

/** Whether enough nodes are up for a write: a majority of the replicas, and in a joint change also of those before. */
export function hasQuorum({ replicas, change }: Shard, isUp: (node: NodeId) => boolean): boolean {
  const hasMajority = (set: readonly NodeId[]): boolean => set.filter(isUp).length * 2 > set.length
  return hasMajority(replicas) && (change?.kind !== 'joint' || hasMajority(change.prior))
}
