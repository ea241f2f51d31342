import { setImmediate as turn } from 'node:timers/promises'
import { WorkMeter } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import type { Mirror, MirrorEvent } from '@meridian/store/mirror'
import type { StoreRecord } from '@meridian/store'
import {
  AUDIT_KEY,
  changedPlaces,
  decodeNode,
  EarlyDecoder,
  EVENT_PREFIXES,
  EXPECTED_PREFIX,
  factsOf,
  NODE_PREFIX,
  packedOf,
  PackedPage,
  PAGE_PREFIX,
  PAYLOAD_PREFIX,
  pageOfPacked,
  RENEWALS_KEY,
  shardAt,
  UnreadableRecords,
} from '@meridian/topology'
import type {
  Key,
  KeyspaceName,
  NodeEpoch,
  NodeId,
  NodeLoads,
  NodeRecord,
  OperationId,
  Page,
  RangeId,
  Revision,
  Shard,
  ShardId,
} from '@meridian/topology'
import { BALANCE_KEY, decodeBalance } from './balance/balance-record.ts'
import type { BalanceRecord } from './balance/balance-record.ts'
import { IntervalIndex } from './pages/interval-index.ts'
import type { Interval } from './pages/interval-index.ts'
import { PageDirectory } from './pages/page-directory.ts'
import { decodeMove, MOVE_PREFIX } from './replica-move/move-record.ts'
import type { ReplicaMove } from './replica-move/move-record.ts'
import { decodeRenewals } from './node-leases/renewals.ts'
import type { Renewals } from './node-leases/renewals.ts'
import { ShardCounts } from './pages/shard-counts.ts'

/** Prefixes of E that a mirror must follow for this view. They include everything that the region publishes. */
export const REGION_VIEW_PREFIXES = [
  PAGE_PREFIX,
  NODE_PREFIX,
  EXPECTED_PREFIX,
  RENEWALS_KEY,
  MOVE_PREFIX,
  BALANCE_KEY,
  AUDIT_KEY,
  ...EVENT_PREFIXES,
  PAYLOAD_PREFIX,
] as const

/** Pages read in one turn of the event loop. Each takes about 0.1 ms. */
const PAGES_PER_TURN = 64

/** @throws Error if a shard of it cannot be read */
function readPage(bytes: Uint8Array, before?: Page): Page {
  const page = pageOfPacked(new PackedPage(bytes, before?.packed))
  factsOf(page)
  return page
}

export interface StoredPage {
  readonly page: Page
  readonly modRevision: Revision
}

export interface ShardLocation {
  readonly stored: StoredPage
  readonly index: number
}

export interface StoredNode {
  readonly node: NodeRecord
  readonly modRevision: Revision
}

export interface StoredBalance {
  readonly record: BalanceRecord
  readonly modRevision: Revision
}

export interface StoredMove {
  readonly move: ReplicaMove
  readonly modRevision: Revision
}

/** The event that one life of a node lost the leadership of a shard. */
export interface Removal {
  readonly shardId: ShardId
  readonly nodeId: NodeId
  readonly nodeEpoch: NodeEpoch
  /** The shard was lost at this revision or earlier. */
  readonly revision: Revision
}

export interface RegionViewEvent {
  readonly revision: Revision
  readonly pages: readonly RangeId[]
  /** The previous versions of `pages`, as far as there were any. */
  readonly replaced: readonly Page[]
  /** Of each of those, the shards that differ now. Undefined: see `PackedPage.changedSince`, or the page is gone. */
  readonly places: readonly (readonly number[] | undefined)[]
  readonly nodes: readonly NodeId[]
  readonly removals: readonly Removal[]
}

/**
 * The regional tier as this server has applied it: packed pages, nodes and renewals, read once per change. It shows each
 * revision as a whole, and is as old as its mirror. A transaction that is based on this view must compare the mod
 * revisions given here.
 */
export class RegionView implements Disposable {
  readonly #mirror: Mirror
  readonly #decoder: EarlyDecoder<Page>
  readonly #unsubscribe: () => void
  readonly #clock: Clock
  readonly #pages = new Map<RangeId, StoredPage>()
  readonly #nodes = new Map<NodeId, StoredNode>()
  readonly #moves = new Map<OperationId, StoredMove>()
  readonly #renewedMs = new Map<NodeId, number>()
  readonly #removed = new Map<NodeId, Revision>()
  readonly #listeners = new Set<(event: RegionViewEvent) => void>()
  readonly #openedMs: number
  readonly #directory = new PageDirectory()
  readonly #counts = new ShardCounts()
  /** Replicas held and shards led per node, now. */
  readonly load: NodeLoads = this.#counts.loads((id) => this.#nodes.get(id)?.node)
  readonly counts: Pick<ShardCounts, 'holdings' | 'owned'> = this.#counts
  #byKey: IntervalIndex<Interval & Pick<Page, 'rangeId'>> | undefined
  #nodeRecords: readonly NodeRecord[] | undefined
  #renewalsMs = 0
  #hasSeenCommit = false
  #renewalsRevision = 0n as Revision
  #electedRevision = 0n as Revision
  readonly #unreadable = new UnreadableRecords()
  #renewals: Renewals | undefined
  #balance: StoredBalance | undefined

  /**
   * Opens the view of a mirror. Decodes it in portions, because a whole region would block the event loop for seconds.
   */
  static async open(mirror: Mirror, clock: Clock): Promise<RegionView> {
    const decoder = new EarlyDecoder(readPage)
    const work = new WorkMeter(PAGES_PER_TURN)
    // A copy: the mirror may change between two turns.
    for (const { value } of Array.from(mirror.list(PAGE_PREFIX))) {
      if (work.isPauseDue()) await turn()
      decoder.prepare(value)
    }
    return new RegionView(mirror, clock, decoder)
  }

  /** @param decoder has pages of the mirror decoded already */
  constructor(mirror: Mirror, clock: Clock, decoder = new EarlyDecoder(readPage)) {
    this.#decoder = decoder
    this.#mirror = mirror
    this.#clock = clock
    this.#openedMs = clock.nowMs()
    this.#apply(mirror.list('/'), mirror.revision)
    this.#unsubscribe = mirror.subscribe((event) => this.#follow(event))
  }

  get revision(): Revision {
    return this.#mirror.revision
  }

  get pages(): ReadonlyMap<RangeId, StoredPage> {
    return this.#pages
  }

  get nodes(): ReadonlyMap<NodeId, StoredNode> {
    return this.#nodes
  }

  /** Undefined if balancing was never paused. */
  get balance(): StoredBalance | undefined {
    return this.#balance
  }

  get moves(): ReadonlyMap<OperationId, StoredMove> {
    return this.#moves
  }

  get renewals(): Renewals | undefined {
    return this.#renewals
  }

  /** Time since this server saw a controller commit renewals, ms. Infinite if it has seen none since its start. */
  get uncontrolledMs(): number {
    return this.#hasSeenCommit ? this.#clock.nowMs() - this.#renewalsMs : Infinity
  }

  /** The mod revision of `renewals`. */
  get renewalsRevision(): Revision {
    return this.#renewalsRevision
  }

  /** The records that this version cannot read, by key, with the reason. They are ignored. */
  get unreadable(): ReadonlyMap<string, string> {
    return this.#unreadable.reasons
  }

  /** The same list until a node changes. */
  nodeRecords(): readonly NodeRecord[] {
    return (this.#nodeRecords ??= Array.from(this.nodes.values(), ({ node }) => node))
  }

  /** The records of `ExpectedNode`, as they are stored. */
  expected(): StoreRecord[] {
    return [...this.#mirror.list(EXPECTED_PREFIX)]
  }

  /** The pages in which a node holds shards. */
  pagesOf(node: NodeId): Page[] {
    return this.#stored(this.#directory.ofNode(node)).map(({ page }) => page)
  }

  pageCountOf(node: NodeId): number {
    return this.#directory.ofNode(node).size
  }

  /** The page of a shard, and its position there. If two pages have the shard, the higher generation counts. */
  locate(id: ShardId): ShardLocation | undefined {
    let best: ShardLocation | undefined
    for (const range of this.#directory.ofShard(id)) {
      const stored = this.#pages.get(range)
      if (stored === undefined || (best !== undefined && best.stored.page.generation >= stored.page.generation))
        continue
      const index = packedOf(stored.page).indexOf(id)
      if (index !== undefined) best = { stored, index }
    }
    return best
  }

  /** As `locate`, with the shard. */
  shard(id: ShardId): (ShardLocation & { readonly shard: Shard }) | undefined {
    const found = this.locate(id)
    return found && { stored: found.stored, index: found.index, shard: shardAt(found.stored.page, found.index) }
  }

  /** The pages that hold a key. There may be more than one while a split or merge is being adopted. */
  pagesAt(keyspace: KeyspaceName, key: Key): readonly Page[] {
    return this.pagesOver({ keyspace, start: key, end: `${key}\0` as Key })
  }

  pagesOver(keys: Interval): readonly Page[] {
    this.#byKey ??= new IntervalIndex(
      this.pages.values().map(({ page: { rangeId, keyspace, start, end } }) => ({ rangeId, keyspace, start, end })),
    )
    return this.#stored(this.#byKey.overlapping(keys).map(({ rangeId }) => rangeId)).map(({ page }) => page)
  }

  /** Revision that first showed renewals of the present controller here. Earlier controllers committed before it. */
  get electedRevision(): Revision {
    return this.#electedRevision
  }

  /** The newest revision at which the node lost a shard since this view was opened; 0 if there is none. */
  removedRevision(node: NodeId): Revision {
    return this.#removed.get(node) ?? (0n as Revision)
  }

  /**
   * Time since a committed renewal of the node was last seen here, or else since this view was opened, ms. In a large region it
   * is too short while the node is not late: see `Renewals.lateMs`.
   */
  silentMs(node: NodeId): number {
    const isInTime =
      this.#renewals?.lateMs !== undefined &&
      !this.#renewals.nodes.has(node) &&
      this.#nodes.get(node)?.node.status === 'up'
    return this.#clock.nowMs() - (isInTime ? this.#renewalsMs : (this.#renewedMs.get(node) ?? this.#openedMs))
  }

  /** Time since E last proved that no change is missing here, ms. */
  ageMs(): number {
    return this.#mirror.ageMs()
  }

  /** Resolves once `revision` is applied. */
  waitFor(revision: Revision, signal: AbortSignal): Promise<void> {
    return this.#mirror.waitFor(revision, signal)
  }

  /** Resolves once `condition` returns true. Rejects with the signal's reason. */
  async seen(signal: AbortSignal, condition: () => boolean): Promise<void> {
    signal.throwIfAborted()
    if (condition()) return
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const onAbort = (): void => reject(signal.reason)
    const unsubscribe = this.subscribe(() => {
      if (condition()) resolve()
    })
    signal.addEventListener('abort', onAbort, { once: true })
    try {
      await promise
    } finally {
      unsubscribe()
      signal.removeEventListener('abort', onAbort)
    }
  }

  /** Calls `listener` synchronously after each revision, even if nothing changed in this view. It must not throw. */
  subscribe(listener: (event: RegionViewEvent) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  [Symbol.dispose](): void {
    this.#unsubscribe()
  }

  #stored(ids: Iterable<RangeId>): StoredPage[] {
    return [...ids].map((id) => this.#pages.get(id)).filter((stored) => stored !== undefined)
  }

  #follow(event: MirrorEvent): void {
    const applied = this.#apply(event.changes, event.revision)
    for (const listener of this.#listeners) listener(applied)
  }

  #apply(changes: Iterable<StoreRecord | MirrorEvent['changes'][number]>, revision: Revision): RegionViewEvent {
    const pages: RangeId[] = []
    const nodes: NodeId[] = []
    const before: Page[] = []
    for (const { key, value, modRevision } of changes) {
      if (key.startsWith(PAGE_PREFIX)) {
        const id = Number(key.slice(PAGE_PREFIX.length)) as RangeId
        const old = this.#pages.get(id)
        if (old !== undefined) before.push(old.page)
        const page = this.#unreadable.read(key, value, (bytes) =>
          old === undefined ? this.#decoder.read(bytes) : readPage(bytes, old.page),
        )
        if (page === undefined) this.#pages.delete(id)
        else this.#pages.set(id, { page, modRevision })
        this.#directory.replace(old?.page, page)
        this.#counts.replace(old?.page, page)
        if (old?.page.start !== page?.start || old?.page.end !== page?.end) this.#byKey = undefined
        pages.push(id)
      } else if (key.startsWith(NODE_PREFIX)) {
        const id = key.slice(NODE_PREFIX.length) as NodeId
        nodes.push(id)
        const node = this.#unreadable.read(key, value, decodeNode)
        if (node === undefined) this.#nodes.delete(id)
        else this.#nodes.set(id, { node, modRevision })
      } else if (key.startsWith(MOVE_PREFIX)) {
        const id = key.slice(MOVE_PREFIX.length) as OperationId
        const move = this.#unreadable.read(key, value, decodeMove)
        if (move === undefined) this.#moves.delete(id)
        else this.#moves.set(id, { move, modRevision })
      } else if (key === BALANCE_KEY) {
        const record = this.#unreadable.read(key, value, decodeBalance)
        this.#balance = record === undefined ? undefined : { record, modRevision }
      } else if (key === RENEWALS_KEY) {
        this.#noteRenewals(this.#unreadable.read(key, value, decodeRenewals), revision)
        this.#renewalsRevision = modRevision
      }
    }
    if (nodes.length > 0) this.#nodeRecords = undefined
    const places = before.map((old) => {
      const page = this.#pages.get(old.rangeId)?.page
      return page && changedPlaces(old, page)
    })
    const removals = this.#removalsOf(before, places, revision)
    for (const removal of removals) this.#removed.set(removal.nodeId, revision)
    return { revision, pages, replaced: before, places, nodes, removals }
  }

  #noteRenewals(next: Renewals | undefined, revision: Revision): void {
    if (next?.elect !== this.#renewals?.elect) this.#electedRevision = revision
    for (const [id, count] of next?.nodes ?? []) {
      const known = this.#renewals?.nodes.get(id)
      if (known?.nodeEpoch === count.nodeEpoch && known.counter === count.counter) continue
      this.#renewedMs.set(id, this.#clock.nowMs() - (next?.lateMs ?? 0))
    }
    this.#hasSeenCommit = this.#renewals !== undefined
    this.#renewalsMs = this.#clock.nowMs()
    this.#renewals = next
  }

  /** Compares by shard id and not by page, because a split or merge moves shards between pages. */
  #removalsOf(before: readonly Page[], places: RegionViewEvent['places'], revision: Revision): Removal[] {
    const removals: Removal[] = []
    for (const [at, page] of before.entries()) {
      const old = packedOf(page)
      for (const index of places[at] ?? Array(old.count).keys()) {
        const shard = old.placement(index)
        if (shard.status !== 'assigned') continue
        const shardId = old.shardId(index)
        const now = this.locate(shardId)
        const next = now && packedOf(now.stored.page).placement(now.index)
        // Under another token, even the same leader counts as removed: after a new listing, another node may have led.
        const isKept =
          next?.status === 'assigned' && next.epoch === shard.epoch && now?.stored.page.generation === page.generation
        if (!isKept) removals.push({ shardId, nodeId: shard.leader, nodeEpoch: shard.leaderNodeEpoch, revision })
      }
    }
    return removals
  }
}
