import { messageOf } from '@meridian/topology'
import pg from 'pg'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { readPasswordLogs } from '../../db/password-logs.ts'
import type { Provider } from '../../db/providers.ts'
import { quoteName, quoteTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { SUPERUSER_FUNCTIONS } from '../../roles/functions.ts'
import { missingStreamSettings } from '../../stored/stream-settings.ts'
import { grantOriginsSql } from '../../stored/own-writes.ts'
import { agentRights } from '../install/agent-role.ts'
import { needing, refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'

// The part of `meridian postgres check` about roles. It runs as the role of the agent, the process that manages the
// database and its logical replication ("streams"). It reports the privileges that this role lacks, and the settings that
// could log its password. A provider is a managed service such as Amazon RDS, which gives no superuser.

/** Functions that the agent calls, and that a provider may have removed or forbidden. A null argument tests only the privilege. */
const CALLS = [
  'pg_walfile_name(pg_current_wal_insert_lsn())',
  'pg_current_wal_lsn()',
  'pg_current_wal_flush_lsn()',
  'pg_control_system()',
  'pg_current_snapshot()',
  "pg_relation_filepath('pg_class')",
  'pg_stat_get_subscription(null)',
  'pg_stat_get_subscription_stats(0)',
  'pg_sequence_last_value((select null::regclass))',
  'pg_terminate_backend((select null::int))',
  'pg_copy_logical_replication_slot((select null::name), current_user, true)',
  "pg_replication_slot_advance((select null::name), '0/0')",
]

/** Runs statements and rolls them back. Returns the server's error message, or undefined if they succeed. */
async function refusalOf(db: Database, sql: string): Promise<string | undefined> {
  try {
    await db.query(`begin; ${sql}; rollback`)
    return undefined
  } catch (error) {
    if (!(error instanceof pg.DatabaseError)) throw error
    await db.query('rollback')
    return messageOf(error)
  }
}

/** Reports what keeps the connected role from doing the agent's work. */
export async function roleFindings(db: Database, major: number, provider: Provider | undefined): Promise<Finding[]> {
  const [{ role, database } = { role: '', database: '' }] = await rows<{ role: string; database: string }>(
    db,
    'select current_user as role, current_database() as database',
  )
  const found: Finding[] = []
  const refuse = (message: string, ...fix: string[]): void =>
    void found.push(needing(refused('rights', `role ${role}`, message, ...fix), 'superuser'))
  const missing: string[] = []
  let needsSuperuser = false
  for (const { held, trial, grant, reserved } of agentRights(major, role, database, provider)) {
    if ((await value(db, `select ${held}`)) === true) continue
    if (trial !== undefined && (await refusalOf(db, trial)) === undefined) continue
    needsSuperuser ||= provider === undefined && reserved !== undefined
    if (provider === undefined) missing.push(grant)
    else if (major < 16)
      refuse(`must be a superuser on PostgreSQL 15, and ${provider.name} gives none. Upgrade to 16 or later.`)
    else if (reserved === undefined) missing.push(grant)
    else
      refuse(
        `may not ${reserved}. Make it a member of ${provider.administrator}, as adopt, init and join do when they next run. If it is one, only ${provider.name} can give this right.`,
      )
  }
  // Replication origins are optional, so the fix grants them only if a superuser has to run it anyway.
  if (needsSuperuser) missing.push(grantOriginsSql(role))
  if (missing.length > 0) {
    const why =
      major < 16 ? 'must be a superuser on PostgreSQL 15. From 16 on it need not.' : 'lacks rights of the agent.'
    refuse(`${why} Run the fix as ${provider ? `a member of ${provider.administrator}` : 'a superuser'}.`, ...missing)
  }
  const settings = await missingStreamSettings(db)
  const unstored = await refusalOf(db, settings.join(';'))
  if (unstored !== undefined)
    refuse(`cannot store the settings of its streams: ${unstored}. Run the fix as an administrator.`, ...settings)
  return [
    ...found,
    ...(await functionFindings(db)),
    ...(await nameFindings(db)),
    ...(await passwordFindings(db, role, database)),
  ]
}

/** Reports the settings that can log the password of a subscription, and that the role may not switch off by itself. */
async function passwordFindings(db: Database, role: string, database: string): Promise<Finding[]> {
  return (await readPasswordLogs(db))
    .filter(({ isSettable }) => !isSettable)
    .map(({ name, safe, cause, isCertain }) => {
      const message = `${isCertain ? 'would' : 'can'} record the password of ${role} when that makes a subscription. Run the fix as an administrator.`
      const fix = `alter role ${quoteName(role)} in database ${quoteName(database)} set ${name} = ${safe}`
      return needing((isCertain ? refused : warning)('password-logged', cause, message, fix), 'superuser')
    })
}

async function functionFindings(db: Database): Promise<Finding[]> {
  if ((await refusalOf(db, CALLS.map((call) => `select ${call}`).join(';'))) === undefined) return []
  const found: Finding[] = []
  for (const call of CALLS) {
    const refusal = await refusalOf(db, `select ${call}`)
    if (refusal !== undefined)
      found.push(
        refused(
          'function',
          call.replace(/\(.*/, ''),
          `fails: ${refusal}. The agent needs it: grant it, or use a server that has it.`,
        ),
      )
  }
  return found
}

/** Warns of a role named `meridian`, for which `$user` in the default search path means Meridian's schema. */
async function nameFindings(db: Database): Promise<Finding[]> {
  const isShadowed = await value(
    db,
    `select not exists (select from pg_db_role_setting s, unnest(setconfig) c where s.setrole = r.oid and c like 'search_path=%')
     from pg_roles r where rolname = 'meridian'`,
  )
  if (isShadowed !== true) return []
  const message = 'has the name of our schema, so the tables that it creates would go there.'
  const fix = `alter role ${quoteName('meridian')} set search_path = public`
  return [needing(warning('search-path', 'role meridian', message, fix), 'superuser')]
}

/**
 * Warns of likely backup roles (logins that read all these tables and write none) whose pg_dump would fail. `install` lets
 * only owners read the tables in the schema `meridian`.
 */
export async function dumpFindings(db: Database, tables: readonly QualifiedName[]): Promise<Finding[]> {
  const readers = await rows<{ name: string }>(
    db,
    `select rolname as name from pg_roles r where rolcanlogin
       and (select bool_and(has_table_privilege(r.oid, c.oid, 'select') and not has_table_privilege(r.oid, c.oid, 'insert, update, delete'))
            from pg_class c join pg_namespace n on n.oid = relnamespace
            where format('"%s"."%s"', replace(nspname, '"', '""'), replace(relname, '"', '""')) = any($1))
       and not coalesce(has_table_privilege(r.oid, to_regclass('meridian.agent'), 'select'), pg_has_role(r.oid, 'pg_read_all_data', 'usage'))
     order by 1`,
    [tables.map(quoteTable)],
  )
  const agent = await value<string>(
    db,
    `select pg_get_userbyid(relowner) from pg_class where oid = to_regclass('meridian.agent')`,
  )
  const isInstalled = agent !== undefined
  const message = isInstalled
    ? 'cannot run pg_dump, which also reads the schema meridian. If it makes backups, run the fix. It then sees lost transactions and keys too.'
    : 'will not be able to run pg_dump without the grants that check prints after install. A dump also reads the schema meridian.'
  return readers.map(({ name }) => {
    const fix = ['tables', 'sequences'].flatMap((kind) => [
      `grant select on all ${kind} in schema meridian to ${quoteName(name)}`,
      `alter default privileges for role ${quoteName(agent ?? '')} in schema meridian grant select on ${kind} to ${quoteName(name)}`,
    ])
    return needing(warning('backup-role', `role ${name}`, message, ...(isInstalled ? fix : [])), 'review')
  })
}

/**
 * Refuses objects in the schema `meridian` that the agent cannot use, because another role has run `install`. The event
 * trigger function, `end_blocker` and the functions for roles and streams belong to a superuser on purpose.
 */
export async function ownerFinding(db: Database): Promise<Finding | undefined> {
  const foreign = await rows<{ owner: string; sql: string }>(
    db,
    `select pg_get_userbyid(owner) as owner, format('alter %s owner to %I', object, current_user) as sql
     from pg_namespace n, lateral (
       select 1 as place, nspowner as owner, 'schema meridian' as object where not has_schema_privilege(n.oid, 'create')
       union all select case relkind when 'r' then 2 else 3 end, relowner, 'table ' || oid::regclass
         from pg_class where relnamespace = n.oid and relkind in ('r', 'S', 'v')
       union all select 4, proowner, 'routine ' || oid::regprocedure from pg_proc
         where pronamespace = n.oid and prorettype <> 'event_trigger'::regtype and proname <> all($1)) objects
     where nspname = 'meridian' and not pg_has_role(owner, 'usage') order by place, object`,
    [['end_blocker', ...SUPERUSER_FUNCTIONS]],
  )
  if (foreign[0] === undefined) return undefined
  const message = `belongs to the role ${foreign[0].owner}. If the agents log in as that role, use it here too. If not, run the fix as an administrator.`
  const fix = foreign.map(({ sql }) => sql).join('; ')
  return needing(refused('rights', 'schema meridian', message, fix), 'superuser', 'review')
}
