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

/** A stream is examined after it has stood still for so long, with and without a failure, ms. */
const STILL_MS = { failing: 500, waiting: 3_000 }
/** A stream whose last mark is older may be waiting for a lock, ms. */
const BEHIND_MS = 1_000
/** One failure may be a broken connection. */
const FAILURES_MIN = 2

/** A stream that runs brings several marks a second, ms. */
const SILENT_MS = 10_000
export const SILENT = `its stream has applied nothing for more than ${SILENT_MS / 1000} s: the owner is away, the link drops packets, or a transaction is large`

/** A stream, for as long as it is at one place. */
interface Stay {
  readonly stream: Stream
  readonly place: string
  readonly sinceMs: number
  readonly moved: AbortController
  /** As last read. */
  subscription: Subscription
  /** Those of its subscription that need no trial. */
  errors: number
  /** Trials in a row that have found nothing. */
  misses: number
  dueMs: number
  /** When it last had a reason to stand still. */
  excusedMs: number
  stop?: Stop | undefined
  heldLock?: string | undefined
}

const textOf = ({ reason, remedy }: Stop): string => (remedy === undefined ? reason : `${reason}. ${remedy}`)

/** Finds out why streams stand still, and sets the tenants of bad rows aside. What it knows of a stream is forgotten when that moves. */
export class Stalls {
  readonly #examiner: Examiner
  readonly #refusals: Refusals
  readonly #blockers: Blockers
  #stays: readonly Stay[] = []

  constructor(examiner: Examiner) {
    this.#examiner = examiner
    this.#refusals = new Refusals(examiner)
    this.#blockers = new Blockers(examiner)
  }

  /** Adds its own obstacles. A shard shows its first, so what is known to stop a whole stream comes before all others. */
  among(others: readonly Obstacle[]): Obstacle[] {
    const nowMs = this.#examiner.clock.nowMs()
    const told = (text: (stay: Stay) => string | undefined): Obstacle[] =>
      this.#stays.flatMap((stay) => {
        const obstacle = text(stay)
        return obstacle === undefined ? [] : [{ on: stay.stream.name, obstacle }]
      })
    return [
      ...told((stay) => stay.heldLock ?? (stay.stop && textOf(stay.stop))),
      ...others,
      ...told((stay) => (!stay.heldLock && !stay.stop && nowMs - stay.excusedMs > SILENT_MS ? SILENT : undefined)),
    ]
  }

  /** Table, key and remedy of each row that stops a stream or a tenant. */
  get badRows(): string[] {
    return [
      ...this.#stays.flatMap(({ stop }) => (stop ? textOf(stop) : [])),
      ...this.#refusals.copies.map(({ refusal }) => refusal.text),
    ]
  }

  /** Why a stream fails again and again at one place, although its source answers. */
  get failure(): string | undefined {
    const stay = this.#stays.find(({ stop, misses }) => stop !== undefined || misses >= FAILURES_MIN)
    return stay && (stay.stop?.reason ?? `this database refuses a row from ${stay.stream.source} (its log says why)`)
  }

  /** Call it with each new state. */
  look(local: DatabaseState): void {
    const before = this.#stays
    this.#stays = local.streams.flatMap((stream) => this.#stayOf(local, stream) ?? [])
    for (const stay of before) if (!this.#stays.includes(stay)) stay.moved.abort()
    const nowMs = this.#examiner.clock.nowMs()
    for (const stay of this.#stays)
      if (nowMs >= Math.max(stay.dueMs, stay.sinceMs + STILL_MS[hasFailed(stay) ? 'failing' : 'waiting']))
        void this.#examine(stay)
    this.#refusals.look(local)
    // A change of the schema holds its locks on purpose, and has its own limit.
    void this.#blockers.look(
      new Map(local.schema.isPaused ? [] : this.#stays.flatMap((stay) => this.#patience(local, stay))),
    )
  }

  /** For a stream that is behind: its subscription, and how long that may wait. */
  #patience(local: DatabaseState, { stream, subscription }: Stay): [number, number][] {
    const mark = markOf(local, stream.name)
    if (mark !== undefined && subscription.unready === 0 && local.nowMs - mark.wallMs < BEHIND_MS) return []
    return [
      [subscription.oid, STREAM_WAIT_MS[mark?.synchronous === this.#examiner.self ? 'synchronous' : 'asynchronous']],
    ]
  }

  #stayOf(local: DatabaseState, stream: Stream): Stay | undefined {
    const [subscription, mark] = [subscriptionOf(local, stream.name), markOf(local, stream.name)]
    if (subscription?.enabled !== true) return undefined
    const { oid, unready, errors, running } = subscription
    const nowMs = this.#examiner.clock.nowMs()
    // Marks also arrive while a first copy fails.
    const place = `${oid} ${unready} ${unready > 0 ? '' : mark?.n}`
    const last = this.#stays.find((each) => each.stream.name === stream.name)
    // It may have come to this place and failed there since the last look.
    const known = last?.subscription.errors ?? errors
    const stay =
      last?.place === place
        ? last
        : {
            stream,
            place,
            subscription,
            errors: known,
            misses: 0,
            sinceMs: nowMs,
            dueMs: nowMs,
            excusedMs: nowMs,
            moved: new AbortController(),
          }
    stay.subscription = subscription
    stay.errors = Math.min(stay.errors, errors)
    if (copiesOn(local, stream.name).length === 0 || unready > 0 || !running || mark?.barrier || errors !== known)
      stay.excusedMs = nowMs
    return stay
  }

  async #examine(stay: Stay): Promise<void> {
    const { connections, peers, clock, log, signal } = this.#examiner
    const { stream, subscription } = stay
    const [peer, begunMs] = [peers.get(stream.source), clock.nowMs()]
    let isFreed = false
    stay.dueMs = Infinity
    try {
      stay.heldLock = await connections.use((db) => heldLock(db, subscription.oid))
      if (peer === undefined || typeof peer.state === 'string')
        Object.assign(stay, { errors: subscription.errors, misses: 0 })
      else if (stay.heldLock === undefined && hasFailed(stay)) isFreed = await this.#free(stay, peer)
    } catch (error) {
      if (!signal.aborted)
        log.warn({ stream: stream.name, reason: messageOf(error) }, 'a stream that stands still was not examined')
    }
    stay.dueMs = isFreed ? clock.nowMs() + STILL_MS.failing : afterPause(clock, begunMs)
  }

  /** @returns whether it has set tenants aside */
  async #free(stay: Stay, peer: Peer): Promise<boolean> {
    const { connections, log } = this.#examiner
    const { stream, subscription, moved } = stay
    const found = await withSides(this.#examiner, peer, moved.signal, (sides) =>
      judgeStream(sides, stream, subscription.oid),
    )
    stay.misses = found === undefined ? stay.misses + 1 : 0
    stay.stop = found && 'reason' in found ? found : undefined
    // The trial may have waited for a worker that now succeeds. So only new failures are worth another.
    if (found === undefined) stay.errors = stay.subscription.errors
    if (found === undefined || 'reason' in found) return false
    for (const bad of found.badRows) this.#refusals.add(bad)
    // This may stop the subscription, so it must outlive the stay.
    await connections.use((db) => setAside(db, found))
    stay.errors = stay.subscription.errors
    log.warn({ stream: stream.name, tenants: found.badRows.map(({ tenant }) => tenant) }, 'tenants are set aside')
    return true
  }
}

/** The trial of a first copy is as long as that copy, so it waits for a second failure. */
const hasFailed = ({ subscription, errors }: Stay): boolean =>
  subscription.errors - errors >= (subscription.unready > 0 ? FAILURES_MIN : 1)
