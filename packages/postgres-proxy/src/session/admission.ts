// The session's entry point for the verdict on a statement: `requests.ts` calls it, and carries the verdict out. It asks the
// session's advisory locks first, and then its router. Of the files with similar names, `routing/admit.ts` computes the
// router's verdict, and `routing/admission.ts` defines the type `Admission`.

import type { Admission } from '../routing/admission.ts'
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
  const { locks, router, longTexts } = session
  if (statement === undefined) return locks.admitExecute() ?? router.admitExecute()
  if (!longTexts.isStatementReady(statement)) return { kind: 'incomplete' }
  const ofLocks = locks.prepare(statement)
  return ofLocks.kind === 'run' ? router.admit(statement) : ofLocks
}
