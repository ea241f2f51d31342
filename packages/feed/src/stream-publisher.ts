import { currentTrace, LoopScope, tracedFrom } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import type { Incarnation, Position, Revision, StreamId } from '@meridian/topology'
import { MESSAGE_BYTES_MAX } from './bus.ts'
import type { FeedBus } from './bus.ts'
import { encodeBeacon, encodeUpdate } from './feed-message.ts'
import type { RecordChange, Snapshot } from './snapshot.ts'
import { StreamView } from './stream-view.ts'
import { feedSubject } from './subject.ts'

export interface StreamPublisherOptions {
  readonly stream: StreamId
  readonly incarnation: Incarnation
  /** The publisher does not close it. */
  readonly bus: FeedBus
  readonly clock: Clock
  /** Returns a new HLC stamp as sortable text. */
  readonly stamp: () => string
  /** Awaited before each later beacon, so that its stamp need not block for the disk. Must not reject. */
  readonly prepareStamp?: () => Promise<void>
  /** Name of the sender, for people. */
  readonly publisher: string
  readonly log: Logger
  /** Default 1000. */
  readonly beaconEveryMs?: number
}

/**
 * Publishes the changes of one stream as linked updates, and a beacon every second. The content for a revision depends
 * only on the store's history, so two publishers at once do no harm. Normally there is one, because the caller is
 * elected.
 *
 * NOT promised: that a message arrives. An update above MESSAGE_BYTES_MAX is not sent at all. Followers notice the gap
 * from the chain or the beacon and fetch a snapshot.
 */
export class StreamPublisher implements AsyncDisposable {
  readonly counters = { updates: 0, beacons: 0, oversized: 0 }
  readonly #options: StreamPublisherOptions
  readonly #log: Logger
  readonly #scope: LoopScope
  readonly #view: StreamView
  #started = false
  #headKnownMs = 0

  constructor(options: StreamPublisherOptions) {
    this.#options = options
    this.#log = options.log.child({ stream: options.stream })
    this.#scope = new LoopScope(this.#log)
    this.#view = new StreamView(options.stream)
  }

  /** Revision of the last update, or of the snapshot at the start. */
  get position(): Position {
    return this.#view.position
  }

  /** All published records at `position`, for servers that offer snapshots. */
  snapshot(): Snapshot {
    return this.#view.snapshot()
  }

  /**
   * Starts the chain from a snapshot that was just read from the store, and sends a beacon for it. Call it again if the
   * store compacted revisions that were not read yet. The chain then starts again at a later revision.
   *
   * The first update has the snapshot's revision as `previous`, although perhaps no update has that revision. This is
   * correct for every follower:
   * - A follower at the snapshot's revision got there by a snapshot or by this beacon. The rule then allows any update
   *   around that revision.
   * - A follower beyond it got there by a later snapshot, so the same holds.
   * - A follower before it sees a gap, unless the beacon shows that nothing was published in between.
   */
  start(snapshot: Snapshot): void {
    if (snapshot.position.incarnation !== this.#options.incarnation) {
      throw new Error(
        `a publisher of incarnation ${this.#options.incarnation} got a snapshot of incarnation ${snapshot.position.incarnation}`,
      )
    }
    if (this.#started && snapshot.position.revision < this.#view.position.revision) {
      throw new Error(
        `FD3: a publisher at ${this.#view.position.revision} cannot restart at revision ${snapshot.position.revision}`,
      )
    }
    this.#view.reset(snapshot)
    this.headKnown()
    if (this.#started) {
      this.#beacon()
      return
    }
    this.#started = true
    this.#scope.start('beacons', (signal) => this.#beacons(signal))
  }

  /**
   * Sends the changes of one revision. Revisions must rise; otherwise it throws. The caller must pass every revision
   * that changes a published record. A revision without such a change is ignored.
   */
  update(revision: Revision, changes: readonly RecordChange[]): void {
    const { stream } = this.#options
    tracedFrom(currentTrace(), 'publish', { stream }, () => this.#update(revision, changes))
  }

  #update(revision: Revision, changes: readonly RecordChange[]): void {
    if (!this.#started) throw new Error('a publisher sends updates only after its start')
    if (changes.length === 0) return
    const { bus, stream, incarnation } = this.#options
    const previous = this.#view.position.revision
    const position: Position = { incarnation, revision }
    this.#view.apply(position, changes)
    const payload = encodeUpdate(this.#sender(), { position, previous, changes, trace: currentTrace() ?? '' })
    if (payload.length > MESSAGE_BYTES_MAX) {
      this.counters.oversized += 1
      this.#log.warn({ revision, bytes: payload.length }, 'feed update too large to send')
      this.#beacon()
      return
    }
    this.counters.updates += 1
    bus.publish(feedSubject(stream), payload)
  }

  /**
   * A linearizable read showed that the updates so far were complete at `asOfMs` of the clock. Beacons report how long
   * ago that was. To be exact, pass the time before the read began; the default is the current time.
   */
  headKnown(asOfMs: number = this.#options.clock.nowMs()): void {
    this.#headKnownMs = asOfMs
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#scope[Symbol.asyncDispose]()
  }

  async #beacons(signal: AbortSignal): Promise<void> {
    const { clock, beaconEveryMs = 1_000, prepareStamp } = this.#options
    while (!signal.aborted) {
      this.#beacon()
      await clock.sleep(beaconEveryMs, signal)
      await prepareStamp?.()
    }
  }

  #beacon(): void {
    const { bus, clock, stream } = this.#options
    const { position, digest } = this.#view
    const lagMs = clock.nowMs() - this.#headKnownMs
    this.counters.beacons += 1
    bus.publish(feedSubject(stream), encodeBeacon(this.#sender(), { position, digest, lagMs }))
  }

  #sender(): { stream: StreamId; stamp: string; publisher: string } {
    const { stream, stamp, publisher } = this.#options
    return { stream, stamp: stamp(), publisher }
  }
}
