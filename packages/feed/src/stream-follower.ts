import type { MessageClock } from '@meridian/hlc'
import { LoopScope, tracedFrom } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { comparePositions, isMeridianError, MeridianError } from '@meridian/topology'
import type { Position, StreamId } from '@meridian/topology'
import type { FeedBus } from './bus.ts'
import { decodeFeedMessage } from './feed-message.ts'
import type { FeedMessage } from './feed-message.ts'
import { nextDeadlineMs, step } from './follower-core.ts'
import { initialState } from './follower-state.ts'
import type { Effect, EventBody, FollowerState } from './follower-state.ts'
import { isIntact } from './snapshot-check.ts'
import type { RecordChange, Snapshot, SnapshotSource } from './snapshot.ts'
import { StreamView } from './stream-view.ts'
import type { ReadonlyStreamView } from './stream-view.ts'
import { feedSubject } from './subject.ts'

/** A tick that comes later than this, ms, says that the event loop was held. */
const LATE_MS = 20
/** Time to read the sockets after that, ms. */
const READ_MS = 50

export interface StreamFollowerOptions {
  readonly stream: StreamId
  /** The follower does not close it. */
  readonly bus: FeedBus
  readonly source: SnapshotSource
  readonly clock: Clock
  /** Merges the stamps of messages before their content is used. */
  readonly hlc?: MessageClock
  readonly log: Logger
  /** Uniform in [0, 1). */
  readonly random: () => number
  /** A snapshot that needs a check has this record. Comes before `onResync`, in many turns of the event loop, so that slow work can be done ahead. */
  readonly onRecord?: (key: string, value: Uint8Array) => void
  /** The view has just moved to `position`. `changes` is empty if only the position changed. */
  readonly onApplied?: (changes: readonly RecordChange[], position: Position) => void
  /** The view was replaced: read all of it again, or what differs from its records `before`. */
  readonly onResync?: (position: Position, before: Snapshot['records']) => void
  /** The view was wrong. It is empty until the next `onResync`, and data derived from it is doubtful. */
  readonly onDiscard?: () => void
}

export interface FollowerCounters {
  /** Updates applied to the view. */
  applied: number
  duplicates: number
  /** How often an update arrived without the one before it. */
  gaps: number
  /** Resyncs begun, without the first snapshot. */
  resyncs: number
  /** How often the feed sent something impossible. This means a bug or corrupted data. */
  alarms: number
  /** Updates that waited for an earlier one. */
  held: number
  /** Messages of an older incarnation, and invalid messages. */
  dropped: number
}

/**
 * Keeps a correct view of one stream over a bus that may lose, repeat, delay and reorder messages. `step` decides which
 * messages count. This class subscribes, fetches, keeps time and stores the view. Callbacks run between two messages
 * and must not throw.
 *
 * NOT promised: that the view is recent. See `ageMs`.
 */
export class StreamFollower implements AsyncDisposable {
  readonly counters: FollowerCounters = {
    applied: 0,
    duplicates: 0,
    gaps: 0,
    resyncs: 0,
    alarms: 0,
    held: 0,
    dropped: 0,
  }
  /** Resolves when the view has its first snapshot. Rejects if the follower is closed before. */
  readonly synced: Promise<void>

  readonly #options: StreamFollowerOptions
  readonly #log: Logger
  readonly #scope: LoopScope
  readonly #view: StreamView
  readonly #waiters = new Set<() => void>()
  readonly #events: EventBody[] = []
  readonly #firstSync = Promise.withResolvers<void>()
  #stepping = false
  #everSynced = false
  #closed: Promise<void> | undefined
  #state: FollowerState
  /** Ends the current sleep when the next deadline changes. */
  #sleep = new AbortController()
  #sleepUntilMs = Infinity
  #fetch = new AbortController()

  constructor(options: StreamFollowerOptions) {
    this.#options = options
    this.#log = options.log.child({ stream: options.stream })
    this.#scope = new LoopScope(this.#log)
    this.#view = new StreamView(options.stream)
    this.#state = initialState(options.clock.nowMs())
    this.synced = this.#firstSync.promise
    // Avoids an unhandled rejection if no caller uses `synced`.
    this.synced.catch(() => {})
    this.#scope.start('subscription', (signal) => this.#subscribe(signal))
    this.#scope.start('ticks', (signal) => this.#tick(signal))
  }

  /** Always the same object. Reads without an await between them see one position. */
  get view(): ReadonlyStreamView {
    return this.#view
  }

  /** START_POSITION before the first snapshot, and while a discarded view is being replaced. */
  get position(): Position {
    return this.#view.position
  }

  get state(): FollowerState['kind'] {
    return this.#state.kind
  }

  /**
   * Upper bound for the age of the view, ms. It counts from the last time when a complete publisher confirmed its
   * position, or from the start of the fetch of the last snapshot. Infinity before that. It does not include the time
   * of a message on the bus, nor the age of a snapshot that the source had cached.
   */
  ageMs(): number {
    return this.#options.clock.nowMs() - this.#state.provenMs
  }

  /**
   * Resolves when the view reaches `position`, at once if it has. Rejects with the signal's reason, or with UNAVAILABLE
   * on close.
   */
  async waitFor(position: Position, signal?: AbortSignal): Promise<void> {
    const reached = (): boolean => comparePositions(this.position, position) >= 0
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const check = (): void => {
      if (reached()) resolve()
      else if (signal?.aborted === true) reject(signal.reason)
      else if (this.#closed !== undefined) reject(closedError(this.#options.stream))
    }
    this.#waiters.add(check)
    signal?.addEventListener('abort', check)
    try {
      check()
      await promise
    } finally {
      this.#waiters.delete(check)
      signal?.removeEventListener('abort', check)
    }
  }

  /**
   * Fetches a snapshot soon. If a fetch is already running, that one counts, although it may be older than this
   * request.
   *
   * @param atOnce without the backoff, for a caller that limits its requests itself
   */
  requestResync(reason: string, atOnce = false): void {
    this.#take({ kind: 'resync-requested', reason, atOnce })
  }

  /** Idempotent. No callback runs after this call. */
  [Symbol.asyncDispose](): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async #close(): Promise<void> {
    // `#closed` is set at the first await. The waiters may check it only after that.
    await Promise.resolve()
    this.#firstSync.reject(closedError(this.#options.stream))
    this.#wakeWaiters()
    this.#sleep.abort()
    this.#fetch.abort()
    await this.#scope[Symbol.asyncDispose]()
  }

  async #subscribe(signal: AbortSignal): Promise<void> {
    const { bus, stream } = this.#options
    // If the bus is down, this may take long. If the bus was closed, it may never end.
    const subscribing = bus.subscribe(feedSubject(stream), (payload) => this.#receive(payload))
    const end = aborted(signal)
    const subscription = await Promise.race([subscribing, end])
    if (subscription === undefined) {
      // The follower is closed: end a late subscription, and ignore its errors.
      void subscribing.then((late) => late[Symbol.asyncDispose]()).catch(() => {})
      return
    }
    await using _ = subscription
    this.#take({ kind: 'subscribed' })
    await end
  }

  async #tick(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options
    while (!signal.aborted) {
      this.#sleep = new AbortController()
      this.#sleepUntilMs = nextDeadlineMs(this.#state)
      try {
        await clock.sleep(Math.max(1, this.#sleepUntilMs - clock.nowMs()), this.#sleep.signal)
      } catch (error) {
        if (!this.#sleep.signal.aborted) throw error
      }
      // This process stood still: what the bus sent meanwhile waits in the sockets, and was no silence.
      if (clock.nowMs() - this.#sleepUntilMs > LATE_MS) await clock.sleep(READ_MS, signal).catch(() => {})
      if (!signal.aborted) this.#take({ kind: 'tick' })
    }
  }

  #receive(payload: Uint8Array): void {
    let message: FeedMessage
    try {
      message = decodeFeedMessage(payload)
      if (message.stream !== this.#options.stream) throw new Error(`the message belongs to stream ${message.stream}`)
    } catch (error) {
      // The message is ignored. If it was an update, the chain of revisions shows that one is missing.
      this.counters.dropped += 1
      this.#log.warn({ err: error, bytes: payload.length }, 'feed message dropped')
      return
    }
    this.#options.hlc?.receive(message.stamp)
    switch (message.kind) {
      case 'update': {
        const { update, stream } = message
        tracedFrom(update.trace, 'follow', { stream }, () => this.#take({ kind: 'update', update }))
        return
      }
      case 'beacon':
        this.#take({ kind: 'beacon', beacon: message.beacon, digestHere: this.#view.digest })
        return
    }
  }

  /** Handles one event after the other, with all its effects, also if a callback triggers the next event. */
  #take(event: EventBody): void {
    this.#events.push(event)
    if (this.#stepping) return
    this.#stepping = true
    try {
      for (let next = this.#events.shift(); next !== undefined; next = this.#events.shift()) {
        if (this.#closed !== undefined) return
        this.#step(next)
      }
    } finally {
      this.#stepping = false
    }
  }

  #step(event: EventBody): void {
    const { clock, random } = this.#options
    const [state, effects] = step(this.#state, { ...event, nowMs: clock.nowMs(), random: random() })
    this.#state = state
    for (const effect of effects) this.#perform(effect)
    if (effects.length > 0) this.#wakeWaiters()
    if (nextDeadlineMs(state) < this.#sleepUntilMs) this.#sleep.abort()
  }

  #perform(effect: Effect): void {
    const { onApplied, onResync, onDiscard } = this.#options
    switch (effect.kind) {
      case 'apply':
        this.#view.apply(effect.position, effect.changes)
        this.counters.applied += 1
        onApplied?.(effect.changes, effect.position)
        return
      case 'advance':
        this.#view.apply(effect.position, [])
        onApplied?.([], effect.position)
        return
      case 'reset': {
        const before = this.#view.records
        this.#view.reset(effect.snapshot)
        this.#nowSynced()
        this.#log.debug({ revision: effect.snapshot.position.revision }, 'feed resynced')
        onResync?.(effect.snapshot.position, before)
        return
      }
      case 'confirm':
        this.#nowSynced()
        return
      case 'discard':
        this.#view.clear()
        onDiscard?.()
        return
      case 'fetch':
        this.#scope.start('snapshot', (signal) => this.#fetchSnapshot(signal))
        return
      case 'abandon-fetch':
        this.#fetch.abort(new Error('the snapshot took too long'))
        return
      case 'resync':
        this.counters.resyncs += 1
        this.#log.warn(
          { reason: effect.reason, revision: this.#view.position.revision },
          'the feed is incomplete; fetching a snapshot',
        )
        return
      case 'alarm':
        this.counters.alarms += 1
        this.#log.error(
          { reason: effect.reason, revision: effect.at.revision },
          'the feed is inconsistent: a bug or corrupted data',
        )
        return
      case 'count':
        this.counters[effect.what] += 1
        return
    }
  }

  async #fetchSnapshot(closing: AbortSignal): Promise<void> {
    const abandoned = new AbortController()
    this.#fetch = abandoned
    const signal = AbortSignal.any([closing, abandoned.signal])
    const { source, stream, onRecord = () => {} } = this.#options
    let snapshot: Snapshot
    try {
      snapshot = await source.fetch(stream, signal)
    } catch (error) {
      if (signal.aborted) return
      // In all cases we try again later. Only an unexpected error is logged as an error.
      if (isMeridianError(error)) this.#log.warn({ err: error }, 'feed snapshot failed')
      else this.#log.error({ err: error }, 'feed snapshot failed unexpectedly')
      this.#take({ kind: 'snapshot-failed' })
      return
    }
    const intact =
      snapshot.stream === stream &&
      (snapshot.isChecked === true || (await isIntact(snapshot, onRecord, this.#view.snapshot())))
    if (signal.aborted) return
    if (!intact)
      this.#log.warn({ revision: snapshot.position.revision }, 'feed snapshot discarded: its digest is wrong')
    this.#take({ kind: 'snapshot-arrived', snapshot, intact, digestHere: this.#view.digest })
  }

  #nowSynced(): void {
    if (this.#everSynced) return
    this.#everSynced = true
    this.#firstSync.resolve()
  }

  #wakeWaiters(): void {
    for (const check of this.#waiters) check()
  }
}

function closedError(stream: StreamId): MeridianError {
  return new MeridianError('UNAVAILABLE', `the follower of stream ${stream} is closed`)
}

function aborted(signal: AbortSignal): Promise<undefined> {
  const { promise, resolve } = Promise.withResolvers<undefined>()
  if (signal.aborted) resolve(undefined)
  signal.addEventListener('abort', () => resolve(undefined), { once: true })
  return promise
}
