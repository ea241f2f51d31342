import { refusal } from '@meridian/postgres/routing'
import { localUse } from '../sql/local-use.ts'
import type { Statement } from '../sql/statements.ts'
import { refusalError } from '../wire/sql-error.ts'
import type { SqlError } from '../wire/sql-error.ts'
import type { SessionContext } from './context.ts'

// Refuses what a transaction must not do while the proxy runs it in another database than its session's, because the
// transaction's tenant or rows are owned there. For example, a NOTIFY there would not reach the listeners, and a statement
// behind COMMIT in the same text would run in the wrong region. `requests.ts` calls `refusalAway` before it sends a statement.
// Only SQL texts are read here. At the commit, `meridian.check_relocated` in the database checks what functions, views and
// triggers have done.

/** Returns the error for using something that each database has for itself. @param use a phrase such as `uses NOTIFY` */
export const usesLocal = (use: string): SqlError => refusalError(refusal('regional-use-elsewhere', { use }))

/** Returns the error for a statement that must not run where its transaction is, or undefined if it may. */
export function refusalAway(
  { tenancy, destinations, transaction, locks }: SessionContext,
  statement: Statement,
): SqlError | undefined {
  // A transaction is diverted if it is routed by another tenant than its session: it has named one, or the proxy has chosen one.
  if (!tenancy.isDiverted) return undefined
  // Whether it has named tenants of different owners, or runs elsewhere than at the owner of the session's tenant (`key`).
  const hasLeftOwner = (): boolean => tenancy.hasChangedOwner || tenancy.isAwayFrom(tenancy.key)
  // `work` means that further statements follow a COMMIT or ROLLBACK in the same text.
  if (statement.shape.afterEnd === 'work' && hasLeftOwner()) return refusalError(refusal('text-after-end'))
  // The text has a ROLLBACK TO that may undo the choice of the tenant, and goes on before the proxy can choose the database
  // again.
  if (transaction.boundaries.hidesUndoing(statement) && hasLeftOwner())
    return refusalError(refusal('text-after-savepoint'))
  // A transaction is visiting if the proxy has led it to a database that the application has not chosen. It must not use LISTEN,
  // NOTIFY, advisory locks or local (unreplicated) tables there. The exception is a portable statement: a call of advisory lock
  // functions that the proxy runs on a separate connection.
  const use =
    tenancy.isVisiting && !locks.isPortable(statement)
      ? localUse(statement, destinations.catalog.forSessions.localTables)
      : undefined
  return use === undefined ? undefined : usesLocal(use)
}
