// Saves a round trip between regions at a commit. After a write in another region, the response to the commit waits until this
// region's database has replicated the write. A receipt shows that: an LSN that the writing database returns, and also sends
// through its replication stream. Asking for it after the commit's response would cost a second round trip. So the proxy's
// query for it, the question, goes right behind the client's batch (its messages up to a Sync, or one Query) that commits.
// After a write of global rows, which every region replicates, the queries that wait for those regions are sent likewise.
//
// The question has neither BEGIN nor COMMIT, so it can neither end a transaction of the client nor leave one open. If it
// fails, as under a very short `statement_timeout`, the session asks again after the commit.
//
// The session calls, in this order:
// 1. `noteRequest` for each message of the client, to predict whether it ends a batch that commits.
// 2. `sendAfterCommit` once that message is sent, to append the question.
// 3. `noteResponse` for each response. When the client's batch is answered, the question's rows are read in the background.
// 4. `takeGlobal` and `take` for those rows, while the commit's response is held back.

import { COPY_LEASE } from '@meridian/postgres'
import { RECEIPT } from '../routing/facts/receipts.ts'
import { statement, SYNC } from '../server-connection.ts'
import type { Row } from '../server-connection.ts'
import { CLIENT, IN_TRANSACTION, SERVER } from '../wire/messages.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { askReceipt, globalRowsQuestion } from './await-readers.ts'
import type { GlobalRowsQuestion } from './await-readers.ts'
import { BlockTracker } from './block-tracker.ts'
import type { SessionContext } from './context.ts'
import { timeoutsOf } from './own-queries.ts'
import { readersStep } from './readers-step.ts'
import { stateQuestionWithoutBlock } from './session-state.ts'

/** Asks for a receipt with `transaction_timeout` switched off. Unlike the other timeouts, that one would end the session. */
const RECEIPT_WITHOUT_TIMEOUT = statement(
  `select receipt.* from pg_catalog.set_config('transaction_timeout', '0', true), (${COPY_LEASE.receiptSql}) receipt`,
  [],
)
/** Switches the timeout `$1` off for one transaction, so that the client's limits do not cancel the wait for other regions. */
const LIFT_TIMEOUT = `select 'lifted', pg_catalog.set_config($1, '0', true)`

/** Sends a session's question for a receipt together with its commit. */
export class EarlyReceipt {
  readonly #session: SessionContext
  /** Predicts from the client's messages whether a transaction block will be open after them. */
  readonly #blocks: BlockTracker
  /** The last message ends a batch that commits unless it fails. */
  #commits = false
  /** How many batches of the proxy follow the client's unanswered messages. */
  #batchesDue = 0
  /** The results of those batches, until the client sends anything else. */
  #results: Promise<Row[] | undefined>[] | undefined
  /** The question about global rows, if those batches begin with one. */
  #global: GlobalRowsQuestion | undefined

  constructor(session: SessionContext) {
    this.#session = session
    this.#blocks = new BlockTracker(session.exchange)
  }

  /** Whether the question follows a batch that is not answered yet. The client's next message has to wait meanwhile. */
  get isDue(): boolean {
    return this.#batchesDue > 0
  }

  /** Notes the client's current message, which is about to be sent. */
  noteRequest(): void {
    const { client, server, destinations, watch, phase, transaction } = this.#session
    const { reader } = client
    this.#results = this.#global = undefined
    // `reading` is the database in which this region's sessions without a tenant run. A commit there has nothing to wait for,
    // unless it has written a global table.
    const needsNothing = server.address === destinations.reading.address && transaction.globalWrite.table === undefined
    // In the phase `ahead`, a whole batch went to a tenant's new owner at once, so its statements were not read one by one.
    // In both cases the prediction is skipped, except for a Parse, whose statement a later batch may run.
    // A committing message must have arrived in full, or the question would be sent in the middle of its bytes.
    if (reader.type !== CLIENT.parse && (needsNothing || phase.name === 'ahead')) {
      this.#blocks.skip()
      this.#commits = false
    } else this.#commits = this.#blocks.sent(reader.start(), watch.statement) && reader.unread >= reader.size
  }

  /** Notes a Parse, Describe or Close that is about to be sent, and is not the client's current message. */
  notePreparation(whole: Buffer): void {
    this.#blocks.sent(whole, undefined)
  }

  /** Returns the batches of the question, each with its Sync. There are none if the commit will need no receipt. */
  question(): Buffer[] {
    const session = this.#session
    const { server, tenancy, upstream, watch, destinations } = session
    // A receipt is needed after a write of tenant rows in another region. Asking for it writes, so a read-only session cannot.
    if (!session.router.write.needsReceipt(session)) return []
    if (server.parameters.get('default_transaction_read_only') === 'on') return []
    // `timeoutsOf` lists the timeouts of this server's version. `transaction_timeout` exists from PostgreSQL 17 on.
    const batches = [[timeoutsOf(server).includes('transaction_timeout') ? RECEIPT_WITHOUT_TIMEOUT : RECEIPT]]
    // The proxy has led this transaction away from the session's own database (`isVisiting`). The session's settings and
    // prepared statements must go back with it, and reading them now saves a round trip.
    if (tenancy.isVisiting && !upstream.knowsState)
      batches.push(stateQuestionWithoutBlock(watch, destinations.typeLists, server))
    return batches.map((messages) => Buffer.concat([...messages, SYNC]))
  }

  /**
   * Sends the question if the last message ends a batch that commits. Call it after `router.sent`, which notes whether the
   * statement may write.
   */
  sendAfterCommit(): void {
    if (!this.#commits) return
    const batches = [...this.#globalQuestion(), ...this.question()]
    for (const batch of batches) this.#session.toServer.add(batch)
    this.expect(batches)
  }

  /**
   * Returns the batches that wait for the other regions, if this transaction has written global rows at the home, the database
   * that owns them.
   */
  #globalQuestion(): Buffer[] {
    const session = this.#session
    const { server, destinations, transaction } = session
    if (transaction.globalWrite.table === undefined) return []
    // `find` returns a text, the reason, if the global rows have no owner at the moment.
    const home = destinations.find(destinations.homeKey)
    if (typeof home === 'string' || home.clientAddress !== server.address) return []
    if (server.parameters.get('default_transaction_read_only') === 'on') return []
    const lift = statement(LIFT_TIMEOUT, ...timeoutsOf(server).map((name) => [name]))
    this.#global = globalRowsQuestion(session)
    return this.#global.transactions.map((queries) => Buffer.concat([lift, ...queries, SYNC]))
  }

  /**
   * Returns the question about global rows that has followed the last commit, with its rows. Undefined if there was none, or
   * a part of it has failed.
   *
   * @throws Error if the connection is lost
   */
  async takeGlobal(): Promise<{ question: GlobalRowsQuestion; rows: Row[] } | undefined> {
    const [session, question, results] = [this.#session, this.#global, this.#results]
    if (question === undefined || results === undefined) return undefined
    await readersStep(session, (signal) => session.server.awaitBackground(signal))
    const answers = await Promise.all(results.slice(0, question.transactions.length))
    return answers.every((rows) => rows !== undefined) ? { question, rows: answers.flat() } : undefined
  }

  /** Notes that the batches of {@link question} were sent behind the client's messages. */
  expect(batches: readonly Buffer[]): void {
    this.#batchesDue = batches.length
  }

  /** Notes a response of the database. `session.exchange` must have noted it first. @throws Error that ends the session */
  noteResponse(type: number): void {
    const { exchange, server } = this.#session
    this.#blocks.noteResponse(type)
    if (!this.isDue || type !== SERVER.ready || !exchange.isAnswered) return
    // The prediction was wrong, so the question runs inside the client's transaction, and the session cannot safely go on.
    if (exchange.status === IN_TRANSACTION) throw new Error('a transaction has outlived its commit')
    this.#results = Array.from({ length: this.#batchesDue }, () => server.readInBackground())
    this.#batchesDue = 0
  }

  /** Returns the receipt for the last commit, and asks for it if necessary. A failure gives an empty row; the commit stands. */
  async take(): Promise<Row> {
    // The batches about global rows come first, and are skipped. Then come the receipt and, if it was asked for, the session's
    // state.
    const [session, results] = [this.#session, this.#results?.slice(this.#global?.transactions.length)]
    const { server } = session
    this.#results = undefined
    if (results === undefined) return askReceipt(session)
    try {
      await session.step((signal) => server.awaitBackground(signal))
    } catch {
      const lost = `the connection to the database at ${server.address} was lost`
      session.stopAfterTransaction(session.stopReason ?? new SqlError(SQLSTATE.connectionFailure, lost))
      return []
    }
    const [[receipt] = [], state] = await Promise.all(results)
    if (state !== undefined) session.upstream.noteState(state)
    return receipt ?? askReceipt(session)
  }
}
