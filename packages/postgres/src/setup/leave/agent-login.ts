import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteName, quoteText } from '../../db/quoting.ts'
import { findOriginalState } from '../../stored/original-state.ts'

// What `meridian postgres uninstall` does with the role of the agent. That role can log in, start replication and act as the
// owner of the application's tables, so it must not stay unnoticed.

export interface AgentLogin {
  readonly name: string
  /** Why `uninstall` leaves the role alone. Undefined if it removes the role. */
  readonly keptBecause: string | undefined
  /** The statements that drop the role. They only lock it if it owns objects of the application. */
  readonly removal: readonly string[]
}

interface RoleFacts {
  readonly name: string
  readonly isConnected: boolean
  readonly isAdministered: boolean
  readonly isSuperuser: boolean
  readonly otherDatabases: string[]
  readonly ownsObjects: boolean
}

/** `ownsObjects` leaves out what `uninstall` drops: the schema, its contents and default privileges, and the streams. */
const ROLE_FACTS = `
select rolname as name, rolname = session_user as "isConnected", rolsuper as "isSuperuser",
  (select me.rolsuper or me.rolcreaterole and pg_has_role(r.oid, 'member with admin option')
   from pg_roles me where me.rolname = current_user) as "isAdministered",
  array(select distinct datname::text from pg_shdepend join pg_database d on d.oid = dbid
        where refobjid = r.oid and deptype = 'o' and datname <> current_database()) as "otherDatabases",
  exists (select from pg_shdepend s where refobjid = r.oid and deptype = 'o' and case
    when dbid not in (0, (select oid from pg_database where datname = current_database())) or classid = 'pg_default_acl'::regclass then false
    else (select o.schema is distinct from 'meridian' and (o.type not in ('schema', 'publication', 'subscription', 'event trigger') or o.identity !~ '^meridian(_|$)')
          from pg_identify_object(s.classid, s.objid, 0) o) end) as "ownsObjects"
from pg_roles r join pg_namespace n on nspname = 'meridian'
where r.oid = coalesce((select relowner from pg_class where relnamespace = n.oid and relname = 'installation'), nspowner)`

const lockSql = (name: string): string => `alter role ${quoteName(name)} nologin password null`

/** Finds the agent's role, as the owner of Meridian's tables. */
export async function findAgentLogin(db: Database): Promise<AgentLogin | undefined> {
  const [role] = await rows<RoleFacts>(db, ROLE_FACTS)
  if (role === undefined) return undefined
  const { name, otherDatabases, ownsObjects } = role
  if (otherDatabases.length > 0)
    return { name, keptBecause: `it owns objects in the database ${otherDatabases.join(', ')}`, removal: [] }
  // `init` has always named its role after the node pool, also in the releases that kept no record.
  const isOurs =
    (name.startsWith('meridian_') && !role.isSuperuser) || (await findOriginalState(db))?.isRoleNew === true
  const removal = ownsObjects ? [lockSql(name)] : [`drop owned by ${quoteName(name)}`, `drop role ${quoteName(name)}`]
  // A superuser can replicate without the attribute, and the user's own backups may need it.
  if (!isOurs && role.isSuperuser)
    return { name, keptBecause: 'it is a superuser that Meridian has no record of creating', removal: [] }
  if (!isOurs) {
    return {
      name,
      keptBecause: 'Meridian has no record of creating it',
      removal: ownsObjects ? [`alter role ${quoteName(name)} noreplication`] : removal,
    }
  }
  if (role.isConnected) return { name, keptBecause: 'a role cannot drop itself', removal }
  return { name, keptBecause: role.isAdministered ? undefined : 'this administrator may not drop it', removal }
}

/**
 * Removes the role, in the transaction that drops the schema. If privileges that this administrator cannot revoke still name
 * the role, it is only locked. Its sessions would outlive it, so they are ended.
 */
export function removeAgentLoginSql({ name, removal }: AgentLogin): string {
  return `do ${quoteText(`begin
  ${lockSql(name)};
  perform pg_terminate_backend(pid) from pg_stat_activity where usename = ${quoteText(name)};
  begin
    ${removal.join('; ')};
  exception when dependent_objects_still_exist or insufficient_privilege then null;
  end;
exception when insufficient_privilege then null;
end`)};`
}
