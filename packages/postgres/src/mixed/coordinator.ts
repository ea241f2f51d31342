import { InterruptibleSleep, unlessAborted, withTimeLimit } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { codeOf, counted, getOrInsert, messageOf } from '@meridian/topology'
import { rows } from '../db/connection.ts'
import { Connections } from '../db/connections.ts'
import { SYNCHRONOUS_LOCK_MS } from '../stored/claims/synchronous.ts'
import { MIXED, VOTE_MS_MAX } from '../stored/mixed/protocol.ts'
import type { MixedRefusal } from '../stored/mixed/protocol.ts'
import type { Peer } from '../stored/peers.ts'
import { findHome } from '../streams/home/home-copy.ts'
import type { Session } from '../streams/session.ts'
import { isBusy } from './home-calls.ts'
import { HomeLink } from './home-link.ts'
import { rotateKey } from './key-rotation.ts'
import { KEEP_INDEX_PLANS, listOpenRequests, RequestStore } from './requests.ts'
import type { Request } from './requests.ts'
import { coordinate } from './two-phase.ts'
import type { Prepared } from './two-phase.ts'

// The agent's side of the two-phase commit of mixed transactions. A mixed transaction writes a tenant in one database, its
// origin, and also global rows (such as users), which only another database, the home, may commit. Example: one transaction in
// eu-west creates a user and a membership in tenant 42.
//
// At COMMIT, the transaction sends its changed global rows to the proxy, and waits. The proxy stores them at the origin as a
// request, on another connection. The origin's agent (the process that manages that database) then runs these steps:
// 1. It applies the request at the home, runs PREPARE TRANSACTION, and stores the result as the vote.
// 2. It waits for the decision: whether the application's transaction has committed.
// 3. It commits or rolls back at the home, and stores the outcome, for which the proxy waits.
//
// A request may also carry claims, the global rows that reserve unique values for a tenant. Each agent runs one `Coordinator`. The
// order of the steps is in `two-phase.ts`, and this file supplies their I/O, the retries, and the cleanup of finished requests.

const RETRY_MS = 200
/**
 * How long a request is sent again while the home is busy. A longer wait for a row lock there may be a deadlock between two
 * databases, which neither can detect.
 */
const BUSY_MS_MAX = 2_000
/** How long the tenants of a request stay held without a vote, beyond two round trips. */
const PREPARE_MS = 200
const FIRST_BUSY_PAUSE_MS = 5
const REQUEST_ID = /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$/
/** The attempts to prepare end this long before the transaction would stop waiting, so that it gets the reason. */
const VOTE_MARGIN_MS = 1_000
/** A request is kept this long after its outcome, for the proxy to read it, and for a new home to fetch its claims. */
const KEPT_MS = 30_000
const REPORT_AFTER_MS = 5_000
/** How long a commit waits for a new home while the home moves. It is short, because a move of the tenant waits for the commit. */
const NEW_HOME_MS = 1_500
const NEW_HOME_EVERY_MS = 20
/**
 * This error's `schema` field holds no schema, but a marker. It tells the proxy to wait, and then to run the transaction again.
 */
const HOME_IS_MOVING: MixedRefusal = {
  code: '40001',
  message: 'meridian: the home is moving',
  hint: 'Run the transaction again.',
  schema: MIXED.homeIsMoving,
}

/** What the agent gives to its jobs for mixed transactions and claims. A node is one region's database with its agent. */
export interface MixedParts {
  /** The node of this agent. */
  readonly self: string
  /** The agent's connections to its own database, and the last polled state of that database. */
  readonly session: Session
  /** The databases of the other regions, by node. */
  readonly peers: ReadonlyMap<string, Peer>
  readonly clock: Clock
  readonly log: Logger
}

interface Failure {
  readonly why: string
  readonly sinceMs: number
  readonly retryAtMs: number
}

/**
 * Takes each request of this database to its outcome. All its state is in the database, so the next agent goes on where this
 * one has stopped. It runs no query while there are no requests.
 */
export class Coordinator {
  readonly #parts: MixedParts
  readonly #homes = new Map<string, HomeLink>()
  /** The ids of the requests that NOTIFY has announced, and that have not been read yet. */
  readonly #announced = new Set<string>()
  readonly #running = new Set<string>()
  readonly #failures = new Map<string, Failure>()
  readonly #work: InterruptibleSleep
  readonly #startedMs: number
  /** False while `meridian.mixed_request` is known to have no finished request, so that the cleanup needs no query. */
  #mayHaveRows = true

  constructor(parts: MixedParts) {
    this.#parts = parts
    this.#startedMs = parts.clock.nowMs()
    this.#work = new InterruptibleSleep(parts.clock)
    parts.session.onMixedRequest((id) => {
      if (REQUEST_ID.test(id)) this.#announced.add(id)
      this.#work.interrupt()
    })
  }

  /** The warnings for `meridian status`. */
  get notes(): string[] {
    const nowMs = this.#parts.clock.nowMs()
    const lasting = [...this.#failures.values()].filter(({ sinceMs }) => nowMs - sinceMs > REPORT_AFTER_MS)
    const what = `the home has not confirmed the global rows of ${counted(lasting.length, 'transaction')} of this database`
    return lasting.slice(0, 1).map(({ why }) => `${what}: ${why}. They commit, or are listed as lost, when it answers`)
  }

  async run(signal: AbortSignal): Promise<void> {
    const { session, clock } = this.#parts
    const connections = new Connections(async () => {
      const db = await session.connect(signal)
      // Plans that were made while the table of requests was empty must still use its index when it has grown.
      await db.query(KEEP_INDEX_PLANS)
      return db
    })
    const store = new RequestStore(connections, clock)
    // A request passes through the application's session, so the database signs and encrypts it: the application must neither
    // forge nor read it. `rotateKey` replaces the key every hour, so that one from a dump or a clone soon becomes useless.
    await Promise.all([rotateKey(this.#parts, signal), this.#dispatch(store, signal), this.#cleanUp(signal)])
  }

  /** Starts each request as soon as it is there: first those that an earlier agent has left, and then those that are announced. */
  async #dispatch(store: RequestStore, signal: AbortSignal): Promise<void> {
    for (let mustList = true; ;) {
      try {
        if (mustList) for (const id of await this.#parts.session.forSteps.use(listOpenRequests)) this.#announced.add(id)
        await this.#startDue(store, signal)
        mustList = false
      } catch {
        mustList = true
      }
      await this.#work.wait(mustList || this.#failures.size > 0 ? RETRY_MS : Infinity, signal)
    }
  }

  /** Starts the requests that are newly announced, and those that have failed and are due for another attempt. */
  async #startDue(store: RequestStore, signal: AbortSignal): Promise<void> {
    const nowMs = this.#parts.clock.nowMs()
    const due = [...this.#announced.union(this.#failures)].filter(
      (id) => !this.#running.has(id) && (this.#failures.get(id)?.retryAtMs ?? 0) <= nowMs,
    )
    this.#announced.clear()
    if (due.length === 0) return
    for (const request of await unlessAborted(store.read(due), signal)) void this.#attempt(store, request, signal)
    for (const id of due) if (!this.#running.has(id)) this.#failures.delete(id)
  }

  async #attempt(store: RequestStore, request: Request, signal: AbortSignal): Promise<void> {
    const [{ clock, log }, { id }] = [this.#parts, request]
    this.#running.add(id)
    try {
      await this.#coordinate(store, request, signal)
      this.#failures.delete(id)
    } catch (error) {
      const [why, nowMs, sinceMs] = [messageOf(error), clock.nowMs(), this.#failures.get(id)?.sinceMs]
      if (sinceMs === undefined && !signal.aborted)
        log.warn({ request: id, reason: why }, 'cannot finish a commit at the home yet')
      this.#failures.set(id, { why, sinceMs: sinceMs ?? nowMs, retryAtMs: nowMs + RETRY_MS })
      this.#work.interrupt()
    }
    for (const link of this.#homes.values()) link.release(id)
    this.#running.delete(id)
    this.#mayHaveRows = true
  }

  async #coordinate(store: RequestStore, request: Request, signal: AbortSignal): Promise<void> {
    const [{ session, peers }, { id }] = [this.#parts, request]
    // The application's transaction waits inside its COMMIT for the vote. An earlier agent may have died between storing the vote
    // and waking it.
    if (request.hasVote) await store.wake()
    await coordinate({
      vote: request.hasVote ? (request.prepared ?? request.refusal ?? undefined) : undefined,
      // The proxy stores a request with a `refusal` if a statement may follow the COMMIT at once, as in a pipeline, and would
      // miss the global rows. That refusal becomes the vote, and the home is not asked.
      prepare: async () => request.refusal ?? (await this.#holdAndPrepare(store, request, signal)),
      storeVote: (vote) => store.storeVote(id, vote),
      decision: ({ gid }) => store.awaitDecision(id, gid, signal),
      finish: async ({ home, gid }, decision) => {
        const listIfReplaced = async (): Promise<void> => {
          if (request.needsHold && decision === 'commit') await store.listIfReplaced(id, home, session.state.keyType)
        }
        if (this.#failures.has(id) || !peers.has(home)) await listIfReplaced()
        // A former home that has been removed will never answer.
        if (!peers.has(home)) return 'aborted'
        const outcome = await this.#linkTo(home, signal).finish(request, gid, decision)
        if (outcome === 'unsure') await listIfReplaced()
        return outcome
      },
      storeOutcome: (outcome) => store.storeOutcome(id, outcome, session.state.keyType),
    })
  }

  /**
   * The proxies confirm the hold on the request's tenants while the home prepares, so the commit seldom takes longer. But a busy or
   * silent home must not stop the readers for a transaction that may never commit, so the hold is then put off until its vote.
   */
  async #holdAndPrepare(store: RequestStore, request: Request, signal: AbortSignal): Promise<Prepared | MixedRefusal> {
    if (!request.needsHold) return this.#prepare(store, request, signal)
    const [{ clock }, { id, ageMs }] = [this.#parts, request]
    const begunMs = clock.nowMs()
    await store.hold(id, signal)
    const voted = this.#prepare(store, { ...request, ageMs: ageMs + clock.nowMs() - begunMs }, signal)
    const both = (): Promise<unknown> => Promise.all([voted, store.awaitProxies()])
    const isHeld = await withTimeLimit(
      clock,
      2 * store.tripMs + PREPARE_MS,
      (limit) => unlessAborted(both(), limit),
      signal,
    ).then(
      () => true,
      () => false,
    )
    if (isHeld) return voted
    // If this fails, the attempt must still not end while it prepares.
    await store.endHold(id).catch(() => {})
    const vote = await voted
    if ('gid' in vote) await store.hold(id, signal).then(store.awaitProxies)
    return vote
  }

  /** Tries to prepare for as long as the transaction waits, so that a move of the home does not fail it. */
  async #prepare(store: RequestStore, request: Request, signal: AbortSignal): Promise<Prepared | MixedRefusal> {
    const [{ peers, clock }, { id, ageMs }] = [this.#parts, request]
    // An earlier agent or attempt may have prepared the request without storing a vote. Another attempt would wait for its locks.
    let mayBePrepared = this.#failures.has(id) || ageMs >= clock.nowMs() - this.#startedMs
    let why = 'the agent was busy, or not running'
    let busySinceMs: number | undefined
    let busyPauseMs = FIRST_BUSY_PAUSE_MS
    for (const endMs = clock.nowMs() + VOTE_MS_MAX - VOTE_MARGIN_MS - ageMs; clock.nowMs() < endMs;) {
      const found = await this.#findHome(store, request, Math.min(endMs, clock.nowMs() + NEW_HOME_MS), signal)
      if (found === undefined) return HOME_IS_MOVING
      const [{ home, hasSynchronous }, sentMs] = [found, clock.nowMs()]
      try {
        const link = this.#linkTo(home, signal)
        // The answer is a refusal, or the name of the prepared transaction (`gid`).
        const answer = await link.prepare(request, mayBePrepared)
        // Waiting transactions learn the round trip time to the home, and do not poll for their vote before it has passed.
        store.tripMs = link.tripMs
        if (typeof answer === 'string') return { home, gid: answer }
        busySinceMs ??= sentMs
        // 40001 is a conflict over a lock. If any database's commits wait for a standby in another region (`hasSynchronous`),
        // that standby's apply worker may be waiting for this very transaction, and all those commits with it. So give up much
        // sooner.
        const patienceMs = hasSynchronous && answer.code === '40001' ? SYNCHRONOUS_LOCK_MS : BUSY_MS_MAX
        if (!isBusy(answer) || clock.nowMs() - busySinceMs >= patienceMs) return answer
        why = answer.message
        await clock.sleep(busyPauseMs, signal)
        busyPauseMs = Math.min(2 * busyPauseMs, RETRY_MS)
      } catch (error) {
        // 40001 is the home's own refusal to write just now. After any other error, such as a lost connection, the result is
        // unknown.
        mayBePrepared ||= codeOf(error) !== '40001'
        why = messageOf(error)
        // A pause of all writes waits for this transaction, and the home takes none before that pause ends. So give way.
        if (!mayBePrepared && (await store.readHome())?.isPausing === true) return HOME_IS_MOVING
        // A state that is a string is the error of the last poll: the home does not answer.
        if (typeof peers.get(home)?.state === 'string') break
        await clock.sleep(RETRY_MS, signal)
      }
    }
    const message = `meridian: the home has not accepted the global rows of this transaction: ${why}`
    return { code: '57P03', message, hint: 'Nothing has committed. See: meridian status' }
  }

  /**
   * Finds the node of the home. During a move, there is none for a moment. Returns undefined if that lasts until
   * `endMs`, or if this database has become the home, where the transaction has to begin again as an ordinary one.
   */
  async #findHome(
    store: RequestStore,
    { hasOnlyClaims }: Request,
    endMs: number,
    signal: AbortSignal,
  ): Promise<{ home: string; hasSynchronous: boolean } | undefined> {
    const { peers, clock } = this.#parts
    for (;;) {
      const found = await store.readHome()
      if (found === undefined || (found.home === null && found.isHere)) return undefined
      // `found.home` is the node from which this database replicates the global rows. It is null while these are copied anew,
      // and the peers' states then show the home.
      // A former home (`wasHere`) must not take that shortcut. After a failover it lists the global writes in its WAL as lost,
      // and a mixed transaction puts such writes there, although it undoes them before its commit. A request with nothing but
      // claims cannot cause such a false entry.
      const states = found.wasHere && !hasOnlyClaims ? [] : [...peers.values()].map(({ state }) => state)
      const home = found.home ?? findHome(states)
      if (home !== undefined) return { home, hasSynchronous: found.hasSynchronous }
      if (clock.nowMs() >= endMs) return undefined
      await clock.sleep(NEW_HOME_EVERY_MS, signal)
    }
  }

  #linkTo(home: string, signal: AbortSignal): HomeLink {
    const { self, peers, clock } = this.#parts
    const peer = peers.get(home)
    if (peer === undefined || typeof peer.state === 'string') throw new Error(`the database of ${home} does not answer`)
    return getOrInsert(this.#homes, home, () => new HomeLink(self, peer, clock, signal))
  }

  /**
   * Deletes finished requests with their decision rows, and their receipts: the rows at the home that prove a commit there.
   * Those whose home does not answer stay for the next round.
   */
  async #cleanUp(signal: AbortSignal): Promise<void> {
    const [{ clock, peers }, local] = [this.#parts, this.#parts.session.forSteps]
    const finished = `select home, array_agg(id::text) filter (where at_ms < meridian.now_ms() - ${KEPT_MS}) as ids
      from meridian.mixed_request where outcome is not null group by home`
    const remove = async (home: string | null, ids: readonly string[]): Promise<void> => {
      const from = (table: string): string => `delete from meridian.${table} where id = any($1::uuid[])`
      if (home !== null && peers.has(home))
        await this.#linkTo(home, signal).use((db) => db.query(from('mixed_receipt'), [ids]))
      await local.use(async (db) => {
        // The sequence records up to which time requests are deleted. After a failover, a new home learns from it whether the
        // remaining requests have all claims that it may lack, or whether it must read this database's tables.
        if (home !== null) await db.query(`select setval('meridian.mixed_forgotten', meridian.now_ms() - ${KEPT_MS})`)
        // A due reference is left if the global rows were lost, or have come with a new copy.
        const due = 'delete from meridian.due_reference where request = any($1::uuid[])'
        await db.query(`with gone as (${from('mixed_decision')}), due as (${due}) ${from('mixed_request')}`, [ids])
      })
    }
    for (;;) {
      await clock.sleep(KEPT_MS, signal)
      if (!this.#mayHaveRows) continue
      this.#mayHaveRows = false
      const groups = await local
        .use((db) => rows<{ home: string | null; ids: string[] | null }>(db, finished))
        .catch(() => undefined)
      if (groups?.length !== 0) this.#mayHaveRows = true
      await Promise.allSettled((groups ?? []).flatMap(({ home, ids }) => (ids === null ? [] : [remove(home, ids)])))
    }
  }
}
