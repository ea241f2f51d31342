import { EMPTY_KEY, MeridianError } from '@meridian/topology'
import { agentSql } from '../agent/agent-sql.ts'
import { GUARD_TRIGGERS, guardTriggerSql } from '../agent/sql/guard-sql.ts'
import { rows, value } from '../connection.ts'
import type { Database } from '../connection.ts'
import { fenceSql, ROW_TRIGGERS, rowTriggerSql, TRUNCATE_TRIGGER, truncateTriggerSql } from '../fence/fence-sql.ts'
import { tenantAtOrAbove } from '../keys.ts'
import type { KeyType } from '../keys.ts'
import { formatTable, quoteTable, quoteText } from '../quoting.ts'
import type { QualifiedName } from '../quoting.ts'
import type { ShardedTable, Tables } from '../tables-file.ts'
import { findInstallation, SCHEMA_VERSION } from './installation.ts'
import { runSteps } from './steps.ts'
import type { Step, StepOptions } from './steps.ts'

export interface InstallOptions extends StepOptions {
  readonly keyType: KeyType
  /** Admit writes to every key until a shard claims it. Only the first installation decides this. */
  readonly adopt?: boolean
}

/** Installs the fence and the agent's tables, or adds what is missing. It checks nothing: `check` comes first. */
export async function install(db: Database, tables: Tables, options: InstallOptions): Promise<void> {
  await runSteps(db, await installSteps(db, tables, options), options)
}

/** Each table has its own transaction. One for all would hold the first lock while it waits for the next. */
export async function installSteps(db: Database, file: Tables, { keyType, adopt }: InstallOptions): Promise<Step[]> {
  const before = await findInstallation(db)
  if (before !== undefined && (before.keyspace !== file.keyspace || before.keyType !== keyType)) {
    throw new MeridianError(
      'CONFIG_INVALID',
      `this database serves the keyspace ${before.keyspace} with ${before.keyType} keys. Uninstall that first`,
    )
  }
  const first = `insert into meridian.installation (version, keyspace, key_type)
    values (${SCHEMA_VERSION}, ${quoteText(file.keyspace)}, '${keyType}');`
  const unclaimed = `insert into meridian.shard (start_key, end_key, low, layout)
    values ('', '', ${quoteText(tenantAtOrAbove(keyType, EMPTY_KEY) ?? '')}, 1);`
  const own = before === undefined ? [first, ...(adopt ? [unclaimed] : [])] : []
  // What an administrator adds must belong to the agent's role too.
  const asOwner = await value<string>(
    db,
    `select format('set local role %s;', relowner::regrole) from pg_class
     where oid = to_regclass('meridian.installation') and pg_get_userbyid(relowner) <> current_user`,
  )
  const step = (title: string, ...sql: string[]): Step => ({
    title,
    sql: [...(asOwner ? [asOwner] : []), ...sql].join('\n'),
  })
  // Running agents wait for the locked fence while they read their own tables. One transaction would hardly get both.
  const steps = before?.isOutdated
    ? [step('upgrade the fence', fenceSql(keyType)), step('upgrade the schema meridian', agentSql(keyType))]
    : [step('create the schema meridian', fenceSql(keyType), agentSql(keyType), ...own)]
  for (const table of file.tables) steps.push(...(await fenceSteps(db, keyType, table)))
  const listed = [
    ...file.tables.map((table) => `(${quoteText(quoteTable(table))}, ${quoteText(table.column)})`),
    ...file.shared.map((table) => `(${quoteText(quoteTable(table))}, null)`),
  ]
  steps.push({
    title: 'record the tables',
    sql: `delete from meridian.listed_table;
insert into meridian.listed_table values ${listed.join(', ')};
update meridian.installation set complete = true, version = ${SCHEMA_VERSION};`,
  })
  return steps
}

/** None if the table and its partitions have all their triggers. */
export async function fenceSteps(db: Database, keyType: KeyType, table: ShardedTable): Promise<Step[]> {
  const triggers = { ...rowTriggerSql(keyType, table), ...guardTriggerSql(table) }
  const parts = await partsOf(db, table)
  const missing = [
    ...[...ROW_TRIGGERS, ...GUARD_TRIGGERS]
      .filter((name) => !parts[0]?.triggers.includes(name))
      .map((name) => triggers[name]),
    ...parts.filter((part) => !part.triggers.includes(TRUNCATE_TRIGGER)).map(truncateTriggerSql),
  ]
  if (missing.length === 0) return []
  return [{ title: `fence ${formatTable(table)}`, sql: `${missing.join(';\n')};`, locks: quoteTable(table) }]
}

/** The table, and then its partitions at all levels. */
function partsOf(db: Database, table: QualifiedName): Promise<(QualifiedName & { triggers: string[] })[]> {
  return rows(
    db,
    `select n.nspname as schema, c.relname as name, array(select tgname::text from pg_trigger where tgrelid = c.oid) as triggers
     from pg_class c join pg_namespace n on n.oid = c.relnamespace
     where c.oid = $1::regclass or c.oid in (select relid from pg_partition_tree($1::regclass))
     order by c.oid <> $1::regclass, 1, 2`,
    [quoteTable(table)],
  )
}
