import { InterruptibleSleep } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { codeOf, counted, getOrInsert, messageOf } from '@meridian/topology'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { Connections } from '../db/connections.ts'
import { HOME_NODE, MIXED, VOTE_MS_MAX } from '../stored/mixed/protocol.ts'
import type { MixedRefusal } from '../stored/mixed/protocol.ts'
import type { Peer } from '../stored/peers.ts'
import { findHome } from '../streams/home/home-copy.ts'
import type { Session } from '../streams/session.ts'
import { connectForCommits, finishAt, isOldHome, prepareAt } from './home-calls.ts'
import { rotateKey } from './key-rotation.ts'
import { findPrepared, newGid } from './prepared.ts'
import { awaitDecision, readForOldHome, readRequest, storeOutcome, storeVote } from './requests.ts'
import type { Request } from './requests.ts'
import { coordinate } from './two-phase.ts'
import type { Prepared } from './two-phase.ts'

/** Each running commit uses one connection to this database or to the home. Further requests wait for their turn. */
const RUNNING_MAX = 8
const RETRY_MS = 200
/** The attempts to prepare end this long before the transaction would stop waiting, so that it gets the reason. */
const VOTE_MARGIN_MS = 1_000
/** A request is kept this long after its outcome, for the proxy to read it, and for a new home to fetch its claims. */
const KEPT_MS = 30_000
const REPORT_AFTER_MS = 5_000
/** How long a commit waits for this database to follow a new home. A move of its tenant waits only a little longer for it. */
const NEW_HOME_MS = 1_500
const NEW_HOME_EVERY_MS = 20
const HOME_IS_MOVING: MixedRefusal = {
  code: '40001',
  message: 'meridian: the home is moving',
  hint: 'Run the transaction again.',
  schema: MIXED.homeIsMoving,
}

export interface MixedParts {
  /** The node of this agent. */
  readonly self: string
  readonly session: Session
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
 * Commits the global rows of this database's mixed transactions at the home (see `stored/mixed/protocol.ts`). All its state is
 * in the database, so the next agent goes on where this one has stopped. It runs no query while there are no requests.
 */
export class Coordinator {
  readonly #parts: MixedParts
  readonly #local: Connections
  readonly #homes = new Map<string, Connections>()
  readonly #running = new Set<string>()
  readonly #failures = new Map<string, Failure>()
  readonly #work: InterruptibleSleep
  readonly #startedMs: number
  #mayHaveRows = true

  constructor(parts: MixedParts) {
    this.#parts = parts
    this.#startedMs = parts.clock.nowMs()
    this.#local = parts.session.forSteps
    this.#work = new InterruptibleSleep(parts.clock)
    parts.session.onMixedRequest(() => this.#work.interrupt())
  }

  get notes(): string[] {
    const nowMs = this.#parts.clock.nowMs()
    const lasting = [...this.#failures.values()].filter(({ sinceMs }) => nowMs - sinceMs > REPORT_AFTER_MS)
    const what = `the home has not confirmed the global rows of ${counted(lasting.length, 'transaction')} of this database`
    return lasting.slice(0, 1).map(({ why }) => `${what}: ${why}. They commit, or are listed as lost, when it answers`)
  }

  async run(signal: AbortSignal): Promise<void> {
    await Promise.all([rotateKey(this.#parts, signal), this.#dispatch(signal), this.#cleanUp(signal)])
  }

  async #dispatch(signal: AbortSignal): Promise<void> {
    const open = 'select array_agg(id::text order by at_ms) from meridian.mixed_request where outcome is null'
    for (;;) {
      const ids = await this.#local.use(async (db) => (await value<string[]>(db, open)) ?? []).catch(() => undefined)
      for (const id of this.#failures.keys()) if (ids?.includes(id) === false) this.#failures.delete(id)
      const nowMs = this.#parts.clock.nowMs()
      const due = (ids ?? []).filter(
        (id) => !this.#running.has(id) && (this.#failures.get(id)?.retryAtMs ?? 0) <= nowMs,
      )
      for (const id of due.slice(0, RUNNING_MAX - this.#running.size)) void this.#attempt(id, signal)
      await this.#work.wait(ids === undefined || this.#failures.size > 0 ? RETRY_MS : Infinity, signal)
    }
  }

  async #attempt(id: string, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#parts
    this.#running.add(id)
    try {
      await this.#coordinate(id, signal)
    } catch (error) {
      const [why, nowMs, sinceMs] = [messageOf(error), clock.nowMs(), this.#failures.get(id)?.sinceMs]
      if (sinceMs === undefined && !signal.aborted)
        log.warn({ request: id, reason: why }, 'cannot finish a commit at the home yet')
      this.#failures.set(id, { why, sinceMs: sinceMs ?? nowMs, retryAtMs: nowMs + RETRY_MS })
    }
    this.#running.delete(id)
    this.#mayHaveRows = true
    this.#work.interrupt()
  }

  async #coordinate(id: string, signal: AbortSignal): Promise<void> {
    const [{ self, session, peers }, local] = [this.#parts, this.#local]
    const request = await local.use((db) => readRequest(db, id))
    if (request === undefined) return
    // An earlier agent may have died between storing the vote and waking the transaction.
    if (request.hasVote) await local.use((db) => db.query(`select nextval('meridian.mixed_votes')`))
    await coordinate({
      vote: request.hasVote ? (request.prepared ?? request.refusal ?? undefined) : undefined,
      prepare: async () => request.refusal ?? (await this.#prepare(id, request, signal)),
      storeVote: (vote) => local.use((db) => storeVote(db, id, vote)),
      decision: ({ gid }) => local.use((db) => awaitDecision(db, id, gid)),
      // A former home that has been removed will never answer.
      finish: async ({ home, gid }, decision) =>
        peers.has(home)
          ? await this.#at(
              home,
              (db) => finishAt(db, { gid, request: id, origin: self }, decision, request.hasOnlyClaims),
              signal,
            )
          : 'aborted',
      storeOutcome: (outcome) => local.use((db) => storeOutcome(db, session.state.keyType, id, outcome)),
    })
  }

  /** Tries to prepare for as long as the transaction waits, so that a move of the home does not fail it. */
  async #prepare(id: string, request: Request, signal: AbortSignal): Promise<Prepared | MixedRefusal> {
    const [{ self, peers, clock }, { ageMs, tenant }] = [this.#parts, request]
    // An earlier agent or attempt may have prepared the request without storing a vote. Another attempt would wait for its locks.
    let mayBePrepared = this.#failures.has(id) || ageMs >= clock.nowMs() - this.#startedMs
    const prepare = async (db: Database, home: string): Promise<Prepared | MixedRefusal> => {
      const earlier = mayBePrepared ? await findPrepared(db, self, id) : undefined
      if (earlier !== undefined) return { home, gid: earlier }
      const gid = newGid({ origin: self, request: id, tenant })
      const document = (await isOldHome(db))
        ? await this.#local.use((own) => readForOldHome(own, request.document))
        : request.document
      return (await prepareAt(db, gid, id, { ...request, document })) ?? { home, gid }
    }
    let why = 'the agent was busy, or not running'
    for (const endMs = clock.nowMs() + VOTE_MS_MAX - VOTE_MARGIN_MS - ageMs; clock.nowMs() < endMs;) {
      const home = await this.#findHome(request, Math.min(endMs, clock.nowMs() + NEW_HOME_MS), signal)
      if (home === undefined) return HOME_IS_MOVING
      try {
        return await this.#at(home, (db) => prepare(db, home), signal)
      } catch (error) {
        mayBePrepared ||= codeOf(error) !== '40001'
        why = messageOf(error)
        if (typeof peers.get(home)?.state === 'string') break
      }
      await clock.sleep(RETRY_MS, signal)
    }
    const message = `meridian: the home has not accepted the global rows of this transaction: ${why}`
    return { code: '57P03', message, hint: 'Nothing has committed. See: meridian status' }
  }

  /**
   * Returns the node of the home. During a move, there is none for a moment. Returns undefined if that lasts until
   * `endMs`, or if this database has become the home, where the transaction has to begin again as an ordinary one.
   */
  async #findHome({ hasOnlyClaims }: Request, endMs: number, signal: AbortSignal): Promise<string | undefined> {
    const { peers, clock } = this.#parts
    const sql = `select ${HOME_NODE} as home, meridian.claims_for(null) as "isHere",
      exists (select from meridian.copy where start_key = '' and document ->> 'state' in ('leading', 'retired')) as "wasHere"`
    for (;;) {
      const [found] = await this.#local.use((db) =>
        rows<{ home: string | null; isHere: boolean; wasHere: boolean }>(db, sql),
      )
      if (found === undefined || (found.home === null && found.isHere)) return undefined
      // This database follows no home while it copies the global rows again. A former home would list withdrawn rows as lost.
      const states = found.wasHere && !hasOnlyClaims ? [] : [...peers.values()].map(({ state }) => state)
      const home = found.home ?? findHome(states)
      if (home !== undefined || clock.nowMs() >= endMs) return home
      await clock.sleep(NEW_HOME_EVERY_MS, signal)
    }
  }

  async #at<T>(home: string, work: (db: Database) => Promise<T>, signal: AbortSignal): Promise<T> {
    const peer = this.#parts.peers.get(home)
    if (peer === undefined || typeof peer.state === 'string') throw new Error(`the database of ${home} does not answer`)
    const pool = getOrInsert(this.#homes, home, () => new Connections(() => connectForCommits(peer.address, signal)))
    return await pool.use(work, peer.silence)
  }

  /** Deletes finished requests with their decisions and receipts. Those whose home does not answer stay for the next round. */
  async #cleanUp(signal: AbortSignal): Promise<void> {
    const { clock, peers } = this.#parts
    const finished = `select home, array_agg(id::text) filter (where at_ms < meridian.now_ms() - ${KEPT_MS}) as ids
      from meridian.mixed_request where outcome is not null group by home`
    const remove = async (home: string | null, ids: readonly string[]): Promise<void> => {
      const from = (table: string): string => `delete from meridian.${table} where id = any($1::uuid[])`
      if (home !== null && peers.has(home)) await this.#at(home, (db) => db.query(from('mixed_receipt'), [ids]), signal)
      await this.#local.use(async (db) => {
        if (home !== null) await db.query(`select setval('meridian.mixed_forgotten', meridian.now_ms() - ${KEPT_MS})`)
        await db.query(`with gone as (${from('mixed_decision')}) ${from('mixed_request')}`, [ids])
      })
    }
    for (;;) {
      await clock.sleep(KEPT_MS, signal)
      if (!this.#mayHaveRows) continue
      this.#mayHaveRows = false
      const groups = await this.#local
        .use((db) => rows<{ home: string | null; ids: string[] | null }>(db, finished))
        .catch(() => undefined)
      if (groups?.length !== 0) this.#mayHaveRows = true
      await Promise.allSettled((groups ?? []).flatMap(({ home, ids }) => (ids === null ? [] : [remove(home, ids)])))
    }
  }
}
