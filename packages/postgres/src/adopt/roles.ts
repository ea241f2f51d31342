import { createHash, createHmac, pbkdf2Sync, randomBytes } from 'node:crypto'
import { rows, value } from '../connection.ts'
import type { Database } from '../connection.ts'
import { quoteName, quoteText } from '../quoting.ts'

/** A role that a database needs. */
export interface Role {
  readonly name: string
  /** As `CREATE ROLE` takes them. */
  readonly attributes: string
  readonly canLogin: boolean
  /** Its password as the server stores it. Null if it has none, or if only a superuser could tell. */
  readonly secret: string | null
  readonly memberOf: readonly string[]
}

const SCRAM_ROUNDS = 4096

/** What PostgreSQL stores of a password. Sent in its place, it keeps the password out of the server's log. */
export function scramSecret(password: string, salt: Buffer = randomBytes(16)): string {
  const salted = pbkdf2Sync(password.normalize('NFKC'), salt, SCRAM_ROUNDS, 32, 'sha256')
  const key = (name: string): Buffer => createHmac('sha256', salted).update(name).digest()
  const stored = createHash('sha256').update(key('Client Key')).digest('base64')
  return `SCRAM-SHA-256$${SCRAM_ROUNDS}:${salt.toString('base64')}$${stored}:${key('Server Key').toString('base64')}`
}

/** The roles that own or may use something in this database, and their members. None becomes a superuser. */
export async function readRoles(db: Database): Promise<Role[]> {
  const seesSecrets = await value<boolean>(db, `select has_table_privilege('pg_authid', 'select')`)
  return rows<Role>(
    db,
    `with recursive here as (select oid from pg_database where datname = current_database()),
     needed (oid) as (
       select refobjid from pg_shdepend, here where refclassid = 'pg_authid'::regclass
         and (dbid = here.oid or classid = 'pg_database'::regclass and objid = here.oid)
       union select datdba from pg_database join here using (oid)
       union select relowner from pg_class where relnamespace <> 'pg_catalog'::regnamespace and oid >= 16384
       union select member from pg_auth_members join needed on roleid = needed.oid)
     select rolname as name, rolcanlogin as "canLogin",
       concat_ws(' ', case when rolcanlogin then 'login' end, case when not rolinherit then 'noinherit' end,
         case when rolbypassrls then 'bypassrls' end, 'connection limit ' || rolconnlimit,
         'valid until ' || quote_literal(rolvaliduntil)) as attributes,
       ${seesSecrets ? '(select rolpassword from pg_authid a where a.oid = r.oid)' : 'null'} as secret,
       array(select distinct pg_get_userbyid(roleid)::text from pg_auth_members where member = r.oid
             and (roleid in (select oid from needed) or pg_get_userbyid(roleid) ~ '^pg_(read|write)_all_data$')) as "memberOf"
     from pg_roles r join needed using (oid) where rolname !~ '^pg_' order by 1`,
  )
}

/** Those that the server lacks. */
export async function missingRoles(db: Database, roles: readonly Role[]): Promise<Role[]> {
  const present = (await value<string[]>(db, 'select array_agg(rolname::text) from pg_roles')) ?? []
  return roles.filter(({ name }) => !present.includes(name))
}

/** For one transaction. It holds secrets. */
export function createRolesSql(roles: readonly Role[]): string {
  return [
    ...roles.map(
      ({ name, attributes, secret }) =>
        `create role ${quoteName(name)} ${attributes}${secret === null ? '' : ` password ${quoteText(secret)}`}`,
    ),
    ...roles.flatMap(({ name, memberOf }) =>
      memberOf.map((group) => `grant ${quoteName(group)} to ${quoteName(name)}`),
    ),
  ].join(';\n')
}
