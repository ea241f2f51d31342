import type { Admission } from '../reads/admission.ts'
import type { Statement } from '../sql/statements.ts'
import type { SessionContext } from './context.ts'

/**
 * Decides whether the client's current statement (a Query or a Bind) runs in the present database, goes to another, waits or
 * fails. A tenant that the statement names counts already. A long text must have been scanned by a worker thread first. The
 * session calls this for every statement, again after each wait, and when it replays a transaction in another database.
 *
 * @param statement undefined for an Execute, whose statement was admitted at its Bind
 */
export function admissionOf(session: SessionContext, statement: Statement | undefined): Admission {
  if (statement === undefined) return session.locks.judgeExecute()
  if (!session.longTexts.isStatementReady(statement)) return { kind: 'incomplete' }
  return session.locks.judge(statement)
}
