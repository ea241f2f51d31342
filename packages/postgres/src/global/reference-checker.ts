import { InterruptibleSleep } from '@meridian/loop'
import { getOrInsert, messageOf } from '@meridian/topology'
import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { Connections, connectUntil } from '../db/connections.ts'
import type { Watch } from '../pulse/watch.ts'
import { START_CHECKER } from '../stored/global/reference-check-sql.ts'
import { FIND_PARENT } from '../stored/global/tenant-parents-sql.ts'
import type { Peer } from '../stored/peers.ts'
import { findParent } from './find-parent.ts'
import type { FoundParent } from './find-parent.ts'
import { ARRIVAL_MS_MAX } from './owner-calls.ts'
import { TransactionCheck } from './transaction-check.ts'
import type { CheckOptions, Question, Refusal } from './transaction-check.ts'

// Keeps the delete of a global row from leaving an orphan in another region. A global row belongs to no tenant: every region has
// a copy, and only one database, the home, writes it. `ReferenceChecker` is a background job of the agent, the process that
// manages a database. It receives the requests and limits how many run at once, and a `TransactionCheck` does steps 2 to 4.
//
// Example: the home deletes a user, while eu-west has an order by that user, or is just inserting one. The foreign key has no ON
// DELETE action, so one of the two must fail, as in one PostgreSQL.
//
// 1. At its commit, the deleting transaction sends the deleted keys to its agent, and waits. This message is a question, and its
//    id is a ticket. It arrives in packets, through a mailbox in the database (`stored/global/mailbox-sql.ts`).
// 2. In each other database that owns tenants, the agent begins a transaction, and deletes the rows from that copy. This waits
//    for running inserts of referring rows, and makes later ones wait. Then it tries the actions of the foreign keys.
// 3. If the databases that accept the delete own all tenants between them, the deleting transaction may commit.
// 4. Each of the agent's transactions commits when the home's delete arrives there by replication, so the waiting inserts fail.
//    If the deleting transaction rolls back, so do the agent's transactions.
//
// A transaction asks each time that it runs its deferred triggers, as with SET CONSTRAINTS ALL IMMEDIATE. The agent stores
// nothing. If it or a link fails in step 4, the locks end early, and the agent's job for cascades (`sweeper.ts`) reports any new
// orphan.
//
// The same mailbox brings a second kind of question, which `find-parent.ts` answers.

/** The limit for transactions with checked deletes. Each uses one connection to every database until it ends. */
const TRANSACTIONS_MAX = 8
/** The limit for concurrent searches of referenced rows, each of which uses one connection to every database too. */
const SEARCHES_MAX = 4
/** How long a further transaction waits for one of them to end. */
const TURN_MS = 3_000
/** The wait is repeated up to this limit while some running check is still busy, as in a burst of short transactions. */
const TURN_MS_MAX = 15_000
/** The agent waits this long for another packet. A later one is noticed at its next regular look at the database. */
const NEXT_PACKET_MS = 50
/** A question whose next packet has not come in this time was given up by its transaction. */
const ABANDONED_MS = 60_000
/** Twice as long as the rows stay locked in step 4 if a committed delete does not arrive. */
const STATEMENT_MS_MAX = 2 * ARRIVAL_MS_MAX
const CHECK_CONNECTION = {
  applicationName: 'meridian peer',
  statementTimeoutMs: STATEMENT_MS_MAX,
  pipeline: true,
  // If this region falls silent, its open transaction must not keep its locks.
  settings: { idle_in_transaction_session_timeout: String(STATEMENT_MS_MAX) },
}

const TOO_MANY: Refusal = {
  code: '53400',
  message: `meridian: too many transactions are deleting global rows that other regions have to check; the limit is ${TRANSACTIONS_MAX} for each database`,
  hint: 'Run the transaction again. If this lasts, end the open or prepared transactions that have deleted global rows.',
}

export interface CheckerOptions extends Pick<CheckOptions, 'session' | 'peers' | 'clock' | 'log'> {
  /** The address of this agent's own database. */
  readonly address: Peer['address']
}

/** Answers the transactions of this database that ask whether other regions allow their deletes of global rows. */
export class ReferenceChecker {
  readonly #options: CheckerOptions
  /** The packets so far of each incomplete question, by its ticket. */
  readonly #incomplete = new Map<number, { readonly parts: Buffer[]; atMs: number }>()
  /** The unanswered questions of each running or waiting transaction, by its transaction ID. */
  readonly #questions = new Map<string, Question[]>()
  readonly #running = new Set<TransactionCheck>()
  /** The transactions that wait for their turn, oldest first. */
  readonly #waiting = new Map<TransactionCheck, InterruptibleSleep>()
  /** The pipelined connections to this database. */
  #own: Connections | undefined
  #lastAnswer: Promise<unknown> = Promise.resolve()
  /** The last search for a referenced row in each lane. */
  readonly #searches: Promise<void>[] = []
  #hasStarted = false

  constructor(options: CheckerOptions) {
    this.#options = options
  }

  /** The agent calls `poll` whenever it sees that a question is waiting in the mailbox. */
  readonly watch: Watch = {
    name: 'the deletes of global rows',
    inputs: ['questions'],
    pauseMs: () => 0,
    poll: (signal) =>
      this.#options.session.forSteps.use(async (db) => {
        // This tells deleting transactions that an agent answers checks here, and clears the tickets that an earlier agent has
        // left.
        if (!this.#hasStarted) await db.query(START_CHECKER)
        this.#hasStarted = true
        await this.#receive(db, signal)
        return 'settled' as const
      }),
  }

  /** Empties the mailbox, and queues each complete question. Its text is the transaction ID, a space, and the deleted keys. */
  async #receive(db: Database, signal: AbortSignal): Promise<void> {
    // With NULL for the ticket, `take_packet` takes the next packet of any question. It waits up to $1 ms for one.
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
      const text = Buffer.concat(question.parts).toString()
      const [xid = ''] = text.split(' ', 1)
      if (xid === FIND_PARENT) {
        const lane = packet.ticket % SEARCHES_MAX
        const search = (): Promise<void> => this.#findParent(packet.ticket, text.slice(xid.length + 1), signal)
        this.#searches[lane] = (this.#searches[lane] ?? Promise.resolve()).then(search)
        continue
      }
      const isKnown = this.#questions.has(xid)
      const questions = getOrInsert(this.#questions, xid, () => [])
      questions.push({ ticket: packet.ticket, keys: text.slice(xid.length + 1) })
      if (!isKnown) void this.#serve(xid, questions, signal)
    }
  }

  async #findParent(ticket: number, question: string, signal: AbortSignal): Promise<void> {
    try {
      const at: CheckOptions['at'] = (peer, work) => this.#at(peer, work, signal)
      await this.#send({ ticket }, await findParent(question, { ...this.#options, signal, at }))
    } catch (error) {
      if (!signal.aborted) this.#options.log.warn({ reason: messageOf(error) }, 'cannot find a referenced row')
    }
  }

  /** Answers one transaction's questions. If a new one arrives while its check is ending, another check begins. */
  async #serve(xid: string, questions: Question[], signal: AbortSignal): Promise<void> {
    try {
      while (questions.length > 0) {
        const check = new TransactionCheck({
          ...this.#options,
          signal,
          at: (peer, work) => this.#at(peer, work, signal),
          send: (question, refusal) => this.#send(question, refusal),
        })
        if (await this.#awaitTurn(check, signal)) await check.run(questions).finally(() => this.#passTurn(check))
        else for (const question of questions.splice(0)) await this.#send(question, TOO_MANY)
      }
    } catch (error) {
      if (!signal.aborted) this.#options.log.warn({ reason: messageOf(error) }, 'cannot check a delete of global rows')
    } finally {
      this.#questions.delete(xid)
    }
  }

  /**
   * Waits for a place among the running checks, and returns false if none comes in time. A check is idle if it only waits for the
   * application to end its transaction. If all are idle, no place is likely to come soon.
   */
  async #awaitTurn(check: TransactionCheck, signal: AbortSignal): Promise<boolean> {
    const { clock } = this.#options
    if (this.#running.size < TRANSACTIONS_MAX) {
      this.#running.add(check)
      return true
    }
    const [sleep, endMs] = [new InterruptibleSleep(clock), clock.nowMs() + TURN_MS_MAX]
    this.#waiting.set(check, sleep)
    do await sleep.wait(TURN_MS, signal)
    while (this.#waiting.has(check) && clock.nowMs() < endMs && [...this.#running].some((other) => !other.isIdle))
    this.#waiting.delete(check)
    return this.#running.has(check)
  }

  #passTurn(ended: TransactionCheck): void {
    this.#running.delete(ended)
    const [next] = this.#waiting
    if (next === undefined) return
    const [check, sleep] = next
    this.#waiting.delete(check)
    this.#running.add(check)
    sleep.interrupt()
  }

  /** Sends one answer at a time, so that a flood of refusals needs only one connection. */
  async #send({ ticket }: Pick<Question, 'ticket'>, answer?: Refusal | FoundParent): Promise<void> {
    // `true` marks the message as an answer. An empty object lets the transaction go on.
    const sql = 'select meridian.send_packets($1, true, $2)'
    const sent = this.#lastAnswer.then(() =>
      this.#options.session.forSteps.use((db) => db.query(sql, [ticket, JSON.stringify(answer ?? {})])),
    )
    this.#lastAnswer = sent.catch(() => {})
    await sent
  }

  /** Runs `work` in the database of a peer, or in this one. */
  #at<T>(peer: Peer | undefined, work: (db: Database) => Promise<T>, signal: AbortSignal): Promise<T> {
    if (peer !== undefined) return peer.use(CHECK_CONNECTION, work, signal)
    this.#own ??= new Connections(() => connectUntil(this.#options.address, CHECK_CONNECTION, signal))
    return this.#own.use(work)
  }
}
