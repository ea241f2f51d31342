import { statement } from '../server-connection.ts'
import type { ServerConnection } from '../server-connection.ts'
import { errorResponse } from '../wire/messages.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { ROLLBACK, unlessRefused } from './aborted-transaction.ts'

const AWAIT = ['ask_readers', 'await_readers']
  .flatMap((name) => ['begin isolation level read committed, read write', `select meridian.${name}()`, 'commit'])
  .map((sql) => statement(sql, []))

/** For the client of a commit that not all regions have. */
export const NOT_EVERYWHERE: Buffer = errorResponse(
  'WARNING',
  new SqlError(
    SQLSTATE.warning,
    'meridian: the transaction has committed, but a region does not have its global rows yet',
    'See: meridian status',
  ),
)

/** Waits until the reachable standbys of this database have all that it has committed. False if one is too slow. */
export async function awaitReaders(server: ServerConnection, signal: AbortSignal): Promise<boolean> {
  const rows = await server.ask(AWAIT, signal, ROLLBACK).catch(unlessRefused)
  return rows?.at(-1)?.[0] === 't'
}
