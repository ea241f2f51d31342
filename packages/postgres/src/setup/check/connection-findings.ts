import { RESERVED_CONNECTIONS, RESERVED_ROLE } from '../../db/connection-slots.ts'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteName } from '../../db/quoting.ts'
import { needing, warning } from './finding.ts'
import type { Finding } from './finding.ts'

// The part of `meridian postgres check` that makes sure that applications cannot use up the connections of the agent. The
// agent is the process that manages this database, and renews its lease: the time-limited right to take writes. The check
// runs as its role.

export const WITHOUT_CONNECTION = 'If the agent cannot connect, its lease ends, and the database refuses all writes.'

interface Limits {
  readonly role: string
  readonly database: string
  readonly roleLimit: number
  readonly databaseLimit: number
  /** Null on PostgreSQL 15, which has no such role. */
  readonly mayUseReserve: boolean | null
}

/** Reads the connection limits of this role and database. It returns no row for a superuser, to whom they do not apply. */
const LIMITS = `
select rolname as role, datname as database, rolconnlimit as "roleLimit", datconnlimit as "databaseLimit",
  pg_has_role(to_regrole('${RESERVED_ROLE}')::oid, 'usage') as "mayUseReserve"
from pg_roles, pg_database where rolname = current_user and datname = current_database() and not rolsuper`

/** Reports what keeps the connected role from using the reserved connection slots. */
export async function connectionFindings(db: Database): Promise<Finding[]> {
  const [limits] = await rows<Limits>(db, LIMITS)
  if (limits === undefined) return []
  const { role, database, roleLimit, databaseLimit, mayUseReserve } = limits
  const warn = (subject: string, message: string, fix: string): Finding =>
    needing(warning('connections', subject, `${message} ${WITHOUT_CONNECTION}`, fix), 'superuser')
  const found: Finding[] = []
  if (mayUseReserve === false) {
    const grant = `grant ${RESERVED_ROLE} to ${quoteName(role)} with inherit true`
    found.push(warn(`role ${role}`, 'may not use the reserved connections.', grant))
  }
  if (roleLimit >= 0 && roleLimit < RESERVED_CONNECTIONS) {
    const fix = `alter role ${quoteName(role)} connection limit -1`
    found.push(warn(`role ${role}`, `may have only ${roleLimit} connections.`, fix))
  }
  if (databaseLimit >= 0) {
    const message = `has a CONNECTION LIMIT of ${databaseLimit}, which reserves nothing for the agent. Limit the application's roles instead.`
    found.push(
      needing(warn('database', message, `alter database ${quoteName(database)} connection limit -1`), 'review'),
    )
  }
  return found
}
