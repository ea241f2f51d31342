// Queries with which a session waits for logical replication, so that a client does not miss its own write in another
// region. For example, a user who was just inserted into a global table (which every region copies) must be visible to the
// next request, wherever that runs.

import type { Key } from '@meridian/topology'
import { RECEIPT } from '../reads/receipts.ts'
import { statement } from '../server-connection.ts'
import type { Row, ServerConnection } from '../server-connection.ts'
import { errorResponse } from '../wire/messages.ts'
import { SqlError, SQLSTATE, unlessRefused } from '../wire/sql-error.ts'
import type { SessionContext } from './context.ts'
import { askOwn, beginOwn, COMMIT } from './own-queries.ts'
import { stateQuestion } from './session-state.ts'

const ASK = statement('select meridian.ask_readers()', [])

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
 * Waits until the reachable standbys of this database have applied all that it has committed.
 *
 * @param reader the node name of the only standby that matters, reachable or not
 * @param more further queries for the same round trip
 * @returns the rows of all queries, or undefined if a standby is too slow
 */
export async function awaitReaders(
  server: ServerConnection,
  signal: AbortSignal,
  { reader = '', more = [] }: { reader?: string | undefined; more?: readonly Buffer[] },
): Promise<Row[] | undefined> {
  const begin = beginOwn(server)
  const wait = statement(`select 'awaited', meridian.await_readers($1)`, [reader])
  const messages = [...begin, ASK, COMMIT, ...begin, wait, COMMIT, ...more]
  const rows = await askOwn(server, signal, () => server.ask(messages, signal)).catch(unlessRefused)
  return rows?.some(([kind, isThere]) => kind === 'awaited' && isThere === 't') ? rows : undefined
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
  return (await session.step((signal) => awaitReaders(session.server, signal, { reader: found.leader }))) !== undefined
}

/**
 * Asks the database for its node name and an LSN that covers the last commit. A failure gives an empty row; the commit
 * stands.
 */
export async function askReceipt(session: SessionContext): Promise<Row> {
  const { server, tenancy } = session
  // Reading the session's state now saves a round trip when the session returns to its own database.
  const more = tenancy.isVisiting ? stateQuestion(session.watch, session.destinations.typeLists, server) : []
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
