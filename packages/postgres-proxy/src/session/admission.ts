import type { Admission } from '../reads/admission.ts'
import type { Statement } from '../sql/statements.ts'
import type { SessionContext } from './context.ts'

/**
 * The one place where a statement is admitted. It is the current message of the client: a Query, or a Bind. A tenant that it names
 * counts already. It is asked again whenever the statement has had to wait, and in a replay.
 */
export function admissionOf(session: SessionContext, statement: Statement): Admission {
  if (!session.longTexts.isStatementReady(statement)) return { kind: 'incomplete' }
  return session.reads.judge(statement)
}
