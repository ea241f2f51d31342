// Runs the queries by which the proxy learns a fact before it routes a statement, such as the tenant of the row in
// `WHERE id = 7`. They run in the client's session and transaction, whose privileges and uncommitted rows they need. Most
// functions return an `Admission` of the kind `wait`: the session runs its `until`, and then routes the statement again.

import { COPY_LEASE } from '@meridian/postgres'
import { messageOf } from '@meridian/topology'
import { statement as question } from '../../server-connection.ts'
import type { Row } from '../../server-connection.ts'
import { SqlError, SQLSTATE } from '../../wire/sql-error.ts'
import type { Admission } from '../admission.ts'
import type { RouterView } from '../router-view.ts'
import { lookUpList, tenantIn } from './owners.ts'

/** Makes the statement wait for a query. That is skipped if the transaction has failed, because the database would reject it. */
export function ask(
  router: RouterView,
  sql: string,
  values: readonly string[],
  onRows: (rows: Row[]) => void,
): Admission {
  const until = async (): Promise<void> => {
    if (!router.session.hasFailed) onRows(await queryInSession(router, sql, values))
  }
  return { kind: 'wait', until }
}

/** Makes the statement wait for several queries, which share one round trip. Each gives one text, or no row. */
export function lookUp(
  router: RouterView,
  queries: readonly string[],
  onResults: (results: (string | undefined)[]) => void,
): Admission {
  // `lookUpSql` runs each query of a list in the database. `tenantIn` decodes a result, also one that is no tenant.
  return ask(router, COPY_LEASE.lookUpSql, [lookUpList(queries)], (rows) => onResults(rows.map((row) => tenantIn(row))))
}

/** Makes the statement wait for the values of the settings that may name its tenant. */
export function askValues(router: RouterView, queries: readonly string[]): Admission {
  return lookUp(router, queries, (results) => router.values.note(queries, results))
}

/**
 * Runs a query on the client's connection. No response may be outstanding. Between transactions it uses `server.ask`, which
 * ends with a Sync. Inside one it uses `server.peek`, which sends no Sync, and so cannot commit the client's open batch.
 */
export function queryInSession(
  { session, transaction }: RouterView,
  sql: string,
  values: readonly string[],
): Promise<Row[]> {
  const { exchange, server, destinations } = session
  if (exchange.isIdle) return session.step((signal) => server.ask([question(sql, values)], signal))
  // The query may take the transaction's snapshot, so note how recent this database's copy of other tenants is now.
  const view = destinations.copyAt(server.address)?.view
  if (view !== undefined) transaction.noteSnapshot(view)
  return session.step((signal) => server.peek(sql, values, signal)).catch(unanswered)
}

/** Ends the session after a query of the proxy has failed inside the client's transaction, which closes the connection. */
function unanswered(error: unknown): never {
  throw new SqlError(SQLSTATE.connectionFailure, `the database did not answer the proxy: ${messageOf(error)}`)
}
