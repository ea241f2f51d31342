import type { Clock, Logger } from '@meridian/loop'
import { EMPTY_KEY, getOrInsert, messageOf } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import pg from 'pg'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { holds, union } from '../db/key-sets.ts'
import { refusal as namedRefusal } from '../routing/reasons.ts'
import type { DeleterState } from '../stored/global/reference-check-sql.ts'
import { WITHOUT_VALUES } from '../stored/global/stuck-cascades.ts'
import { HOME_NODE } from '../stored/mixed/protocol.ts'
import type { Peer } from '../stored/peers.ts'
import { isLockFailure } from '../stored/table-locks.ts'
import type { Session } from '../streams/session.ts'
import { checkDelete, deleteAfter, NOT_READY, ownedRanges } from './owner-calls.ts'
import type { DeletedKeys, HomePosition } from './owner-calls.ts'
import { RowHolder } from './row-holder.ts'

// Checks one transaction's deletes of global rows against the foreign keys in other regions. Global rows belong to no tenant, and
// only one database, the home, writes them. Example: the home deletes a user, while eu-west has an order by that user. The delete
// must then fail. `ReferenceChecker`, in the agent that manages the database, creates a `TransactionCheck` for each such
// transaction.
//
// The transaction sends the deleted keys to the agent (a question, whose id is a ticket), and waits. The agent tries the same
// delete in each other database (peer), in an open transaction called a holder. The holder's locks keep new references out until
// the real delete arrives by replication, or is rolled back.
//
// A mixed transaction writes both a tenant and global rows. It can run at the tenant's owner, away from the home. Its changes of
// global rows are then committed at the home, and come back by replication.

/** A check is repeated for this long while some tenant has no owner that answers, as during a move. */
const ATTEMPTS_MS = 3_000
const RETRY_MS = 200
/** How long one query waits for the end of the deleting transaction. */
const AWAIT_DELETER_MS = 100
const ALL_TENANTS: KeyRange = { start: EMPTY_KEY, end: EMPTY_KEY }

/** The error with which the deleting transaction fails. */
export interface Refusal {
  readonly code: string
  readonly message: string
  readonly hint: string | undefined
  /** The stable name of a refusal with SQLSTATE 0A000. */
  readonly reason?: string
  readonly schema?: string | undefined
  readonly table?: string | undefined
  readonly constraint?: string | undefined
}

/** Why a check has no result yet. */
interface Undecided {
  readonly reason: string
}

export interface Question {
  readonly ticket: number
  readonly keys: DeletedKeys
}

export interface CheckOptions {
  readonly session: Pick<Session, 'forSteps' | 'state'>
  readonly peers: ReadonlyMap<string, Peer>
  readonly clock: Clock
  readonly log: Logger
  readonly signal: AbortSignal
  /** Runs `work` on a pipelined connection to the database of a peer, or to this one. */
  readonly at: <T>(peer: Peer | undefined, work: (db: Database) => Promise<T>) => Promise<T>
  /** Answers a question. Without a refusal, the transaction goes on. */
  readonly send: (question: Question, refusal?: Refusal) => Promise<void>
}

/** Answers all questions of one transaction, and keeps its deleted rows locked in the other databases until it ends. */
export class TransactionCheck {
  /** Whether all questions are answered, so that the check only waits for the transaction to end. */
  isIdle = false
  readonly #options: CheckOptions
  /** By peer. The key undefined stands for this database. */
  readonly #holders = new Map<Peer | undefined, RowHolder>()
  /** The tickets of the accepted questions, oldest first. A rollback to a savepoint ends the latest ones. */
  readonly #accepted: number[] = []
  // Whether this database is the home. It is not for a mixed transaction that runs at another owner.
  #isAtHome = false

  constructor(options: CheckOptions) {
    this.#options = options
  }

  /**
   * Returns when no question is left, and all locks have ended.
   * @param questions the transaction's queue, to which the caller may add meanwhile
   */
  async run(questions: Question[]): Promise<void> {
    let isCommitted = false
    try {
      isCommitted = await this.#follow(questions)
    } finally {
      this.isIdle = false
      await Promise.all([...this.#holders.values()].map((holder) => holder.end(isCommitted)))
    }
    if (!isCommitted) return
    // The deleting transaction has inserted its tickets there, so that the rows prove its commit. They are no longer needed.
    const forget = 'delete from meridian.checked_delete where ticket = any($1)'
    await this.#options.session.forSteps.use((db) => db.query(forget, [this.#accepted]))
  }

  /**
   * Answers the transaction's questions until it ends, and returns whether it has committed an accepted delete. Each round checks
   * what has become of the latest accepted delete, releases its locks if it was rolled back, and answers the next question.
   *
   * With a synchronous standby, waiting for the end of the commit would deadlock: the commit waits for the standby's apply
   * worker, which waits for a holder's locks. So the arrival of a change at a holder (`hasArrived`) also counts as the commit.
   * That is safe at the home, where the running transaction locks the rows, so that no other transaction can have changed them.
   */
  async #follow(questions: Question[]): Promise<boolean> {
    for (let hasArrived = false; ;) {
      // The question is taken first, so that the state below shows every rollback that came before it.
      const [question, latest] = [questions[0], this.#accepted.at(-1)]
      if (latest === undefined && question === undefined) return false
      if (latest !== undefined) {
        const state = await this.#stateOf(latest, question !== undefined || hasArrived ? 0 : AWAIT_DELETER_MS)
        if (state === 'committed' || (state === 'running' && hasArrived)) return true
        if (state === 'aborted') {
          this.#undo(latest)
          this.#accepted.pop()
          hasArrived = false
          continue
        }
      }
      if (question !== undefined) {
        this.isIdle = false
        questions.shift()
        await this.#options.send(question, await this.#decide(question))
      } else if (questions.length === 0) {
        this.isIdle = true
        // These queries also keep the holders' transactions from timing out.
        const arrivals = await Promise.all([...this.#holders.values()].map((holder) => holder.hasArrived()))
        hasArrived = this.#isAtHome && arrivals.includes(true)
      }
    }
  }

  /** Waits up to `waitMs` for the end of the (sub)transaction that has asked, and returns `running`, `committed` or `aborted`. */
  #stateOf(ticket: number, waitMs: number): Promise<DeleterState | undefined> {
    const sql = 'select meridian.await_deleter($1, $2)'
    return this.#options.session.forSteps.use((db) => value<DeleterState>(db, sql, [ticket, waitMs]))
  }

  #undo(ticket: number): void {
    for (const holder of this.#holders.values()) holder.undo(ticket)
  }

  /** Repeats the check until it has a result, and returns the refusal, or undefined if the delete is accepted. */
  async #decide(question: Question): Promise<Refusal | undefined> {
    const { clock, signal } = this.#options
    for (const endMs = clock.nowMs() + ATTEMPTS_MS; ; await clock.sleep(RETRY_MS, signal)) {
      const result = await this.#attempt(question)
      if (result === undefined) {
        this.#accept(question)
        return undefined
      }
      this.#undo(question.ticket)
      if ('code' in result) return result
      if (clock.nowMs() < endMs) continue
      const message = `meridian: cannot check whether other regions refer to the deleted global rows: ${result.reason}`
      return { code: '57P03', message, hint: 'Nothing has committed. See: meridian status' }
    }
  }

  #accept({ ticket, keys }: Question): void {
    this.#accepted.push(ticket)
    if (this.#isAtHome) return
    // The commit of a mixed transaction puts the deleted rows back here, until the home's delete arrives. So this database needs
    // a holder too, which deletes them as soon as the transaction has committed.
    const holdHere = (db: Database): Promise<boolean> => deleteAfter(db, keys, ticket)
    this.#holderAt(undefined).add(ticket, holdHere).catch(this.#warn)
  }

  /** Asks all databases once, and returns undefined as soon as those that accept own all tenants. */
  async #attempt({ ticket, keys }: Question): Promise<Refusal | Undecided | undefined> {
    const { session, peers } = this.#options
    const home = await this.#homePosition()
    if ('reason' in home) return home
    this.#isAtHome = !peers.has(home.node)
    const verdict = Promise.withResolvers<Refusal | Undecided | undefined>()
    const covered = await session.forSteps.use(ownedRanges)
    let reason = 'a range of tenants has no owner'
    const cover = (ranges: readonly KeyRange[]): void => {
      covered.push(...ranges)
      if (holds(union(covered), ALL_TENANTS)) verdict.resolve(undefined)
    }
    const checks = [...peers].map(async ([node, peer]) => {
      let ranges: readonly KeyRange[] = []
      try {
        await this.#holderAt(peer).add(ticket, async (db) => {
          // This throws if that database refuses the delete, and otherwise returns the ranges of tenants that it owns.
          ranges = await checkDelete(db, session.state.keyType, keys, home)
          // True keeps the locks. They are not kept at the home: a mixed transaction is about to delete the rows there itself,
          // and that delete checks the references again.
          return ranges.length > 0 && node !== home.node
        })
        cover(ranges)
      } catch (error) {
        const refusal = refusalOf(error, node)
        if (refusal !== undefined) verdict.resolve(refusal)
        else reason = `${node}: ${messageOf(error)}`
      }
    })
    // This database alone may own all tenants. Otherwise, if all peers have answered without a verdict, the result is undecided.
    cover([])
    void Promise.all(checks).then(() => verdict.resolve({ reason }))
    return await verdict.promise
  }

  /**
   * Returns the home's present LSN. The other databases must reach it before they check, so that no earlier change of the rows is
   * still on its way. `ask_receipt` sends that LSN to all subscribers, and each records it once it has applied everything before.
   * `owns(null)` is true only at the home.
   */
  async #homePosition(): Promise<HomePosition | Undecided> {
    const { session, peers, at } = this.#options
    const ask = async (db: Database): Promise<HomePosition | undefined> =>
      (await rows<HomePosition>(db, 'select node, lsn::text from meridian.ask_receipt() where meridian.owns(null)'))[0]
    try {
      // `HOME_NODE` is the node from which this database replicates the global rows. Without such a peer, it may be the home
      // itself.
      const peer = peers.get((await session.forSteps.use((db) => value<string>(db, `select ${HOME_NODE}`))) ?? '')
      return (await (peer ? at(peer, ask) : session.forSteps.use(ask))) ?? { reason: 'the home is moving' }
    } catch (error) {
      return { reason: `the home: ${messageOf(error)}` }
    }
  }

  #holderAt(peer: Peer | undefined): RowHolder {
    return getOrInsert(this.#holders, peer, () => new RowHolder((work) => this.#options.at(peer, work), this.#warn))
  }

  readonly #warn = (error: unknown): void => {
    const { log, signal } = this.#options
    if (!signal.aborted) log.warn({ reason: messageOf(error) }, 'the lock on a deleted global row has ended early')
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
  // Meridian's triggers raise these errors if the cascade writes rows that the database does not own.
  if (/^meridian: NOT_(?:HOME|LEADER)$/.test(message) || code === '0A000') {
    const action = `in ${node} writes global rows, or a tenant of another region`
    const { name: reason, ...fields } = namedRefusal('cascade-leaves-region', { action })
    return { ...fields, reason }
  }
  // `NOT_READY` is Meridian's code for a check that may succeed if it is repeated. These SQLSTATE classes are transient too:
  // connection, rollback, resources, operator intervention and transaction state.
  if (code === NOT_READY || /^(?:08|40|53|57|25)/.test(code)) return undefined
  // The message of an application's trigger may have a tenant's data, which must not reach the log of another region.
  // `WITHOUT_VALUES` matches the SQLSTATE classes whose messages have only names, such as constraint violations.
  const shown = WITHOUT_VALUES.test(code) ? message : 'meridian: the cascade of this delete fails in another region'
  return { code, message: shown, hint: `The database ${node} has refused the delete.`, schema, table, constraint }
}
