import { statement } from '../server-connection.ts'
import type { Row, ServerConnection } from '../server-connection.ts'
import { errorResponse } from '../wire/messages.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { unlessRefused } from './aborted-transaction.ts'
import { askOwn, beginOwn, COMMIT } from './own-queries.ts'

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
