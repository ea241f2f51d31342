import { statement } from '../server-connection.ts'
import type { Row, ServerConnection } from '../server-connection.ts'
import { errorResponse } from '../wire/messages.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { ROLLBACK, unlessRefused } from './aborted-transaction.ts'

const [BEGIN, COMMIT] = [statement('begin isolation level read committed, read write', []), statement('commit', [])]
const ASK = [BEGIN, statement('select meridian.ask_readers()', []), COMMIT]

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
 * @param reader the agent of the only one that matters
 * @param more more questions for the same round trip
 * @returns the rows of all; undefined if a standby is too slow
 */
export async function awaitReaders(
  server: ServerConnection,
  signal: AbortSignal,
  { reader = '', more = [] }: { reader?: string | undefined; more?: readonly Buffer[] },
): Promise<Row[] | undefined> {
  const wait = statement(`select 'awaited', meridian.await_readers($1)`, [reader])
  const rows = await server.ask([...ASK, BEGIN, wait, COMMIT, ...more], signal, ROLLBACK).catch(unlessRefused)
  return rows?.some(([kind, isThere]) => kind === 'awaited' && isThere === 't') ? rows : undefined
}
