import { COPY_LEASE } from '@meridian/postgres'
import type { Key } from '@meridian/topology'
import { statement } from '../server-connection.ts'
import type { Row, ServerConnection } from '../server-connection.ts'
import { errorResponse } from '../wire/messages.ts'
import { SqlError, SQLSTATE, unlessRefused } from '../wire/sql-error.ts'
import type { SessionContext } from './context.ts'
import { askOwn, beginOwn, COMMIT } from './own-queries.ts'
import { stateQuestion } from './session-state.ts'

const ASK = statement('select meridian.ask_readers()', [])

/** For the client of a commit that not all regions have. */
export const NOT_EVERYWHERE: Buffer = errorResponse(
  'WARNING',
  new SqlError(
    SQLSTATE.warning,
    'meridian: the transaction has committed, but a region does not have its global rows yet',
    'See: meridian status',
  ),
)

/**
 * Waits until the reachable standbys of this database have all that it has committed.
 *
 * @param reader the agent of the only one that matters, reachable or not
 * @param more more questions for the same round trip
 * @returns the rows of all; undefined if a standby is too slow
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

/** The transaction may read there what this database has committed. */
export async function isHomeCurrent(session: SessionContext, key: Key, interruption?: AbortSignal): Promise<boolean> {
  await session.upstream.awaitRoute(session.ended.signal, interruption)
  const found = session.destinations.find(key)
  if (typeof found === 'string') return false
  if (found.clientAddress === session.server.address) return true
  return (await session.step((signal) => awaitReaders(session.server, signal, { reader: found.leader }))) !== undefined
}

const RECEIPT = statement(COPY_LEASE.receiptSql, [])

/** The commit stands, whatever becomes of this question. */
export async function askReceipt(session: SessionContext): Promise<Row> {
  const { server, tenancy } = session
  // Its way back then needs no further round trip.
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
