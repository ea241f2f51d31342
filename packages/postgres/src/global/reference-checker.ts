import type { Clock, Logger } from '@meridian/loop'
import { EMPTY_KEY, getOrInsert, messageOf } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import pg from 'pg'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { Connections, connectUntil } from '../db/connections.ts'
import { holds, union } from '../db/key-sets.ts'
import type { Watch } from '../pulse/watch.ts'
import { START_CHECKER } from '../stored/global/reference-check-sql.ts'
import type { DeleterState } from '../stored/global/reference-check-sql.ts'
import { WITHOUT_VALUES } from '../stored/global/stuck-cascades.ts'
import { HOME_NODE } from '../stored/mixed/protocol.ts'
import type { Peer } from '../stored/peers.ts'
import { isLockFailure } from '../stored/table-locks.ts'
import type { Session } from '../streams/session.ts'
import {
  ARRIVAL_MS_MAX,
  beginAfter,
  beginCheck,
  commitOnArrival,
  hasArrived,
  NOT_READY,
  ownedRanges,
} from './owner-calls.ts'
import type { DeletedKeys, HomePosition } from './owner-calls.ts'

// Keeps the delete of a global row from leaving an orphan in another region.
//
// Example: the home deletes a user, while eu-west has a ticket by that user, or is just inserting one. The foreign key has no
// ON DELETE action, so one of the two must fail, as in one PostgreSQL.
//
// 1. At its commit, the deleting transaction sends the deleted keys to its agent, and waits (`stored/global/mailbox-sql.ts`).
// 2. In each other database that owns tenants, the agent begins a transaction, and deletes the rows from that copy. This
//    waits for running inserts of referring rows, and makes later ones wait. Then it tries the actions of the foreign keys.
// 3. If the ranges of the databases that accept cover all tenants, the deleting transaction may commit.
// 4. Each of the agent's transactions commits when the home's delete arrives there, so the waiting inserts fail. If the
//    deleting transaction rolls back, so do they.
//
// Nothing is stored. If the agent or a link fails in step 4, the locks end early, and the sweeper reports any new orphan.

/** Each running check uses one connection to every other database. Further checks wait for their turn. */
const RUNNING_MAX = 8
/** A check is repeated for this long while some tenant has no owner that answers, as during a move. */
const ATTEMPTS_MS = 3_000
const RETRY_MS = 200
/** The agent waits this long for the next packet, before it leaves the mailbox to its next heartbeat. */
const NEXT_PACKET_MS = 50
/** A question whose next packet has not come in this time was given up by its transaction. */
const ABANDONED_MS = 60_000
const STATEMENT_MS_MAX = 2 * ARRIVAL_MS_MAX
const ALL_TENANTS: KeyRange = { start: EMPTY_KEY, end: EMPTY_KEY }

/** The error with which the deleting transaction fails. */
interface Refusal {
  readonly code: string
  readonly message: string
  readonly hint: string
  readonly schema?: string | undefined
  readonly table?: string | undefined
  readonly constraint?: string | undefined
}

/** Why a check has no result yet. */
interface Undecided {
  readonly reason: string
}

interface Question {
  readonly ticket: number
  readonly keys: DeletedKeys
}

export interface CheckerOptions {
  readonly session: Pick<Session, 'forSteps' | 'state'>
  /** The address of this agent's own database. */
  readonly address: Peer['address']
  readonly peers: ReadonlyMap<string, Peer>
  readonly clock: Clock
  readonly log: Logger
}

/** Answers the transactions of this database that ask whether other regions allow their deletes of global rows. */
export class ReferenceChecker {
  readonly #options: CheckerOptions
  /** The packets so far of each incomplete question, by its ticket. */
  readonly #incomplete = new Map<number, { readonly parts: Buffer[]; atMs: number }>()
  readonly #queue: Question[] = []
  /** The pipelined connections, by peer. The key undefined stands for this database. */
  readonly #pools = new Map<Peer | undefined, Connections>()
  #runningCount = 0
  #hasStarted = false

  constructor(options: CheckerOptions) {
    this.#options = options
  }

  readonly watch: Watch = {
    name: 'the deletes of global rows',
    inputs: ['questions'],
    pauseMs: () => 0,
    poll: (signal) =>
      this.#options.session.forSteps.use(async (db) => {
        if (!this.#hasStarted) await db.query(START_CHECKER)
        this.#hasStarted = true
        await this.#receive(db, signal)
        return 'settled' as const
      }),
  }

  async #receive(db: Database, signal: AbortSignal): Promise<void> {
    const next = 'select ticket, is_last as "isLast", data from meridian.take_packet(null, $1) where ticket is not null'
    for (let waitMs = 0; ; waitMs = NEXT_PACKET_MS) {
      const [packet] = await rows<{ ticket: number; isLast: boolean; data: Buffer }>(db, next, [waitMs])
      const nowMs = this.#options.clock.nowMs()
      for (const [ticket, { atMs }] of this.#incomplete)
        if (nowMs - atMs > ABANDONED_MS) this.#incomplete.delete(ticket)
      if (packet === undefined) return
      const question = getOrInsert(this.#incomplete, packet.ticket, () => ({ parts: [], atMs: nowMs }))
      question.parts.push(packet.data)
      question.atMs = nowMs
      if (!packet.isLast) continue
      this.#incomplete.delete(packet.ticket)
      this.#queue.push({ ticket: packet.ticket, keys: Buffer.concat(question.parts).toString() })
      if (this.#runningCount < RUNNING_MAX) void this.#work(signal)
    }
  }

  async #work(signal: AbortSignal): Promise<void> {
    this.#runningCount += 1
    for (let question; (question = this.#queue.shift()) !== undefined;) {
      await this.#answer(question, signal).catch((error: unknown) => {
        if (!signal.aborted)
          this.#options.log.warn({ reason: messageOf(error) }, 'cannot check a delete of global rows')
      })
    }
    this.#runningCount -= 1
  }

  async #answer(question: Question, signal: AbortSignal): Promise<void> {
    const { clock } = this.#options
    for (const endMs = clock.nowMs() + ATTEMPTS_MS; ; await clock.sleep(RETRY_MS, signal)) {
      const result = await this.#attempt(question, signal)
      if (result === undefined) return
      if ('code' in result) return await this.#send(question, result)
      if (clock.nowMs() < endMs) continue
      const message = `meridian: cannot check whether other regions refer to the deleted global rows: ${result.reason}`
      return await this.#send(question, { code: '57P03', message, hint: 'Nothing has committed. See: meridian status' })
    }
  }

  /** Asks all databases once. If they accept, it answers the transaction, and returns undefined when their locks have ended. */
  async #attempt(question: Question, signal: AbortSignal): Promise<Refusal | Undecided | undefined> {
    const { session, peers, log } = this.#options
    const home = await this.#homePosition(signal)
    if ('reason' in home) return home
    const isAtHome = !peers.has(home.node)
    const verdict = Promise.withResolvers<Refusal | Undecided | undefined>()
    const accepted = await session.forSteps.use(ownedRanges)
    let reason = 'a range of tenants has no owner'
    const accept = (ranges: readonly KeyRange[]): void => {
      accepted.push(...ranges)
      if (holds(union(accepted), ALL_TENANTS)) verdict.resolve(undefined)
    }
    const hold = async (db: Database): Promise<void> => {
      const isCommitted = (await verdict.promise) === undefined && (await this.#commits(db, question, isAtHome))
      await (isCommitted ? commitOnArrival(db) : db.query('rollback'))
    }
    const warn = (error: unknown): void => {
      if (!signal.aborted) log.warn({ reason: messageOf(error) }, 'the lock on a deleted global row has ended early')
    }
    const holders: Promise<void>[] = []
    const checks = [...peers].map(([node, peer]) => {
      const checked = Promise.withResolvers<void>()
      let isHolding = false
      const check = async (db: Database): Promise<void> => {
        const ranges = await beginCheck(db, session.state.keyType, question.keys, home)
        // A mixed transaction is about to delete the rows at the home itself, which then checks its references again.
        isHolding = ranges.length > 0 && node !== home.node
        if (!isHolding) await db.query('rollback')
        accept(ranges)
        checked.resolve()
        if (isHolding) await hold(db)
      }
      const fail = (error: unknown): void => {
        const refusal = isHolding ? undefined : refusalOf(error, node)
        if (isHolding) warn(error)
        else if (refusal !== undefined) verdict.resolve(refusal)
        else reason = `${node}: ${messageOf(error)}`
        checked.resolve()
      }
      holders.push(this.#at(peer, check, signal).catch(fail))
      return checked.promise
    })
    accept([])
    void Promise.all(checks).then(() => verdict.resolve({ reason }))
    const result = await verdict.promise
    if (result !== undefined) return result
    if (!isAtHome) {
      const holdHere = (db: Database): Promise<void> =>
        beginAfter(db, question.keys, question.ticket).then(() => hold(db))
      holders.push(this.#at(undefined, holdHere, signal).catch(warn))
    }
    await this.#send(question, {})
    await Promise.all(holders)
    await session.forSteps.use((db) =>
      db.query('delete from meridian.checked_delete where ticket = $1', [question.ticket]),
    )
    return undefined
  }

  /** Returns a position that the other databases must reach, so that no earlier change of the rows is still on its way. */
  async #homePosition(signal: AbortSignal): Promise<HomePosition | Undecided> {
    const { session, peers } = this.#options
    const ask = async (db: Database): Promise<HomePosition | undefined> =>
      (await rows<HomePosition>(db, 'select node, lsn::text from meridian.ask_receipt() where meridian.owns(null)'))[0]
    try {
      const peer = peers.get((await session.forSteps.use((db) => value<string>(db, `select ${HOME_NODE}`))) ?? '')
      return (
        (await (peer ? this.#at(peer, ask, signal) : session.forSteps.use(ask))) ?? { reason: 'the home is moving' }
      )
    } catch (error) {
      return { reason: `the home: ${messageOf(error)}` }
    }
  }

  /**
   * Waits for the end of the deleting transaction, and returns whether its delete has committed.
   *
   * In synchronous mode, its commit ends only after the apply worker that waits for `holder` has gone on. While a transaction
   * at the home is still running, it locks the rows there, so a change that has arrived for them can only be its own commit.
   */
  async #commits(holder: Database, { ticket }: Question, isAtHome: boolean): Promise<boolean> {
    for (let isHere = false; ; isHere = await hasArrived(holder)) {
      const state = await this.#options.session.forSteps.use((db) =>
        value<DeleterState>(db, 'select meridian.await_deleter($1)', [ticket]),
      )
      if (state !== 'running') return state === 'committed'
      if (isHere && isAtHome) return true
    }
  }

  async #send({ ticket }: Question, answer: Partial<Refusal>): Promise<void> {
    const sql = 'select meridian.send_packets($1, true, $2)'
    await this.#options.session.forSteps.use((db) => db.query(sql, [ticket, JSON.stringify(answer)]))
  }

  /** Runs `work` in the database of a peer, or in this one. */
  async #at<T>(peer: Peer | undefined, work: (db: Database) => Promise<T>, signal: AbortSignal): Promise<T> {
    if (typeof peer?.state === 'string') throw new Error('its database does not answer')
    const options = {
      applicationName: 'meridian peer',
      statementTimeoutMs: STATEMENT_MS_MAX,
      pipeline: true,
      // If this region falls silent, its open transaction must not keep its locks.
      settings: { idle_in_transaction_session_timeout: String(STATEMENT_MS_MAX) },
    }
    const open = (): Promise<pg.Client> => connectUntil(peer?.address ?? this.#options.address, options, signal)
    return await getOrInsert(this.#pools, peer, () => new Connections(open)).use(work, peer?.silence)
  }
}

/** Turns the error of a check into the error for the application. Undefined means that another attempt may succeed. */
function refusalOf(error: unknown, node: string): Refusal | undefined {
  if (!(error instanceof pg.DatabaseError)) return undefined
  const { code = '', message, schema, table, constraint } = error
  if (isLockFailure(error))
    return {
      code: '40001',
      message: `meridian: a transaction in ${node} holds a lock on a deleted global row, or on a row that refers to it`,
      hint: 'Run the transaction again.',
    }
  if (/^meridian: NOT_(?:HOME|LEADER)$/.test(message) || code === '0A000')
    return {
      code: '0A000',
      message: `meridian: the cascade of this delete in ${node} writes global rows, or a tenant of another region`,
      hint: 'Move the tenant to the home, or change the trigger or foreign key that writes them.',
    }
  if (code === NOT_READY || /^(?:08|40|53|57|25)/.test(code)) return undefined
  // The message of an application's trigger may have a tenant's data, which must not reach the log of another region.
  const shown = WITHOUT_VALUES.test(code) ? message : 'meridian: the cascade of this delete fails in another region'
  return { code, message: shown, hint: `The database ${node} has refused the delete.`, schema, table, constraint }
}
