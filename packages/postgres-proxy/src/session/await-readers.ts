// Queries with which a session waits for logical replication, so that a client does not miss its own write in another
// region. For example, a user who was just inserted into a global table (which every region copies) must be visible to the
// next request, wherever that runs.
//
// The home is the database that owns the global tables. A reader is another region's database that follows it, and the near one
// is that of this proxy's region. A receipt is an LSN of the writer, which a reader reports once it has applied everything
// before it. A node name identifies a database's agent. The first column of most queries labels their rows.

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
import { stateQuestion } from './session-state.ts'

const ASK = statement('select meridian.ask_readers()', [])
const NEAR_RECEIPT = statement(`select 'near receipt', * from meridian.ask_receipt()`, [])
/**
 * Waits for all readers, but only under READ COMMITTED. In one fixed snapshot, the heartbeat rows of a slow region would seem
 * to have stopped.
 */
const AWAIT_ALL = statement(
  `select 'awaited', meridian.await_readers() where pg_catalog.current_setting('transaction_isolation') operator(pg_catalog.=) 'read committed'`,
  [],
)
const IS_NEAR_BEHIND = statement(
  `select 'near is behind', pg_catalog.current_setting('meridian.near_is_behind', true)`,
  [],
)
const IS_COPYING = statement(`select 'copying', pg_catalog.current_setting('meridian.reader_is_copying', true)`, [])
/** How long a commit waits for the database of the proxy's region, as the home does for the others, ms. */
const NEAR_WAIT_MS = 3_000

/** The warning for a client whose commit has not reached every region in time. */
export const NOT_EVERYWHERE: Buffer = errorResponse(
  'WARNING',
  new SqlError(
    SQLSTATE.warning,
    'meridian: the transaction has committed, but a region does not have its global rows yet',
    'See: meridian status',
  ),
)

/**
 * Waits until the standby with this node name has applied all that the database has committed. False if it is too slow.
 *
 * It also returns true if that standby is copying the global rows anew, which may take long. A transaction that leaves the home
 * to write a tenant there is then like one that began at that owner: when the proxy runs it again, it must get the same
 * responses, and the home checks each old row at the commit.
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
  /** Each list must commit before the next begins. */
  readonly transactions: readonly (readonly Buffer[])[]
  /** Takes their rows, and resolves to whether every region that may read has the commit. */
  isEverywhere(rows: readonly Row[]): Promise<boolean>
}

/**
 * The home waits for the other regions, but the proxy itself waits for its own. The rows reach that region together with
 * the home's answer, whereas a confirmation would have to travel to the home and back. A home with the schema of 0.6.0
 * ignores the setting, and waits for all regions.
 */
export function globalRowsQuestion(session: SessionContext): GlobalRowsQuestion {
  const near = nearReader(session)
  const leaveOut = statement(`select 'near', pg_catalog.set_config('meridian.near_reader', $1, true)`, [
    near?.node ?? '',
  ])
  const ask = near === undefined ? [ASK] : [ASK, NEAR_RECEIPT]
  return {
    transactions: [ask, [leaveOut, AWAIT_ALL, IS_NEAR_BEHIND]],
    async isEverywhere(rows) {
      const valuesOf = (kind: string): Row => rows.find(([first]) => first === kind)?.slice(1) ?? []
      if (valuesOf('awaited')[0] !== 't') return false
      if (near === undefined || valuesOf('near is behind')[0] !== 'true') return true
      return await awaitReceipt(session, near.address, valuesOf('near receipt'))
    },
  }
}

/**
 * Waits after a commit of global rows at the home, until every region with sessions has them.
 *
 * @param more the queries for the session's state, if it should be read in the same round trip
 * @returns false if a region is too slow, or unreachable
 */
export async function awaitEverywhere(session: SessionContext, more: readonly Buffer[]): Promise<boolean> {
  const early = await session.receipt.takeGlobal()
  if (early?.rows.some(([kind]) => kind === 'awaited') === true) return await early.question.isEverywhere(early.rows)
  const [{ server }, question] = [session, globalRowsQuestion(session)]
  const messages = question.transactions.flatMap((queries) => [...beginOwn(server), ...queries, COMMIT])
  const rows = await session.step((signal) =>
    askOwn(server, signal, () => server.ask([...messages, ...more], signal)).catch(unlessRefused),
  )
  if (rows !== undefined && more.length > 0) session.upstream.noteState(rows)
  return await question.isEverywhere(rows ?? [])
}

/** Returns the database of the proxy's region, if it is not the home, and both answer the polls that report receipts. */
function nearReader({ destinations, server }: SessionContext): { node: string; address: string } | undefined {
  const found = destinations.find(undefined)
  if (typeof found === 'string' || found.leader === undefined || found.clientAddress === server.address)
    return undefined
  const hasReceipts = (address: string): boolean => {
    const { receipts = {}, polledAtMs = -Infinity } = destinations.copyAt(address)?.view ?? {}
    return Object.keys(receipts).length > 0 && systemClock.nowMs() - polledAtMs < COPY_LEASE.ageMs
  }
  const address = found.clientAddress
  return hasReceipts(address) && hasReceipts(server.address) ? { node: found.leader, address } : undefined
}

/** Polls a database until it has applied a node's commits up to an LSN. Returns false if that takes too long. */
async function awaitReceipt(session: SessionContext, address: string, [node = '', lsn]: Row): Promise<boolean> {
  const { destinations, upstream, ended } = session
  for (const startMs = systemClock.nowMs(); ;) {
    const { copy } = destinations.watch(address, upstream.options.login)
    // The rows usually arrive within milliseconds. If not, the waiting sessions share their polls.
    const nowMs = systemClock.nowMs()
    await copy.next('reader', nowMs - startMs < COPY_EVERY_MS ? nowMs : startMs, COPY_EVERY_MS, ended.signal)
    if ((copy.view?.receipts[node] ?? 0) >= Number(lsn)) return true
    const waitedMs = systemClock.nowMs() - startMs
    if (waitedMs > NEAR_WAIT_MS) return false
    await systemClock.sleep(Math.min(waitedMs, COPY_EVERY_MS), ended.signal)
  }
}

/**
 * Waits until the home (the owner of the global tables, and of `key`) has applied the present database's commits, which a
 * transaction that goes there may read. Returns false if the home is unknown or too slow.
 */
export async function isHomeCurrent(session: SessionContext, key: Key, interruption?: AbortSignal): Promise<boolean> {
  await session.upstream.awaitRoute(session.ended.signal, interruption)
  const found = session.destinations.find(key)
  if (typeof found === 'string') return false
  if (found.clientAddress === session.server.address) return true
  return await session.step((signal) => awaitReader(session.server, signal, found.leader))
}

/**
 * Asks the database for its node name and an LSN that covers the last commit. A failure gives an empty row; the commit
 * stands.
 */
export async function askReceipt(session: SessionContext): Promise<Row> {
  const { server, tenancy } = session
  // Reading the session's state now saves a round trip when the session returns to its own database.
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
    if (!(error instanceof SqlError) && session.stopReason === undefined)
      session.stopAfterTransaction(
        new SqlError(SQLSTATE.connectionFailure, `the connection to the database at ${server.address} was lost`),
      )
    return []
  }
}
