import { messageOf } from '@meridian/topology'
import type { Peer } from '../../stored/peers.ts'
import { markOf, subscriptionOf } from '../../stored/state-queries.ts'
import type { DatabaseState, Stream, Subscription } from '../../stored/state.ts'
import type { Obstacle } from '../obstacles.ts'
import { copiesOn } from '../plan/copy-index.ts'
import { Blockers, STREAM_WAIT_MS } from './blockers.ts'
import { heldLock } from './diagnose.ts'
import { afterPause, withSides } from './examiner.ts'
import type { Examiner } from './examiner.ts'
import { Refusals } from './refusals.ts'
import { judgeStream, setAside } from './set-aside.ts'
import type { Stop } from './set-aside.ts'

// Watches a standby's streams: its subscriptions to other regions' databases. A healthy stream delivers several marks
// (heartbeat rows) a second. When they stop, the agent checks for a blocking lock, and then runs a trial: it replays
// the pending changes and rolls them back. The tenant of a row that fails is set aside, which means that its changes
// are skipped so that the other tenants go on. Any other cause is reported to the operator as an obstacle.

/** How long a stream must make no progress before it is examined, with and without errors of its subscription. */
const STILL_MS = { failing: 500, waiting: 3_000 }
/** A stream whose last mark is older may be waiting for a lock, ms. */
const BEHIND_MS = 1_000
/** One failure may be a broken connection. */
const FAILURES_MIN = 2

/** A stream that applies no mark for this long, for no known reason, is reported as silent. */
const SILENT_MS = 10_000
export const SILENT = `its stream has applied nothing for more than ${SILENT_MS / 1000} s: the owner is away, the link drops packets, or a transaction is large`

/** What is known of a stream while it remains at one position. It is replaced when the stream advances. */
interface StreamWatch {
  readonly stream: Stream
  /** Identifies the position. `moved` aborts when the stream leaves it. */
  readonly place: string
  readonly sinceMs: number
  readonly moved: AbortController
  /** The subscription as it was last read. */
  subscription: Subscription
  /** The subscription's error count that is accounted for. Only further errors cause a trial. */
  errors: number
  /** Trials in a row that have found nothing. */
  misses: number
  dueMs: number
  /** When the stream last had a known reason to make no progress. */
  excusedMs: number
  stop?: Stop | undefined
  heldLock?: string | undefined
}

const textOf = ({ reason, remedy }: Stop): string => (remedy === undefined ? reason : `${reason}. ${remedy}`)

/** Finds out why streams are stalled, and sets the tenants of bad rows aside. */
export class Stalls {
  readonly #examiner: Examiner
  readonly #refusals: Refusals
  readonly #blockers: Blockers
  #watches: readonly StreamWatch[] = []

  constructor(examiner: Examiner) {
    this.#examiner = examiner
    this.#refusals = new Refusals(examiner)
    this.#blockers = new Blockers(examiner)
  }

  /** Merges the stalls into other obstacles. A shard shows only its first obstacle, so known causes of a stall come first. */
  mergeInto(others: readonly Obstacle[]): Obstacle[] {
    const nowMs = this.#examiner.clock.nowMs()
    const obstaclesOf = (text: (watch: StreamWatch) => string | undefined): Obstacle[] =>
      this.#watches.flatMap((watch) => {
        const obstacle = text(watch)
        return obstacle === undefined ? [] : [{ on: watch.stream.name, obstacle }]
      })
    return [
      ...obstaclesOf((watch) => watch.heldLock ?? (watch.stop && textOf(watch.stop))),
      ...others,
      ...obstaclesOf((watch) =>
        !watch.heldLock && !watch.stop && nowMs - watch.excusedMs > SILENT_MS ? SILENT : undefined,
      ),
    ]
  }

  /** Table, key and remedy of each row that stops a stream or a tenant. */
  get badRows(): string[] {
    return [
      ...this.#watches.flatMap(({ stop }) => (stop ? textOf(stop) : [])),
      ...this.#refusals.copies.map(({ refusal }) => refusal.text),
    ]
  }

  /** Why a stream fails again and again at one place, although its source answers. */
  get failure(): string | undefined {
    const watch = this.#watches.find(({ stop, misses }) => stop !== undefined || misses >= FAILURES_MIN)
    return watch && (watch.stop?.reason ?? `this database refuses a row from ${watch.stream.source} (its log says why)`)
  }

  /** Starts the examinations that are due. Call it with each new state of the database. */
  poll(local: DatabaseState): void {
    const before = this.#watches
    this.#watches = local.streams.flatMap((stream) => this.#watchOf(local, stream) ?? [])
    for (const watch of before) if (!this.#watches.includes(watch)) watch.moved.abort()
    const nowMs = this.#examiner.clock.nowMs()
    for (const watch of this.#watches)
      if (nowMs >= Math.max(watch.dueMs, watch.sinceMs + STILL_MS[hasFailed(watch) ? 'failing' : 'waiting']))
        void this.#examine(watch)
    this.#refusals.poll(local)
    // A change of the schema holds its locks on purpose, and has its own limit.
    void this.#blockers.poll(
      new Map(local.schema.isPaused ? [] : this.#watches.flatMap((watch) => this.#waitLimitOf(local, watch))),
    )
  }

  /** If the stream lags, the oid of its subscription and how many ms it may wait for locks. */
  #waitLimitOf(local: DatabaseState, { stream, subscription }: StreamWatch): [number, number][] {
    const mark = markOf(local, stream.name)
    if (mark !== undefined && subscription.unready === 0 && local.nowMs - mark.wallMs < BEHIND_MS) return []
    return [[subscription.oid, STREAM_WAIT_MS]]
  }

  #watchOf(local: DatabaseState, stream: Stream): StreamWatch | undefined {
    const [subscription, mark] = [subscriptionOf(local, stream.name), markOf(local, stream.name)]
    if (subscription?.enabled !== true) return undefined
    const { oid, unready, errors, running } = subscription
    const nowMs = this.#examiner.clock.nowMs()
    // Marks also arrive while an initial copy fails. So while tables are `unready`, only their number counts as progress.
    const place = `${oid} ${unready} ${unready > 0 ? '' : mark?.n}`
    const last = this.#watches.find((each) => each.stream.name === stream.name)
    // Start from the previous error count: the stream may have advanced and failed again since the last poll.
    const previousErrors = last?.subscription.errors ?? errors
    const watch =
      last?.place === place
        ? last
        : {
            stream,
            place,
            subscription,
            errors: previousErrors,
            misses: 0,
            sinceMs: nowMs,
            dueMs: nowMs,
            excusedMs: nowMs,
            moved: new AbortController(),
          }
    watch.subscription = subscription
    watch.errors = Math.min(watch.errors, errors)
    // Silence is explained if the stream carries no tenant, still copies, has no worker or has new errors, or if its source
    // has paused writes for a schema change (`barrier`).
    if (
      copiesOn(local, stream.name).length === 0 ||
      unready > 0 ||
      !running ||
      mark?.barrier ||
      errors !== previousErrors
    )
      watch.excusedMs = nowMs
    return watch
  }

  async #examine(watch: StreamWatch): Promise<void> {
    const { connections, peers, clock, log, signal } = this.#examiner
    const { stream, subscription } = watch
    const [peer, begunMs] = [peers.get(stream.source), clock.nowMs()]
    let hasSetAside = false
    // Start no other examination of this stream until this one has ended.
    watch.dueMs = Infinity
    try {
      watch.heldLock = await connections.use((db) => heldLock(db, subscription.oid))
      // A string as its state means that the source is unreachable, which accounts for the errors so far.
      if (peer === undefined || typeof peer.state === 'string')
        Object.assign(watch, { errors: subscription.errors, misses: 0 })
      else if (watch.heldLock === undefined && hasFailed(watch))
        hasSetAside = await this.#setBadTenantsAside(watch, peer)
    } catch (error) {
      if (!signal.aborted)
        log.warn({ stream: stream.name, reason: messageOf(error) }, 'a stream that stands still was not examined')
    }
    watch.dueMs = hasSetAside ? clock.nowMs() + STILL_MS.failing : afterPause(clock, begunMs)
  }

  /** Runs a trial, and returns whether tenants were set aside. */
  async #setBadTenantsAside(watch: StreamWatch, peer: Peer): Promise<boolean> {
    const { connections, log } = this.#examiner
    const { stream, subscription, moved } = watch
    const found = await withSides(this.#examiner, peer, moved.signal, (sides) =>
      judgeStream(sides, stream, subscription.oid),
    )
    watch.misses = found === undefined ? watch.misses + 1 : 0
    watch.stop = found && 'reason' in found ? found : undefined
    // The trial may have waited for a worker that now succeeds. So only new failures are worth another.
    if (found === undefined) watch.errors = watch.subscription.errors
    if (found === undefined || 'reason' in found) return false
    for (const bad of found.badRows) this.#refusals.add(bad)
    // `setAside` may stop the subscription, which aborts `moved`. So it runs without that signal.
    await connections.use((db) => setAside(db, found))
    watch.errors = watch.subscription.errors
    log.warn({ stream: stream.name, tenants: found.badRows.map(({ tenant }) => tenant) }, 'tenants are set aside')
    return true
  }
}

/** Whether there are enough new errors for a trial. An initial copy needs two, because its trial takes as long as the copy. */
const hasFailed = ({ subscription, errors }: StreamWatch): boolean =>
  subscription.errors - errors >= (subscription.unready > 0 ? FAILURES_MIN : 1)
