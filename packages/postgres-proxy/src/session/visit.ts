import { localUse } from '../sql/local-use.ts'
import type { Statement } from '../sql/statements.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import type { SessionContext } from './context.ts'

// What a transaction may not do while it is away from the database of its session. Only texts are read here. The fence sees at
// the commit what functions, views and triggers have done: see `check_relocated`.

export const usesLocal = (use: string): SqlError =>
  new SqlError(
    SQLSTATE.notSupported,
    `meridian: this transaction has to run in another region, and ${use}`,
    'Do that in a transaction of its own.',
  )

/** Why a statement must not run where its transaction is. */
export function refusalAway(
  { tenancy, destinations, transaction }: SessionContext,
  statement: Statement,
): SqlError | undefined {
  if (!tenancy.isDiverted) return undefined
  const hasLeftOwner = (): boolean => tenancy.hasChangedOwner || tenancy.isAwayFrom(tenancy.key)
  if (statement.shape.afterEnd === 'work' && hasLeftOwner())
    return new SqlError(
      SQLSTATE.notSupported,
      'meridian: this text goes on after the end of a transaction that runs in another region',
      'Send what follows COMMIT or ROLLBACK as a query of its own.',
    )
  if (transaction.boundaries.hidesUndoing(statement) && hasLeftOwner())
    return new SqlError(
      SQLSTATE.notSupported,
      'meridian: this text rolls back to a savepoint from before its tenant was named, and goes on in another region',
      'Name the tenant before the savepoint.',
    )
  const use = tenancy.isVisiting ? localUse(statement, destinations.catalog.forSessions.localTables) : undefined
  return use === undefined ? undefined : usesLocal(use)
}
