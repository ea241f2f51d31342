import { rows } from '../connection.ts'
import type { Database } from '../connection.ts'
import { quoteName } from '../quoting.ts'

/** Each provider has a role in the place of the superuser. */
const PROVIDERS = [
  ['alloydbsuperuser', 'AlloyDB', 'database flags'],
  ['cloudsqlsuperuser', 'Cloud SQL', 'database flags'],
  ['rds_superuser', 'Amazon RDS', 'a parameter group'],
  ['azure_pg_admin', 'Azure', 'server parameters'],
] as const

const owned = (owner: string, tool: string): string => `${owner} owns the parameters of this server. Use ${tool}`

/** Who else owns the configuration of the server, and what to use instead. It needs no rights. */
export async function otherManager(db: Database): Promise<string | undefined> {
  // Patroni passes these on the command line, so that no file overrides them.
  const [found] = await rows<{ roles: string[]; isPatroni: boolean; isOperator: boolean; isClosed: boolean }>(
    db,
    `select array(select rolname::text from pg_roles where rolname = any($1)) as roles,
       (select count(*) = 3 from pg_settings
        where name in ('cluster_name', 'hot_standby', 'wal_log_hints') and source = 'command line') as "isPatroni",
       current_setting('cnpg.config_sha256', true) is not null as "isOperator",
       current_setting('allow_alter_system', true) = 'off' as "isClosed"`,
    [PROVIDERS.map(([role]) => role)],
  )
  if (found?.isPatroni) return owned('Patroni', 'patronictl edit-config')
  if (found?.isOperator) return owned('CloudNativePG', 'spec.postgresql.parameters of its Cluster')
  const provider = PROVIDERS.find(([role]) => found?.roles.includes(role))
  if (provider) return owned(provider[1], provider[2])
  return found?.isClosed ? owned('Another tool', 'that tool: allow_alter_system is off') : undefined
}

/** What the agent needs for any parameter: an expression that says whether it has it, and what to grant. */
const RIGHTS = [
  [`pg_has_role('pg_read_all_settings', 'usage')`, 'pg_read_all_settings'],
  [`has_table_privilege('pg_file_settings', 'select')`, 'select on pg_file_settings'],
  ...['pg_show_all_file_settings()', 'pg_reload_conf()'].map((name) => [
    `has_function_privilege('${name}', 'execute')`,
    `execute on function ${name}`,
  ]),
] as const

/** Statements for a superuser, in the agent's database. They let the role roll out these parameters. */
export function parameterGrants(role: string, names: readonly string[]): string[] {
  return [...RIGHTS.map(([, right]) => right), ...alterRight(names)].map((right) => grant(right, role))
}

/** Those of {@link parameterGrants} that the connected role lacks. @param names parameters that it may not alter */
export async function missingGrants(db: Database, names: readonly string[]): Promise<string[]> {
  const [{ role, held } = { role: '', held: [] }] = await rows<{ role: string; held: boolean[] }>(
    db,
    `select current_user as role, array[${RIGHTS.map(([isHeld]) => isHeld).join(', ')}] as held`,
  )
  return parameterGrants(role, names).filter((_, index) => held[index] !== true)
}

const alterRight = (names: readonly string[]): string[] =>
  names.length === 0 ? [] : [`alter system on parameter ${names.map(quoteName).join(', ')}`]
const grant = (right: string, role: string): string => `grant ${right} to ${quoteName(role)}`
