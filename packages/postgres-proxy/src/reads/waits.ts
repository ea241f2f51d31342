// The admissions that hold a statement until a missing fact is known: from a query, a poll or a worker thread.

import { COPY_LEASE } from '@meridian/postgres'
import type { StatementAnalysis } from '@meridian/postgres/statements'
import { messageOf } from '@meridian/topology'
import { statement as question } from '../server-connection.ts'
import type { Row } from '../server-connection.ts'
import type { Statement } from '../sql/statements.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import type { Admission } from './admission.ts'
import type { CheckState, Pending } from './check-state.ts'
import { COPY_EVERY_MS } from './copy-watch.ts'
import type { CopyView, CopyWatch } from './copy-watch.ts'
import { lookUpList, tenantIn } from './owners.ts'
import { SETTINGS_SQL } from './settings.ts'
import { noteSnapshot } from './situation.ts'

/** Makes the session judge the statement again as soon as all earlier messages are answered. */
export const AGAIN: Admission = { kind: 'wait', until: () => Promise.resolve() }

export const noCatalog = (why = 'it has no answer yet'): SqlError =>
  new SqlError(SQLSTATE.notNow, `meridian: the proxy cannot read the catalog: ${why}`, 'See: meridian status')

/** Ends the session after a query of the proxy has failed inside the client's transaction, which closes the connection. */
function unanswered(error: unknown): never {
  throw new SqlError(SQLSTATE.connectionFailure, `the database did not answer the proxy: ${messageOf(error)}`)
}

/**
 * Makes the statement wait for a query of the proxy. That runs in the client's session and transaction, whose privileges
 * and rows it needs.
 */
export function ask(
  state: CheckState,
  view: CopyView,
  sql: string,
  values: readonly string[],
  onRows: (rows: Row[]) => void,
): Admission {
  const until = async (): Promise<void> => {
    if (!state.session.hasFailed) onRows(await queryInSession(state, view, sql, values))
  }
  return { kind: 'wait', until }
}

export function askValues(state: CheckState, view: CopyView, queries: readonly string[]): Admission {
  return ask(state, view, COPY_LEASE.lookUpSql, [lookUpList(queries)], (rows) => {
    for (const [at, sql] of queries.entries()) state.values.answers.set(sql, tenantIn(rows[at]))
  })
}

export function askVisibility(
  state: CheckState,
  { pins }: StatementAnalysis,
  view: CopyView,
  pending: Pending,
): Admission {
  const queries = [...new Set(pins.flatMap(({ key }) => key?.mayHideSql ?? []))]
  return ask(state, view, COPY_LEASE.lookUpSql, [lookUpList(queries)], (rows) => {
    const mayHide = rows.map((row) => tenantIn(row))
    pending.visible = mayHide.includes(undefined) ? 'none' : mayHide.includes('true') ? 'some' : 'all'
  })
}

export function askSettings(state: CheckState, view: CopyView): Admission {
  return ask(state, view, SETTINGS_SQL, [], ([row = []]) => state.settings.note(row))
}

export function awaitPoll(copy: CopyWatch, { sinceMs }: Pending): Admission {
  return { kind: 'wait', until: (signal) => copy.next('reader', sinceMs, COPY_EVERY_MS, signal) }
}

/** Holds the statement until a worker thread has analyzed it. */
export function awaitWorker(state: CheckState, statement: Statement): Admission {
  return state.session.longTexts.isStatementReady(statement, true) ? AGAIN : { kind: 'incomplete' }
}

/** Runs a query of the proxy in the client's session and transaction. No response may be outstanding. */
export function queryInSession(
  state: CheckState,
  view: CopyView,
  sql: string,
  values: readonly string[],
): Promise<Row[]> {
  const { session } = state
  const { exchange, server } = session
  if (exchange.isIdle) return session.step((signal) => server.ask([question(sql, values)], signal))
  noteSnapshot(state, view)
  return session.step((signal) => server.peek(sql, values, signal)).catch(unanswered)
}
