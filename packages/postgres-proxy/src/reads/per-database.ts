import { quoteName } from '@meridian/postgres'
import { USES } from '@meridian/postgres/statements'
import type { PerDatabase } from '@meridian/postgres/statements'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { REGIONAL_SETTING } from './settings.ts'

// Each region's database has its own advisory locks, notifications, sequences and local tables. Two sessions in different
// regions could both get `pg_advisory_lock(1)`. So locks and notifications are allowed only in one database, the home, and
// ids are generated only at the owner of their rows. Likewise, a change of the schema would reach one database only, and a
// prepared transaction is found only where it was prepared. A session can opt out with `SET meridian.regional`.
// A statement that does nothing but lock runs at the home by a second connection, and is not judged here: see `SessionLocks`.

const LOCK_ALONE = 'Take and release each advisory lock in a query of its own, such as SELECT pg_advisory_xact_lock($1)'

/** The error for a statement that would use advisory locks on the session's own connection, which does not hold its others. */
export const LOCKS_ARE_SPLIT: SqlError = new SqlError(
  SQLSTATE.notSupported,
  'meridian: this statement uses an advisory lock, and cannot run on the connection that holds the other locks of its session',
  `${LOCK_ALONE}, and do not change ${REGIONAL_SETTING} in between.`,
)

/** The error for PREPARE TRANSACTION in another database than the one in which its session would run COMMIT PREPARED. */
export const PREPARED_ELSEWHERE: SqlError = new SqlError(
  SQLSTATE.notSupported,
  'meridian: this transaction runs in another region than its session, where COMMIT PREPARED would not find it',
  'Roll it back. Prepare a transaction in a session that has named its tenant, as shop/42 does, and write no global rows in it.',
)

/** The facts about the database in which a statement is about to run. */
export interface Place {
  /** Whether the database is the home. Undefined while no home is known. */
  readonly isHome: boolean | undefined
  /** Whether the database owns all tenants. Undefined until a poll has shown that. */
  readonly ownsAll: boolean | undefined
  /** For how long the statement's tenant is named, if it is. */
  readonly naming: 'session' | 'transaction' | undefined
  /** The features that the session is content to share only within its database. */
  readonly regional: readonly PerDatabase[]
  /** The statement has waited as long as it may. */
  readonly isOverdue: boolean
  /** A relation whose definition the statement changes, and whose name may also mean a temporary one. */
  readonly shadowableName?: string | undefined
}

/** Where each use works as in one PostgreSQL. Undefined means that it is not known yet. */
const IS_SAFE: Readonly<Record<PerDatabase, (at: Place) => boolean | undefined>> = {
  locks: ({ isHome }) => isHome,
  'row-locks': ({ isHome }) => isHome,
  notify: ({ isHome }) => isHome,
  'large-objects': ({ isHome }) => isHome,
  ids: ({ naming, ownsAll }) => naming !== undefined || ownsAll,
  // Every later session of the same tenant finds the prepared transaction, through any proxy.
  'two-phase': ({ naming, ownsAll }) => naming === 'session' || ownsAll,
  schema: ({ ownsAll }) => ownsAll,
  roles: ({ ownsAll }) => ownsAll,
  // The caller lists this use only where local tables are the wrong ones.
  tables: () => false,
}

/** Decides whether a statement that uses these features runs here, waits for missing facts, or fails. The function is pure. */
export function decideUses(uses: readonly PerDatabase[], at: Place): 'run' | 'wait' | SqlError {
  const isMet = (use: PerDatabase): boolean | undefined => at.regional.includes(use) || IS_SAFE[use](at)
  const unmet = uses.find((use) => isMet(use) === false)
  if (unmet !== undefined) return refusalOf(unmet, at)
  const unsure = uses.find((use) => isMet(use) === undefined)
  if (unsure === undefined) return 'run'
  if (!at.isOverdue) return 'wait'
  const message = `meridian: this statement ${USES[unsure]}, and a range that it needs has no owner`
  return new SqlError(SQLSTATE.notNow, message, 'See: meridian status')
}

function refusalOf(use: PerDatabase, { regional, shadowableName: name }: Place): SqlError {
  const allow = `SET ${REGIONAL_SETTING} = '${[...regional, use].join(', ')}'`
  if (use === 'tables')
    return new SqlError(
      SQLSTATE.notSupported,
      `meridian: this statement ${USES.tables} in the region of its tenant, where the other sessions of this proxy do not see it`,
      `Give the table a tenant column and list it as a tenant table, or use it in a transaction that names no tenant. If every region runs its own workers: ${allow}`,
    )
  if (use === 'schema') {
    const temporary =
      name === undefined
        ? ''
        : ` If you mean a temporary table, write pg_temp.${/^[a-z_][a-z\d_]*$/.test(name) ? name : quoteName(name)}.`
    return new SqlError(
      SQLSTATE.notSupported,
      `meridian: this statement ${USES.schema}, which would reach only one of the databases`,
      `Run it in all of them, with: meridian schema run.${temporary} If you run it in each region yourself: ${allow}`,
    )
  }
  if (use === 'roles')
    return new SqlError(
      SQLSTATE.notSupported,
      `meridian: this statement ${USES.roles} from the home to the other databases`,
      `Change an administrator, or a role's SUPERUSER, CREATEROLE, CREATEDB or REPLICATION, directly in each database. Set another role's password with: meridian postgres roles KEYSPACE --admin URL --password ROLE. If only the home needs the change: ${allow}`,
    )
  if (use === 'two-phase')
    return new SqlError(
      SQLSTATE.notSupported,
      `meridian: this statement ${USES['two-phase']}, which sessions of other regions would not find`,
      `Roll it back. Prepare and finish a transaction in sessions that have named its tenant, as shop/42 does. If only sessions of this region finish it: ${allow}`,
    )
  if (use === 'ids')
    return new SqlError(
      SQLSTATE.notSupported,
      `meridian: this statement ${USES.ids}, which could be lower than the ids of a tenant in another region`,
      `Generate it in the INSERT, or name the tenant first. If ids need only be unique: ${allow}`,
    )
  return new SqlError(
    SQLSTATE.notSupported,
    `meridian: this statement ${USES[use]} outside the home, where sessions in other regions would not notice it`,
    `${use === 'locks' ? `${LOCK_ALONE}. Or use` : 'Use'} a session at the home, such as one that names the lowest tenant. If only sessions in the same database need to notice it: ${allow}`,
  )
}
