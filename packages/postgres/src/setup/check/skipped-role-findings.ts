import type { Database } from '../../db/connection.ts'
import { value } from '../../db/connection.ts'
import { readServerRoles } from '../../roles/catalog.ts'
import { warning } from './finding.ts'
import type { Finding } from './finding.ts'

const OF_SERVICE =
  "has a name that this managed service uses for its own roles, so neither the proxies nor other databases follow its locks and passwords. If it is the application's, rename it."
const RESERVED =
  'is a superuser or may replicate, so neither the proxies nor other databases follow its locks and passwords. Change it by hand in each database and in the users file.'
const ADMINISTRATOR =
  'may create roles, or is a member of an administrator, so Meridian never changes it in another database. Change it by hand in each.'

/** The agent's role, and the administrators who are members of it in order to manage it. */
const AGENTS = `select array_agg(rolname::text) from pg_roles r
  where rolname = session_user or oid in (select member from pg_auth_members where pg_get_userbyid(roleid) = session_user)`

/**
 * Names the logins that have privileges in the database, and whose changes do not follow the home.
 *
 * @param isAlone no other database is checked, so only what the proxies do matters
 */
export async function skippedRoleFindings(db: Database, isAlone: boolean): Promise<Finding[]> {
  const agents = (await value<string[]>(db, AGENTS)) ?? []
  return (await readServerRoles(db)).flatMap(({ name, use, properties, isOfService, isReserved, isAdministrator }) => {
    if (!['here', 'everywhere'].includes(use) || !properties['login'] || agents.includes(name)) return []
    const message = isOfService ? OF_SERVICE : isReserved ? RESERVED : isAdministrator && !isAlone && ADMINISTRATOR
    return message ? [warning('role-skipped', `role ${name}`, message)] : []
  })
}
