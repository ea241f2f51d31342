// Gives the verdict (the `Admission`) on each statement that a client sends to the proxy. `requests.ts` calls it, and carries
// the verdict out. It asks the session's advisory locks first, and then its router, which knows what database can answer the
// statement correctly. Of the files with similar names, `routing/admit.ts` computes the router's verdict, and
// `routing/admission.ts` defines the type.

import type { Admission } from '../routing/admission.ts'
import type { Statement } from '../sql/statements.ts'
import type { SessionContext } from './context.ts'
import { admitDuringHolds, admitSnapshot } from './held-tenants.ts'

/**
 * Decides whether the client's current statement (a Query or a Bind) runs in the present database, goes to another, waits or
 * fails. If the statement sets the tenant, the caller has already changed the route to that tenant. A long text is `incomplete`
 * until a worker thread has scanned it. The session calls this for every statement, again after each wait, and when it runs a
 * rolled-back transaction again in another database.
 *
 * @param statement undefined for an Execute, whose statement was admitted at its Bind
 */
export function admissionOf(session: SessionContext, statement: Statement | undefined): Admission {
  const { locks, router, longTexts } = session
  if (statement === undefined) return locks.admitExecute() ?? router.admitExecute()
  if (!longTexts.isStatementReady(statement)) return { kind: 'incomplete' }
  // The locks may make the statement wait, for example until this database has the commits of a lock's previous holder.
  const ofLocks = locks.prepare(statement)
  if (ofLocks.kind !== 'run') return ofLocks
  const routed = admitSnapshot(session, statement) ?? router.admit(statement)
  return routed.kind === 'run' ? (admitDuringHolds(session, statement) ?? routed) : routed
}
