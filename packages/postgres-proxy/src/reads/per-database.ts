import { USES } from '@meridian/postgres/statements'
import type { PerDatabase } from '@meridian/postgres/statements'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { REGIONAL_SETTING } from './settings.ts'

// Each database has its own advisory locks, notifications and sequences. So that all sessions share them, locks and notifications
// work only at the home, and ids are drawn only at the owner of their rows.

/** Of the database in which a statement is about to run. */
export interface Place {
  /** Undefined while the map names no home. */
  readonly isHome: boolean | undefined
  /** The session has named a tenant, or the database owns all. Undefined until a look has shown whether it does. */
  readonly ownsRows: boolean | undefined
  /** See `REGIONAL_SETTING`. */
  readonly regional: readonly PerDatabase[]
  /** The statement has waited for the hold time. */
  readonly isOverdue: boolean
}

/** Pure. */
export function decideUses(uses: readonly PerDatabase[], at: Place): 'run' | 'wait' | SqlError {
  const isMet = (use: PerDatabase): boolean | undefined =>
    at.regional.includes(use) || (use === 'ids' ? at.ownsRows : use !== 'tables' && at.isHome)
  const unmet = uses.find((use) => isMet(use) === false)
  if (unmet !== undefined) return refusalOf(unmet, at)
  const unsure = uses.find((use) => isMet(use) === undefined)
  if (unsure === undefined) return 'run'
  if (!at.isOverdue) return 'wait'
  const message = `meridian: this statement ${USES[unsure]}, and a range that it needs has no owner`
  return new SqlError(SQLSTATE.notNow, message, 'See: meridian status')
}

function refusalOf(use: PerDatabase, { regional }: Place): SqlError {
  const allow = `SET ${REGIONAL_SETTING} = '${[...regional, use].join(', ')}'`
  if (use === 'tables')
    return new SqlError(
      SQLSTATE.notSupported,
      `meridian: this statement ${USES.tables} in the region of its tenant, where the other sessions of this proxy do not see it`,
      `Give the table a tenant column and list it as a tenant table, or use it in a transaction that names no tenant. If every region runs its own workers: ${allow}`,
    )
  if (use === 'ids')
    return new SqlError(
      SQLSTATE.notSupported,
      `meridian: this statement ${USES.ids}, which could be lower than the ids of a tenant in another region`,
      `Draw it in the INSERT, or name the tenant first. If ids need only be unique: ${allow}`,
    )
  return new SqlError(
    SQLSTATE.notSupported,
    `meridian: this statement ${USES[use]} outside the home, where sessions in other regions would not notice it`,
    `Use a session at the home, such as one that names the lowest tenant. If only sessions in the same database need to notice it: ${allow}`,
  )
}
