// Queries with which a session waits for logical replication, so that a client does not miss its own write in another region.
// They run on the session's own connection, between the client's transactions. There are three uses:
// - `awaitEverywhere`: `commit.ts` delays the response to a commit of global rows until all readers have them. For example, a
//   user who was just inserted must be visible to the next request, wherever that runs. `early-receipt.ts` sends the same
//   queries (`globalRowsQuestion`) right behind the COMMIT if it can.
// - `isHomeCurrent`: before a transaction goes to another database to write global rows, that one must have this one's commits.
// - `askReceipt`: after a commit in another region, the proxy gets the LSN that its own region's database has to reach.
//
// Global rows belong to no tenant. Only one database, the home, writes them, and every region replicates them. A reader is a
// database that subscribes to the session's database, and the near reader is the one in this proxy's region. A receipt is an
// LSN that a database sends through its replication stream, and that a reader reports once it has applied everything before it.
// A node name identifies a database. The first column of most queries is a label, by which their rows are found.

import { systemClock } from '@meridian/loop'
import { COPY_LEASE } from '@meridian/postgres'
import type { Key } from '@meridian/topology'
import { COPY_EVERY_MS } from '../routing/facts/copy-watch.ts'
import { RECEIPT } from '../routing/facts/receipts.ts'
import { statement } from '../server-connection.ts'
import type { Row, ServerConnection } from '../server-connection.ts'
import { errorResponse } from '../wire/messages.ts'
import { SqlError, SQLSTATE, unlessRefused } from '../wire/sql-error.ts'
import type { SessionContext } from './context.ts'
import { askOwn, beginOwn, COMMIT } from './own-queries.ts'
import { readersStep } from './readers-step.ts'
import { stateQuestion } from './session-state.ts'

/** Notes the present LSN, and sends a row that makes each reader confirm its position at once. It must commit before the wait. */
const ASK = statement('select meridian.ask_readers()', [])
/** Sends a receipt to the readers, and returns the node name and the LSN. */
const NEAR_RECEIPT = statement(`select 'near receipt', * from meridian.ask_receipt()`, [])
/**
 * Waits until the readers have confirmed the LSN of `ASK`, or were dropped. It returns no row unless the isolation level is READ
 * COMMITTED, because one fixed snapshot would never show a change of their list.
 */
const AWAIT_ALL = statement(
  `select 'awaited', meridian.await_readers() where pg_catalog.current_setting('transaction_isolation') operator(pg_catalog.=) 'read committed'`,
  [],
)
/** After `AWAIT_ALL`: whether the near reader, which that query has left out, still lacks the commit. */
const IS_NEAR_BEHIND = statement(
  `select 'near is behind', pg_catalog.current_setting('meridian.near_is_behind', true)`,
  [],
)
/** After a failed wait for one reader: whether that reader works, but is copying all global rows anew. */
const IS_COPYING = statement(`select 'copying', pg_catalog.current_setting('meridian.reader_is_copying', true)`, [])
/** How long a commit waits for the database of the proxy's region. Then the home waits for it, and may drop it, ms. */
const NEAR_WAIT_MS = 500

/** The warning for a commit that a region lacks while no list of readers is in force: before an upgrade ends, or under force-open. */
export const NOT_EVERYWHERE: Buffer = errorResponse(
  'WARNING',
  new SqlError(
    SQLSTATE.warning,
    'meridian: the transaction has committed, but a region does not have its global rows yet',
    'See: meridian status',
  ),
)

/**
 * Waits until the reader with this node name has applied all that `server` has committed. Returns false if it is too slow.
 *
 * It also returns true if that reader is copying the global rows anew, which may take too long to wait for. This case arises
 * when a transaction leaves the home to write a tenant at that reader. Outdated global rows there are as safe as for a
 * transaction that began there: the repeated statements must give the responses that the client already has, and at the commit
 * the home checks that each changed global row still has the old value that the transaction saw.
 */
async function awaitReader(server: ServerConnection, signal: AbortSignal, node = ''): Promise<boolean> {
  const begin = beginOwn(server)
  const wait = statement(`select 'awaited', meridian.await_readers($1)`, [node])
  const messages = [...begin, ASK, COMMIT, ...begin, wait, IS_COPYING, COMMIT]
  const rows = await askOwn(server, signal, () => server.ask(messages, signal)).catch(unlessRefused)
  return (
    rows?.some(
      ([kind, answer]) => (kind === 'awaited' && answer === 't') || (kind === 'copying' && answer === 'on'),
    ) === true
  )
}

/** The queries that follow a commit of global rows at the home. */
export interface GlobalRowsQuestion {
  /** The queries, grouped by transaction. Each transaction must commit before the next begins. */
  readonly transactions: readonly (readonly Buffer[])[]
  /**
   * Takes the rows of all these queries, and resolves as {@link awaitEverywhere}. Undefined if the near reader is slow, so
   * that the home must be asked again.
   */
  isEverywhere(rows: readonly Row[]): Promise<boolean | undefined>
}

/**
 * Builds the two transactions that follow a commit of global rows at the home. The first asks the readers to confirm, and the
 * second waits for them.
 *
 * The setting `meridian.near_reader` makes the home leave the near reader out, and `isEverywhere` polls that one for a receipt
 * instead. This saves a round trip between regions: the rows reach the near reader together with the home's response, whereas
 * its confirmation would have to travel to the home and back.
 */
export function globalRowsQuestion(session: SessionContext, watchesNear = true): GlobalRowsQuestion {
  const near = watchesNear ? nearReader(session) : undefined
  const leaveOut = statement(`select 'near', pg_catalog.set_config('meridian.near_reader', $1, true)`, [
    near?.node ?? '',
  ])
  const ask = near === undefined ? [ASK] : [ASK, NEAR_RECEIPT]
  return {
    transactions: [ask, [leaveOut, AWAIT_ALL, IS_NEAR_BEHIND]],
    async isEverywhere(rows) {
      const valuesOf = (kind: string): Row => rows.find(([first]) => first === kind)?.slice(1) ?? []
      // `awaited` is a boolean column, so true is `t`. `near is behind` is the text of a setting, so true is `true`.
      const [awaited] = valuesOf('awaited')
      if (awaited === undefined)
        throw new SqlError(SQLSTATE.outcomeUnknown, 'a region has not confirmed its global rows (see meridian status)')
      if (awaited !== 't') return false
      if (near === undefined || valuesOf('near is behind')[0] !== 'true') return true
      return (await awaitReceipt(session, near.address, valuesOf('near receipt'))) || undefined
    },
  }
}

/**
 * Waits after a commit of global rows at the home, until every region that may read them has them.
 *
 * @param more the queries for the session's settings and prepared statements, if those should be read in the same round trip
 * @returns false if a region is late, and no list of readers is in force
 * @throws SqlError 08007 if a reader has neither confirmed the rows nor lost its right to read
 */
export async function awaitEverywhere(session: SessionContext, more: readonly Buffer[]): Promise<boolean> {
  // If the queries were sent right behind the COMMIT, and the wait has run there, their rows are used.
  const early = await session.receipt.takeGlobal()
  const hasWaited = early?.rows.some(([kind]) => kind === 'awaited') === true
  const { server } = session
  const ask = async (question: GlobalRowsQuestion): Promise<boolean | undefined> => {
    const messages = question.transactions.flatMap((queries) => [...beginOwn(server), ...queries, COMMIT])
    const rows = await readersStep(session, (signal) =>
      askOwn(server, signal, () => server.ask([...messages, ...more], signal)),
    )
    if (more.length > 0) session.upstream.noteState(rows)
    return await question.isEverywhere(rows)
  }
  const first = await (hasWaited ? early.question.isEverywhere(early.rows) : ask(globalRowsQuestion(session)))
  return (first ?? (await ask(globalRowsQuestion(session, false)))) === true
}

/**
 * Returns the near reader. Undefined if the proxy's region is the home itself, or if the proxy lacks a recent poll with
 * receipts from either of the two databases. The home then waits for all readers.
 */
function nearReader({ destinations, server }: SessionContext): { node: string; address: string } | undefined {
  // This finds the database for sessions without a tenant, or a text that says why there is none. `leader` is its node name.
  const found = destinations.find(undefined)
  if (typeof found === 'string' || found.leader === undefined || found.clientAddress === server.address)
    return undefined
  // `view` is the proxy's last poll of a database. It counts for as long as a replica may lag (`COPY_LEASE.ageMs`).
  const hasReceipts = (address: string): boolean => {
    const { receipts = {}, polledAtMs = -Infinity } = destinations.copyAt(address)?.view ?? {}
    return Object.keys(receipts).length > 0 && systemClock.nowMs() - polledAtMs < COPY_LEASE.ageMs
  }
  const address = found.clientAddress
  return hasReceipts(address) && hasReceipts(server.address) ? { node: found.leader, address } : undefined
}

/** Polls the database at `address` until it reports this receipt (a node name and an LSN). Returns false if that takes too long. */
async function awaitReceipt(session: SessionContext, address: string, [node = '', lsn]: Row): Promise<boolean> {
  const { destinations, upstream, ended } = session
  for (const startMs = systemClock.nowMs(); ;) {
    const { copy } = destinations.watch(address, upstream.options.login)
    // `copy.next` polls the database, unless a recent poll was sent after the given time. The rows usually arrive within
    // milliseconds, so at first each turn asks for a new poll. Later, the waiting sessions share their polls.
    const nowMs = systemClock.nowMs()
    await copy.next('reader', nowMs - startMs < COPY_EVERY_MS ? nowMs : startMs, COPY_EVERY_MS, ended.signal)
    // A database that has taken the global rows over applies the receipt, but not the rows.
    const { receipts = {}, homeNode = node } = copy.view ?? {}
    if ((receipts[node] ?? 0) >= Number(lsn)) return homeNode === node
    const waitedMs = systemClock.nowMs() - startMs
    if (waitedMs > NEAR_WAIT_MS) return false
    await systemClock.sleep(Math.min(waitedMs, COPY_EVERY_MS), ended.signal)
  }
}

/**
 * Waits until the owner of `key` (an encoded tenant) has applied the commits of the session's present database, which a
 * transaction that goes there may read. That owner is the home, unless a transaction that has written global rows goes on to a
 * tenant's database. Returns false if the owner is unknown or too slow.
 */
export async function isHomeCurrent(session: SessionContext, key: Key, interruption?: AbortSignal): Promise<boolean> {
  // Wait until the session's tenant has an owner, and is not paused for a move. `find` returns a text if `key` has no owner.
  await session.upstream.awaitRoute(session.ended.signal, interruption)
  const found = session.destinations.find(key)
  if (typeof found === 'string') return false
  if (found.clientAddress === session.server.address) return true
  return await session.step((signal) => awaitReader(session.server, signal, found.leader))
}

/**
 * Asks the session's database for a receipt that covers its last commit, and returns the node name and the LSN. A failure gives
 * an empty row instead of an error, because the commit has already succeeded.
 */
export async function askReceipt(session: SessionContext): Promise<Row> {
  const { server, tenancy } = session
  // The proxy has led this transaction away from the session's own database (`isVisiting`). The session's settings and prepared
  // statements must go back with it, and reading them now saves a round trip.
  const more =
    tenancy.isVisiting && !session.upstream.knowsState
      ? stateQuestion(session.watch, session.destinations.typeLists, server)
      : []
  const messages = [...beginOwn(server), RECEIPT, COMMIT, ...more]
  try {
    const [receipt = [], ...state] = await session.step((signal) =>
      askOwn(server, signal, () => server.ask(messages, signal)),
    )
    session.meter?.gotReceipt()
    if (more.length > 0) session.upstream.noteState(state)
    return receipt
  } catch (error) {
    // Anything but an SQL error means that the connection is lost. The session ends once the client has the commit's response.
    if (!(error instanceof SqlError) && session.stopReason === undefined)
      session.stopAfterTransaction(
        new SqlError(SQLSTATE.connectionFailure, `the connection to the database at ${server.address} was lost`),
      )
    return []
  }
}
