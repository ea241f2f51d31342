import { createHash, createHmac, pbkdf2Sync, randomBytes } from 'node:crypto'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { executeSecretly } from '../../db/password-logs.ts'
import { quoteName, quoteText } from '../../db/quoting.ts'
import { secretly } from '../../roles/changes.ts'
import { copyComment, isAdministrator, isReservedName, NO_PASSWORD } from '../../roles/conditions.ts'
import { readHomeLogins } from '../../roles/logins.ts'
import { preparePassword } from '../../roles/prepare-password.ts'

// Copies roles from the server of the application's existing database (the source) to the server of a new region.
// `meridian postgres adopt` does this before it restores the schema, because pg_dump leaves roles out.

/**
 * A role's membership in a group. Before PostgreSQL 16, every member may `SET ROLE`, and its `rolinherit` decides about
 * `inherit`.
 */
interface Membership {
  readonly group: string
  readonly admin: boolean
  readonly inherit: boolean
  readonly set: boolean
  /** In the source, the group is a superuser, or a member of one. */
  readonly leadsToSuperuser: boolean
}

/** A role that a database needs. */
export interface Role {
  readonly name: string
  /** The role's options, as `CREATE ROLE` takes them. */
  readonly attributes: string
  readonly canLogin: boolean
  readonly inherits: boolean
  /** The password as the server stores it. Null if the role has none, or if it is hidden from the connected role. */
  readonly secret: string | null
  readonly memberOf: readonly Membership[]
}

const SCRAM_ROUNDS = 4096

const leadsToSuperuser = (role: string): string =>
  `exists (select from pg_roles s where s.rolsuper and pg_has_role(${role}, s.oid, 'member'))`

/**
 * Computes the SCRAM secret that PostgreSQL stores for a password. Sending it instead keeps the password out of the server's log.
 */
export function scramSecret(password: string, salt: Buffer = randomBytes(16)): string {
  const salted = pbkdf2Sync(preparePassword(password), salt, SCRAM_ROUNDS, 32, 'sha256')
  const key = (name: string): Buffer => createHmac('sha256', salted).update(name).digest()
  const stored = createHash('sha256').update(key('Client Key')).digest('base64')
  return `SCRAM-SHA-256$${SCRAM_ROUNDS}:${salt.toString('base64')}$${stored}:${key('Server Key').toString('base64')}`
}

/** The roles that own or may use something in this database, and their members. None becomes a superuser. */
export async function readRoles(db: Database): Promise<Role[]> {
  const seesSecrets = await value<boolean>(db, `select has_table_privilege('pg_authid', 'select')`)
  const roles = await rows<Role>(
    db,
    `with recursive here as (select oid from pg_database where datname = current_database()),
     needed (oid) as (
       select refobjid from pg_shdepend, here where refclassid = 'pg_authid'::regclass
         and (dbid = here.oid or classid = 'pg_database'::regclass and objid = here.oid)
       union select datdba from pg_database join here using (oid)
       union select relowner from pg_class where relnamespace <> 'pg_catalog'::regnamespace and oid >= 16384
       union select oid from pg_roles r where not ${isReservedName('r.rolname')} and not ${isAdministrator('r.oid')}
         and (pg_has_role(oid, 'pg_read_all_data', 'member') or pg_has_role(oid, 'pg_write_all_data', 'member'))
       union select member from pg_auth_members join needed on roleid = needed.oid)
     select rolname as name, rolcanlogin as "canLogin", rolinherit as inherits,
       concat_ws(' ', case when rolcanlogin then 'login' end, case when not rolinherit then 'noinherit' end,
         case when rolbypassrls then 'bypassrls' end, 'connection limit ' || rolconnlimit,
         'valid until ' || quote_literal(rolvaliduntil)) as attributes,
       ${seesSecrets ? '(select rolpassword from pg_authid a where a.oid = r.oid)' : 'null'} as secret,
       (select coalesce(json_agg(membership order by "group"), '[]') from (
          select pg_get_userbyid(roleid) as "group", bool_or(admin_option) as admin,
            bool_or(coalesce((to_jsonb(m) -> 'inherit_option')::boolean, r.rolinherit)) as inherit,
            bool_or(coalesce((to_jsonb(m) -> 'set_option')::boolean, true)) as set,
            ${leadsToSuperuser('roleid')} as "leadsToSuperuser"
          from pg_auth_members m where member = r.oid
            and (roleid in (select oid from needed) or pg_get_userbyid(roleid) ~ '^pg_(read|write)_all_data$'
              or pg_get_userbyid(roleid) ~ '^pg_' and not ${isAdministrator('r.oid')})
          group by roleid) membership) as "memberOf"
     from pg_roles r join needed using (oid) where rolname !~ '^pg_' order by 1`,
  )
  if (seesSecrets === true || !(await value(db, `select to_regclass('meridian.role_record')`))) return roles
  const logins = await readHomeLogins(db)
  return roles.map((role) => ({ ...role, secret: logins.get(role.name)?.secret ?? null }))
}

/** The given roles that the connected server lacks. */
export async function missingRoles(db: Database, roles: readonly Role[]): Promise<Role[]> {
  const present = (await value<string[]>(db, 'select array_agg(rolname::text) from pg_roles')) ?? []
  return roles.filter(({ name }) => !present.includes(name))
}

/**
 * Withholds the memberships that would give more privileges on this server than in the source. That happens if the group of
 * that name leads to a superuser only here, or if this version lacks the options `SET FALSE` and `INHERIT FALSE`.
 */
export async function withoutWidening(
  db: Database,
  major: number,
  roles: readonly Role[],
): Promise<(Role & { readonly withheld: readonly string[] })[]> {
  const sql = `select array_agg(rolname::text) from pg_roles r where ${leadsToSuperuser('r.oid')}`
  const superuserGroups = (await value<string[]>(db, sql)) ?? []
  return roles.map((role) => {
    const widens = (each: Membership): boolean =>
      (superuserGroups.includes(each.group) && !each.leadsToSuperuser) ||
      (major < 16 && (!each.set || (role.inherits && !each.inherit)))
    const withheld = role.memberOf.filter(widens).map(({ group }) => group)
    return { ...role, memberOf: role.memberOf.filter((each) => !widens(each)), withheld }
  })
}

/**
 * Creates the roles and their memberships, inside the caller's transaction. The secrets stay
 * out of the server's log. A predefined group that the connected role may not grant is left out, and the agent reports it.
 *
 * @param agent its role is no copy, and the others are marked as copies for its database
 */
export async function createRoles(
  db: Database,
  roles: readonly Role[],
  major: number,
  agent: { readonly user: string; readonly database: string },
): Promise<void> {
  const sql = `select array_agg(rolname::text) from pg_roles where rolname ~ '^pg_' and pg_has_role(oid, 'member with admin option')`
  const grantable = (await value<string[]>(db, sql)) ?? []
  const isGrantable = ({ group }: Membership): boolean => !group.startsWith('pg_') || grantable.includes(group)
  const granted = roles.map((role) => ({ ...role, memberOf: role.memberOf.filter(isGrantable) }))
  await secretly(db, () => executeSecretly(db, createRolesSql(granted, major)))
  for (const { name, secret } of roles.filter((role) => role.name !== agent.user)) {
    const text = `select ${copyComment('$1::text')}${secret === null ? ` || ${NO_PASSWORD}` : ''}`
    await db.query(
      `comment on role ${quoteName(name)} is ${quoteText((await value<string>(db, text, [agent.database])) ?? '')}`,
    )
  }
}

/** SQL that creates the roles and their memberships, for one transaction on a server of that version. The text contains secrets. */
function createRolesSql(roles: readonly Role[], major: number): string[] {
  const options = ({ admin, inherit, set }: Membership): string =>
    major >= 16 ? ` with admin ${admin}, inherit ${inherit}, set ${set}` : admin ? ' with admin option' : ''
  return [
    ...roles.map(
      ({ name, attributes, secret }) =>
        `create role ${quoteName(name)} ${attributes}${secret === null ? '' : ` password ${quoteText(secret)}`}`,
    ),
    ...roles.flatMap(({ name, memberOf }) =>
      memberOf.map((each) => `grant ${quoteName(each.group)} to ${quoteName(name)}${options(each)}`),
    ),
  ]
}
