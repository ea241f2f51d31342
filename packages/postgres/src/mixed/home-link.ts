import type { Clock } from '@meridian/loop'
import { codeOf } from '@meridian/topology'
import type { Client } from 'pg'
import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { PREPARED_TRANSACTIONS } from '../db/connection-slots.ts'
import { Connections, shared } from '../db/connections.ts'
import type { MixedOutcome, MixedRefusal } from '../stored/mixed/protocol.ts'
import type { Peer } from '../stored/peers.ts'
import { READERS_WAIT_MS } from '../stored/sql/readers-sql.ts'
import { awaitReadersAt, commitAt, connectForCommits, OVERLOADED, prepareAt, rollBackAt } from './home-calls.ts'
import type { Readers } from './home-calls.ts'
import { Places } from './places.ts'
import { findPrepared, newGid } from './prepared.ts'
import type { Request } from './requests.ts'
import type { Decision } from './two-phase.ts'

// Carries any number of two-phase commits from one database, the origin, to the home (the one database that writes global rows,
// which belong to no tenant). A request has the global rows that one transaction of the origin has changed, including claims,
// which reserve unique values.
//
// Example: 64 sessions in eu-west each insert a unique value. With a connection for each, the home would run out of
// connections. With a queue for few connections, each commit would wait for the round trips of the others. So commits share
// pipelined connections, called lanes, and each has its own transaction.
//
// Whatever waits in a lane holds up the commits behind it. So a request gives up at once if its rows are locked, and is sent
// again. The wait for replication uses other connections. `coordinator.ts` keeps one `HomeLink` for each home, and calls `prepare`
// and then `finish` for each request.

/** The home flushes its WAL twice for each commit, and only separate connections can do that at the same time. */
const LANES_MAX = 4
/** Another lane is opened when even the least loaded one has more than this weight, a measure of its outstanding work. */
const BUSY_WEIGHT = 8
/** A request weighs one for each so many characters of its JSON, because the home's work grows with its size. */
const CHARACTERS_PER_WEIGHT = 1_000
/** How long a request of weight one may hold up its lane by waiting for a lock. */
const LOCK_MS_PER_WEIGHT = 2
const LOCK_MS_MAX = 2_000
/** So many commits can wait for replication on a connection of their own, which saves them a round trip. The others wait together. */
const OWN_WAITS_MAX = 6
/** How long a commit waits for one of the home's `max_prepared_transactions`. */
const PLACE_MS_MAX = 2_000
/**
 * A place is one of the home's `max_prepared_transactions`. One origin may use only this share of them, because its transactions
 * stay prepared if it fails in the middle of a burst, and the other origins must still be able to commit.
 */
const SHARE_OF_PLACES = 7 / 8
/** `tripMs` is the minimum of this many recent measurements. */
const TRIP_SAMPLES = 16
/** The cap on `tripMs`. A transaction at the origin sleeps for `tripMs` before it begins to poll for the home's answer. */
const TRIP_MS_MAX = 400
/** After these SQLSTATEs a lane is closed: it is read-only, inside a failed transaction, or without its prepared statements. */
const BROKEN = new Set<unknown>(['25006', '25P02', '26000'])

interface Lane {
  readonly db: Client
  /** The total weight of the calls whose answers are outstanding. */
  weight: number
}

/** The connections to one home from the agent of an origin, the process that manages that database. */
export class HomeLink {
  readonly #origin: string
  readonly #peer: Pick<Peer, 'address' | 'silence'>
  readonly #clock: Clock
  readonly #signal: AbortSignal
  /** Connections outside the lanes, for calls that may wait. */
  readonly #pool: Connections
  /** A semaphore with one place for each transaction that this origin may have prepared at the home at the same time. */
  readonly #places: Places
  readonly #lanes = new Set<Lane>()
  readonly #tripsMs: number[] = []
  /** One wait for replication that many commits share: until the `origin` has the rows, or `all` readers have. */
  readonly #awaitTogether: Readonly<Record<Readers, () => Promise<boolean | undefined>>>
  #opening: Promise<Lane> | undefined
  #ownWaits = 0

  /**
   * @param peer the home. Its `silence` is a signal that aborts when a poll of the home fails
   * @param signal closes all connections
   */
  constructor(origin: string, peer: Pick<Peer, 'address' | 'silence'>, clock: Clock, signal: AbortSignal) {
    this.#origin = origin
    this.#peer = peer
    this.#clock = clock
    this.#signal = signal
    this.#pool = new Connections(() => connectForCommits(peer.address, signal, 2 * READERS_WAIT_MS))
    this.#places = new Places(PREPARED_TRANSACTIONS, clock)
    const together = (readers: Readers): (() => Promise<boolean | undefined>) =>
      shared(() => this.use((db) => awaitReadersAt(db, origin, readers)))
    this.#awaitTogether = { origin: together('origin'), all: together('all') }
  }

  /** The shortest time in which the home has recently answered a request, ms. 0 if that is not known. */
  get tripMs(): number {
    return this.#tripsMs.length === 0 ? 0 : Math.floor(Math.min(TRIP_MS_MAX, ...this.#tripsMs))
  }

  /** Runs `work` on a connection of its own. */
  use<T>(work: (db: Database) => Promise<T>): Promise<T> {
    return this.#pool.use(work, this.#peer.silence)
  }

  /**
   * Makes one attempt to prepare the request. It then has a place until `finish` or `release`.
   *
   * @param mayBePrepared an earlier attempt may have succeeded. Its prepared transaction is then used
   * @returns the identifier (gid) of the prepared transaction, or the error with which the application's commit must fail
   * @throws if a later attempt may succeed
   */
  async prepare(request: Request, mayBePrepared: boolean): Promise<string | MixedRefusal> {
    const { id, tenant } = request
    if (!(await this.#places.take(id, PLACE_MS_MAX, this.#signal))) return OVERLOADED
    const weight = Math.ceil(request.document.length / CHARACTERS_PER_WEIGHT)
    let answer: string | MixedRefusal | undefined
    try {
      answer = await this.#inLane(weight, async (db) => {
        const earlier = mayBePrepared ? await findPrepared(db, this.#origin, id) : undefined
        if (earlier !== undefined) return earlier
        const [gid, sentMs] = [newGid({ origin: this.#origin, request: id, tenant }), this.#clock.nowMs()]
        const lockMs = Math.min(weight * LOCK_MS_PER_WEIGHT, LOCK_MS_MAX)
        const refusal = await prepareAt(db, gid, request, lockMs)
        // Only small requests measure the round trip, because a large one also keeps the home working.
        if (weight < BUSY_WEIGHT && this.#tripsMs.push(this.#clock.nowMs() - sentMs) > TRIP_SAMPLES)
          this.#tripsMs.shift()
        return refusal ?? gid
      })
      return answer
    } finally {
      // Without a gid, no `finish` follows that would free the place.
      if (typeof answer !== 'string') this.release(id)
    }
  }

  /**
   * Commits or rolls back the prepared transaction. After a commit, it waits for the replication of the rows:
   *
   * - The application's global rows must reach the origin and all listed readers. The result is then `replicated`, and after a
   *   timeout `unsure`. Without such a list, a timeout gives `committed`.
   * - Claims alone, which no application reads, must reach only the origin, and give `replicated` even after a timeout.
   * - Merged claims need no wait, because the origin's next write does not depend on its replica of them.
   *
   * The result is `aborted` after a rollback, and `unsure` if the home had no lease, so that a failover may lose the commit.
   */
  async finish(request: Request, gid: string, decision: Decision): Promise<Exclude<MixedOutcome, 'lost'>> {
    const { id, hasOnlyClaims, isMerged } = request
    // The place can be freed before the transaction ends, because the next request reaches the home after this call.
    this.release(id)
    if (decision === 'rollback') return this.#inLane(1, (db) => rollBackAt(db, gid)).then(() => 'aborted')
    const [outcome, isReplicated] = isMerged
      ? [await this.#inLane(1, (db) => commitAt(db, gid, id)), true]
      : await this.#commitAndAwait(gid, id, hasOnlyClaims ? 'origin' : 'all')
    if (outcome !== 'committed' || (!hasOnlyClaims && isReplicated === false)) return outcome
    return hasOnlyClaims || isReplicated === true ? 'replicated' : 'unsure'
  }

  /** Gives a request's place to the next. */
  release(id: string): void {
    this.#places.release(id)
  }

  /** Commits, and waits for replication. Returns the outcome, and whether the `readers` have got the rows in time. */
  async #commitAndAwait(
    gid: string,
    id: string,
    readers: Readers,
  ): Promise<[Awaited<ReturnType<typeof commitAt>>, boolean | undefined]> {
    if (this.#ownWaits >= OWN_WAITS_MAX)
      return [await this.#inLane(1, (db) => commitAt(db, gid, id)), await this.#awaitTogether[readers]()]
    this.#ownWaits++
    try {
      return await this.use((db) => Promise.all([commitAt(db, gid, id), awaitReadersAt(db, this.#origin, readers)]))
    } finally {
      this.#ownWaits--
    }
  }

  /** Runs `work` in the least loaded lane. */
  async #inLane<T>(weight: number, work: (db: Database) => Promise<T>): Promise<T> {
    const lane = this.#lightestLane() ?? (await this.#openLane())
    lane.weight += weight
    // Further lanes open in the background, because a login takes several round trips.
    if (lane.weight > BUSY_WEIGHT && this.#lanes.size < LANES_MAX) this.#openLane().catch(() => {})
    // The statements that this turn of the event loop sends leave in one packet.
    const { stream } = lane.db.connection
    stream.cork()
    setImmediate(() => stream.uncork())
    try {
      return await work(lane.db)
    } catch (error) {
      if (BROKEN.has(codeOf(error))) stream.destroy()
      throw error
    } finally {
      lane.weight -= weight
    }
  }

  #lightestLane(): Lane | undefined {
    return [...this.#lanes].toSorted((a, b) => a.weight - b.weight)[0]
  }

  #openLane(): Promise<Lane> {
    const open = async (): Promise<Lane> => {
      const db = await connectForCommits(this.#peer.address, AbortSignal.any([this.#signal, this.#peer.silence]))
      const limit = await value<number>(db, `select current_setting('max_prepared_transactions')::integer`)
      // If the setting is 0, the default counts instead. The home must still get the request, so that its error can name the
      // remedy.
      this.#places.limit = Math.ceil((limit || PREPARED_TRANSACTIONS) * SHARE_OF_PLACES)
      const lane = { db, weight: 0 }
      this.#lanes.add(lane)
      for (const event of ['error', 'end']) db.once(event, () => this.#lanes.delete(lane))
      return lane
    }
    return (this.#opening ??= open().finally(() => (this.#opening = undefined)))
  }
}
