import type { Admission } from '../reads/admission.ts'
import type { Statement } from '../sql/statements.ts'
import type { SessionContext } from './context.ts'

/**
 * Decides whether the client's current statement (a Query or a Bind) runs in the present database, goes to another, waits or
 * fails. A tenant that the statement names counts already. A long text must have been scanned by a worker thread first. The
 * session calls this for every statement, again after each wait, and when it replays a transaction in another database.
 */
export function admissionOf(session: SessionContext, statement: Statement): Admission {
  if (!session.longTexts.isStatementReady(statement)) return { kind: 'incomplete' }
  return session.reads.judge(statement)
}
