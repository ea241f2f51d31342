import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { WRITTEN_BY_PUBLIC } from '../../stored/privileges.ts'
import { warning } from './finding.ts'
import type { Finding } from './finding.ts'

// The part of `meridian postgres check` that names the logins which can reach the privileges, the keys or the tables of the agent,
// the process that manages the database. `install` revokes what it can, but predefined roles and backups need more.

/** SQL: the login is, or can become, a role `r` for which the condition holds on a table `c` of the schema `meridian`. */
const reaches = (condition: string): string => `exists (select from unnest(array(
    select distinct r.oid from pg_roles r, pg_class c
    where relnamespace = to_regnamespace('meridian') and relkind = 'r' and ${condition})) holder
  where pg_has_role(login.oid, holder, 'member'))`

const WAYS = {
  readsPassword: {
    sql: `pg_has_role(oid, 'pg_read_all_data', 'member') or has_column_privilege(oid, 'pg_subscription', 'subconninfo', 'select')`,
    message:
      "can read the agent's password in pg_subscription, while it is in no file. Grant SELECT on tables in place of pg_read_all_data.",
  },
  ownsTables: {
    sql: `exists (select from unnest($1::name[]) owner where pg_has_role(login.oid, owner, 'member'))`,
    message:
      'can add triggers to sharded tables, and streams run them as the agent. Let applications log in with a role that owns no table.',
  },
  writesSchema: {
    sql: reaches(
      `relname <> all('{${WRITTEN_BY_PUBLIC.join()}}') and has_table_privilege(r.oid, c.oid, 'insert, update, delete, truncate, trigger')`,
    ),
    message:
      'has privileges to write in the schema meridian. The tables with SQL or keys refuse its rows, but it can disturb replication. Revoke them, and grant on tables in place of pg_write_all_data.',
  },
  readsKeys: {
    sql: reaches(
      `relname in ('mixed_secret', 'claim', 'role_secret', 'lost') and has_any_column_privilege(r.oid, c.oid, 'select')`,
    ),
    message:
      'can read the keys, stored SCRAM secrets or lost transactions in the schema meridian. Unless it runs pg_dump, revoke its privileges in that schema.',
  },
} as const

type Way = keyof typeof WAYS

/** @param owners of the sharded tables */
export async function exposureFindings(db: Database, owners: readonly string[]): Promise<Finding[]> {
  const columns = Object.entries(WAYS).map(([way, { sql }]) => `${sql} as "${way}"`)
  const logins = await rows<{ name: string } & Record<Way, boolean>>(
    db,
    `select rolname as name, ${columns.join(', ')} from pg_roles login
     where rolcanlogin and not pg_has_role(oid, current_user, 'member')
       and pg_has_role(oid, (select relowner from pg_class where relname = 'installation' and relnamespace = to_regnamespace('meridian')), 'member') is not true
     order by 1`,
    [[...new Set(owners)]],
  )
  return (Object.keys(WAYS) as Way[]).flatMap((way) => {
    // Whoever can act as the agent can also read the keys.
    const isImplied = (login: Record<Way, boolean>): boolean =>
      way === 'readsKeys' && (login.readsPassword || login.ownsTables)
    const names = logins.filter((login) => login[way] && !isImplied(login)).map(({ name }) => name)
    return names.length === 0 ? [] : [warning('agent-exposed', `role ${names.join(', ')}`, WAYS[way].message)]
  })
}
