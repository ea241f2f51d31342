import { LinkedAbort } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { codeOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import type { Database } from '../../connection.ts'
import { connectUntil } from '../connections.ts'
import type { Connections } from '../connections.ts'
import type { Peer } from '../peers.ts'
import { copiesOn } from '../plan/copy-index.ts'
import { markOf, subscriptionOf } from '../state-queries.ts'
import type { DatabaseState, Stream, Subscription } from '../state.ts'
import { badRow, heldLock } from './diagnose.ts'
import { TRIAL_MS_MAX } from './trial.ts'

/** A stream is examined after it has stood still for so long, and at most that often, ms. */
const STILL_MS = 3_000
/** A trial holds the stream up and leaves dead rows. The pause after it is so many times as long. */
const PAUSE_FACTOR = 10
/** One failure may be a broken connection. */
const FAILURES_MIN = 2

/** A stream that runs brings several marks a second, ms. */
const SILENT_MS = 10_000
export const SILENT = `its stream has applied nothing for more than ${SILENT_MS / 1000} s: the owner is away, the link drops packets, or a transaction is large`

interface StallsOptions {
  readonly connections: Connections
  readonly clock: Clock
  readonly log: Logger
  readonly peers: ReadonlyMap<NodeId, Peer>
  readonly signal: AbortSignal
}

/** A stream, for as long as it is at one place. */
interface Stay {
  readonly on: string
  /** Of its subscription, when it came there or was last found to be sound. */
  errors: number
  dueMs: number
  /** When it last had a reason to stand still, and its errors then. */
  excused: { readonly atMs: number; readonly errors: number }
  isSilent?: boolean
  badRow?: string | undefined
  heldLock?: string | undefined
}

/** Finds out why streams stand still, one at a time. What it has found is forgotten when the stream moves. */
export class Stalls {
  readonly #options: StallsOptions
  #stays = new Map<string, Stay>()
  #examined: { readonly place: string; readonly moved: AbortController } | undefined

  constructor(options: StallsOptions) {
    this.#options = options
  }

  get obstacles(): { readonly on: string; readonly obstacle: string }[] {
    return [...this.#stays.values()].flatMap((stay) => {
      const obstacle = stay.heldLock ?? stay.badRow ?? (stay.isSilent ? SILENT : undefined)
      return obstacle === undefined ? [] : [{ on: stay.on, obstacle }]
    })
  }

  get badRow(): string | undefined {
    return this.#stays.values().find(({ badRow }) => badRow !== undefined)?.badRow
  }

  /** Call it with each new state. */
  look(local: DatabaseState): void {
    const [before, nowMs] = [this.#stays, this.#options.clock.nowMs()]
    this.#stays = new Map()
    const due = []
    for (const stream of local.streams) {
      const subscription = subscriptionOf(local, stream.name)
      if (subscription?.enabled !== true) continue
      const { oid, unready, errors, running } = subscription
      const [mark, excused] = [markOf(local, stream.name), { atMs: nowMs, errors }]
      // Marks also arrive while a first copy fails.
      const place = `${oid} ${unready} ${unready > 0 ? '' : mark?.n}`
      const stay = before.get(place) ?? { on: stream.name, errors, excused, dueMs: nowMs + STILL_MS }
      stay.errors = Math.min(stay.errors, errors)
      if (
        copiesOn(local, stream.name).length === 0 ||
        unready > 0 ||
        !running ||
        mark?.barrier ||
        errors !== stay.excused.errors
      )
        stay.excused = excused
      stay.isSilent = nowMs - stay.excused.atMs > SILENT_MS
      this.#stays.set(place, stay)
      if (stay.dueMs <= nowMs) due.push({ place, stay, stream, subscription })
    }
    if (this.#examined !== undefined && !this.#stays.has(this.#examined.place)) this.#examined.moved.abort()
    const [next] = due.toSorted((a, b) => a.stay.dueMs - b.stay.dueMs)
    if (next === undefined || this.#examined !== undefined) return
    const moved = new AbortController()
    this.#examined = { place: next.place, moved }
    void this.#examine(local, next, [this.#options.signal, moved.signal]).finally(() => (this.#examined = undefined))
  }

  async #examine(
    local: DatabaseState,
    { stay, stream, subscription }: { stay: Stay; stream: Stream; subscription: Subscription },
    ends: readonly AbortSignal[],
  ): Promise<void> {
    const { connections, peers, clock, log } = this.#options
    const peer = peers.get(stream.source)
    using done = new LinkedAbort(...ends, peer?.silence, AbortSignal.timeout(TRIAL_MS_MAX))
    const examine = async (db: Database): Promise<void> => {
      stay.heldLock = await heldLock(db, subscription.oid)
      if (stay.heldLock !== undefined || subscription.errors - stay.errors < FAILURES_MIN) return
      if (peer === undefined || typeof peer.state === 'string') return
      const options = { applicationName: 'meridian peer', statementTimeoutMs: TRIAL_MS_MAX }
      const owner = await connectUntil(peer.address, options, done.signal)
      stay.badRow = await badRow({ db, owner }, local, stream, subscription.oid)
      if (stay.badRow === undefined) stay.errors = subscription.errors
    }
    const begunMs = clock.nowMs()
    try {
      await connections.use(examine, done.signal)
    } catch (error) {
      // It may have waited for a copy that now succeeds. So only new failures are worth another trial.
      stay.badRow = undefined
      stay.errors = subscription.errors
      // Only the code: the message may hold the application's values.
      if (!ends.some(({ aborted }) => aborted))
        log.warn({ stream: stream.name, code: codeOf(error) }, 'cannot find out why a stream stands still')
    }
    done.abort(new Error('the stream is examined'))
    stay.dueMs = clock.nowMs() + Math.max(STILL_MS, PAUSE_FACTOR * (clock.nowMs() - begunMs))
  }
}
