import { currentTrace } from '@meridian/loop'
import type { Clock, TraceParent } from '@meridian/loop'
import type { ShardRecord } from '@meridian/protocol'
import { factsOf } from '@meridian/topology'
import type { NodeId, Revision, ShardId } from '@meridian/topology'
import { AssignmentBook } from './assignment-book.ts'
import type { AssignmentSources, ChangedShards } from './assignment-book.ts'
import { REGION_TIMING, RegionLimits } from '../region-timing.ts'
import type { RegionViewEvent } from '../region-view.ts'
import { WorkGate } from './work-gate.ts'

/** A message to a node about its shards. */
export interface AssignmentUpdate {
  /**
   * True for the first message, unless the server knows which records the node has already. The node must forget all shards that are neither in it nor in the rest of its batch.
   */
  readonly complete: boolean
  readonly shards: readonly ShardRecord[]
  readonly removed: readonly ShardId[]
  /**
   * The messages so far contain all changes up to this revision of E. The node reports it as `applied_revision` once it
   * has acted on them. Zero in all messages of a batch except the last.
   */
  readonly revision: Revision
  /** Of all records that the node has after this batch, see `AssignmentBook.digest`. */
  readonly digest: bigint
  /** The span that changed these shards, if it was traced. The last one, if there were several. */
  readonly trace: TraceParent | undefined
}

const NOT_YET = 0n as Revision
/** How often the revision is sent to a node whose shards do not change, ms. A large region takes longer. */
const PROGRESS_MS = 2000
const PROGRESS_MS_PER_NODE = 20
/** Streams open at once while they are no more than the admissions of this time, ms. */
const BURST_MS = 50
/** Fixed cost of a message, counted in records. */
const MESSAGE_COST = 8
/**
 * After more records than this, a message without any follows at once. Each generator on the way to the node keeps its last message
 * until the next one. With 10,000 nodes, these were two thirds of the heap.
 */
const KEPT_RECORDS_MAX = 64

/** One stream of a node. */
interface Follower {
  readonly node: NodeId
  readonly changes: ChangedShards
  /** The revision must be sent, even if no shard changed. */
  isDue: boolean
  toldMs: number
  /** See `AssignmentUpdate`. */
  trace: TraceParent | undefined
  wake: () => void
}

interface Turn extends Pick<AssignmentUpdate, 'complete' | 'removed' | 'revision' | 'digest' | 'trace'> {
  readonly changed: readonly ShardRecord[]
}

/** Tells the nodes of a region which shards they hold. Each server has one, for all nodes that are connected to it. */
export class Assignments {
  readonly #sources: AssignmentSources
  readonly #clock: Clock
  readonly #gate = new WorkGate()
  readonly #byNode = new Map<NodeId, Set<Follower>>()
  /** The follower whose last message is the oldest comes first. */
  readonly #followers = new Set<Follower>()
  #book: AssignmentBook | undefined
  #unsubscribes: (() => void)[] = []
  #elect: Revision | undefined
  readonly #admissionMs: number
  /** When the last stream that asked may open. */
  #admittedMs = -Infinity

  /** @param admissionsPerS see `RegionTiming` */
  constructor(sources: AssignmentSources, clock: Clock, admissionsPerS = REGION_TIMING.admissionsPerS) {
    this.#admissionMs = 1000 / admissionsPerS
    this.#sources = sources
    this.#clock = clock
  }

  /**
   * The shards that `node` holds: first all of them, then the changes. A message without changes comes now and
   * then, see `PROGRESS_MS`, and whenever the node must prove how far it has applied (R6). Ends when `signal` aborts.
   *
   * Intermediate states may be skipped, the newest state never. Changes that happen while the reader is slow arrive as
   * one batch.
   *
   * @param digest of the last message that the node has applied. So a restart of a server does not send millions of records.
   */
  async *follow(node: NodeId, signal: AbortSignal, digest = 0n): AsyncGenerator<AssignmentUpdate, void> {
    const nowMs = this.#clock.nowMs()
    this.#admittedMs = Math.max(this.#admittedMs, nowMs - BURST_MS) + this.#admissionMs
    if (this.#admittedMs > nowMs) await this.#clock.sleep(this.#admittedMs - nowMs, signal).catch(() => {})
    const follower: Follower = {
      node,
      changes: new Set(),
      isDue: true,
      toldMs: -Infinity,
      trace: undefined,
      wake: () => {},
    }
    const onAbort = (): void => follower.wake()
    const book = this.#join(follower)
    signal.addEventListener('abort', onAbort)
    try {
      for (let isFirst = true; !signal.aborted;) {
        if (!follower.isDue && follower.changes.size === 0) {
          await new Promise<void>((resolve) => {
            follower.wake = resolve
          })
          continue
        }
        const turn = await this.#gate.run(
          () => this.#turn(book, follower, isFirst ? digest : undefined),
          ({ changed }) => changed.length + MESSAGE_COST,
          // A node that already serves needs little work, and could lose its lease while it waits behind new streams.
          !isFirst || book.missed(node, book.digest(node), digest) !== undefined,
        )
        if (signal.aborted) return
        yield* batchOf(turn)
        isFirst = false
      }
    } finally {
      signal.removeEventListener('abort', onAbort)
      this.#leave(follower)
    }
  }

  /** Synchronous, so that the records and the revision belong to the same state. @param held the node's digest, in the first turn */
  #turn(book: AssignmentBook, follower: Follower, held: bigint | undefined): Turn {
    const { node, changes, trace } = follower
    const digest = book.digest(node)
    const shards = held === undefined ? changes : book.missed(node, digest, held)
    const complete = shards === undefined
    const told = complete ? { changed: book.all(node), removed: [] } : book.changed(node, shards)
    changes.clear()
    follower.isDue = told.changed.length > KEPT_RECORDS_MAX
    follower.trace = undefined
    follower.toldMs = this.#clock.nowMs()
    if (this.#followers.delete(follower)) this.#followers.add(follower)
    return { ...told, complete, digest, revision: this.#sources.view.revision, trace }
  }

  #join(follower: Follower): AssignmentBook {
    const others = this.#byNode.get(follower.node)
    if (others === undefined) this.#byNode.set(follower.node, new Set([follower]))
    else others.add(follower)
    this.#followers.add(follower)
    this.#book ??= this.#open()
    return this.#book
  }

  #leave(follower: Follower): void {
    this.#followers.delete(follower)
    const others = this.#byNode.get(follower.node)
    others?.delete(follower)
    if (others?.size === 0) this.#byNode.delete(follower.node)
    if (this.#followers.size > 0) return
    for (const unsubscribe of this.#unsubscribes) unsubscribe()
    this.#unsubscribes = []
    this.#book = undefined
  }

  /** Opens the book. It follows changes only while at least one node is connected. */
  #open(): AssignmentBook {
    const { view, ranges, others } = this.#sources
    const touched = new Set<Follower>()
    const book = new AssignmentBook(this.#sources, (node) => {
      const followers = this.#byNode.get(node)
      if (followers === undefined) return undefined
      for (const follower of followers) {
        touched.add(follower)
        follower.trace = currentTrace() ?? follower.trace
      }
      return [...followers].map(({ changes }) => changes)
    })
    const wake = (): void => {
      for (const follower of touched) follower.wake()
      touched.clear()
    }
    this.#elect = view.renewals?.elect
    this.#unsubscribes = [
      view.subscribe((event) => {
        book.viewChanged(event)
        for (const follower of this.#dueAt(event)) {
          follower.isDue = true
          touched.add(follower)
        }
        wake()
      }),
      ranges.subscribe((ids) => {
        book.rangesChanged(ids)
        // A residency rule may exclude a region that still has its page.
        book.othersChanged(ids)
        wake()
      }),
      others.subscribe((ids) => {
        book.othersChanged(ids)
        wake()
      }),
    ]
    return book
  }

  /** The followers that must get this revision even if their shards did not change. */
  *#dueAt({ removals, replaced }: RegionViewEvent): Generator<Follower> {
    const elect = this.#sources.view.renewals?.elect
    if (elect !== this.#elect) {
      // A new controller extends a lease only once the node has applied the controller's first commit.
      this.#elect = elect
      yield* this.#followers
      return
    }
    for (const { nodeId } of removals) yield* this.#byNode.get(nodeId) ?? []
    const progressMs = Math.max(PROGRESS_MS, PROGRESS_MS_PER_NODE * this.#followers.size)
    // Their digests have changed. With old ones, they would need all their records from the next server.
    if (progressMs > PROGRESS_MS)
      for (const page of replaced) for (const node of factsOf(page).held.keys()) yield* this.#byNode.get(node) ?? []
    const beforeMs = this.#clock.nowMs() - progressMs
    for (const follower of this.#followers) {
      if (follower.toldMs > beforeMs) return
      if (!follower.isDue) yield follower
    }
  }
}

function* batchOf({
  complete,
  changed: shards,
  removed,
  revision,
  digest,
  trace,
}: Turn): Generator<AssignmentUpdate, void> {
  const size = RegionLimits.assignmentShardsMax
  for (let from = 0; ; from += size) {
    const last = from + size >= shards.length
    const first = from === 0
    yield {
      complete: complete && first,
      shards: shards.slice(from, from + size),
      removed: first ? removed : [],
      revision: last ? revision : NOT_YET,
      digest,
      trace,
    }
    if (last) return
  }
}
