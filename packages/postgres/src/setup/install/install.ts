import { MeridianError } from '@meridian/topology'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { homeTenant, NO_TENANT } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { formatTable, quoteName, quoteTable, quoteText } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { copiedTables } from '../../db/tables-file.ts'
import type { ShardedTable, Tables } from '../../db/tables-file.ts'
import { agentSql } from '../../stored/agent-sql.ts'
import { choicesOf, readClaimSettings, storeClaimSettingsSql, withChoices } from '../../stored/claims/settings.ts'
import type { ClaimSettings } from '../../stored/claims/settings.ts'
import {
  fenceSql,
  ROW_TRIGGERS,
  rowTriggerSql,
  TRUNCATE_TRIGGER,
  truncateTriggerSql,
} from '../../stored/fence/fence-sql.ts'
import { deleteTriggerSql, hasGlobalRows, SKIP_TRIGGER } from '../../stored/global/global-triggers.ts'
import { findInstallation, SCHEMA_VERSION } from '../../stored/installation.ts'
import { GRANTS_SQL, PRIVILEGES_SQL } from '../../stored/privileges.ts'
import { COMPILE_CHILDREN } from '../../stored/sql/child-compile-sql.ts'
import { CHILD_SQL } from '../../stored/sql/child-sql.ts'
import { GUARD_TRIGGERS, guardTriggerSql } from '../../stored/sql/guard-sql.ts'
import { recordDirectorySql } from '../../stored/sql/kind-sql.ts'
import { MISSING_GUARDS, TABLE_GUARDS_SQL } from '../../stored/table-guards.ts'
import { childPlans } from '../children/child-steps.ts'
import {
  assertUpgradable,
  DROP_OLD_FUNCTIONS,
  MIGRATE_FENCE,
  MIGRATE_REQUESTS,
  migrationSteps,
} from '../migrate/migrate.ts'
import { hasOldTriggers } from '../migrate/old-triggers.ts'
import { MIGRATE_READ_CHECKS } from '../migrate/read-checks.ts'
import { ddlGuardStep } from './ddl-guard.ts'
import { DUMP_RIGHTS_SQL } from './dump-rights.ts'
import { runSteps } from './steps.ts'
import type { Step, StepOptions } from './steps.ts'
import { UPDATE_OF_STEP, useUpdateOfSql } from './update-of.ts'

// Plans and runs `meridian postgres install` in one database, while the application keeps running. It creates or upgrades:
// - the schema `meridian`, with the state of the agent, the process that manages the database;
// - on each replicated table the fence: triggers that refuse writes to tenants ("keys") that this database does not own;
// - the guard triggers, which skip replicated rows from a wrong source;
// - the tenant column of child tables, which is filled from their parent rows.
//
// Rows without a tenant are global: one region writes them, and all regions replicate them.

export interface InstallOptions extends StepOptions {
  /** The type of the tenant ids: bigint, uuid or text. */
  readonly keyType: KeyType
  /**
   * Admit writes to every tenant until a shard (a range of tenants with an owner) covers it. Until then, the tenant is called
   * unclaimed. Only the first installation decides this.
   */
  readonly adopt?: boolean
  /**
   * Whether unique values get claims, the global rows that keep them unique across regions. Only the first installation uses
   * this. By default, the agent asks the other databases.
   */
  readonly claims?: ClaimSettings | undefined
}

/**
 * Adds the missing triggers that let only the agent's role write Meridian's own tables. These are in use, so each gets a
 * transaction of its own (`parts`). `sql` only shows the user what the parts do.
 */
const TABLE_GUARDS_STEP: Step = {
  title: 'guard the tables of the schema meridian',
  sql: TABLE_GUARDS_SQL,
  async *parts(db: Database): AsyncIterable<Step> {
    for (const { name, sql } of await rows<{ name: string; sql: string }>(db, MISSING_GUARDS))
      yield { title: TABLE_GUARDS_STEP.title, sql, locks: name }
  },
}

/** Installs the fence and the agent's tables, or adds what is missing. It checks nothing: `check` comes first. */
export async function install(db: Database, tables: Tables, options: InstallOptions): Promise<void> {
  await assertUpgradable(db)
  await runSteps(db, await installSteps(db, tables, options), options)
}

/**
 * Plans the installation, as steps in this order:
 * 1. Create or upgrade the schema `meridian`.
 * 2. Add the triggers to each replicated table. Child tables come last, and first get their tenant column.
 * 3. Create the event triggers that refuse DDL in a single region.
 * 4. Record the tables, and mark the installation as complete.
 * 5. Where it is safe, let the triggers for a changed tenant fire only for `UPDATE OF` that column, which costs less.
 *
 * Each table has its own transaction, because a single one would hold one lock while it waits for the next.
 */
export async function installSteps(db: Database, file: Tables, options: InstallOptions): Promise<Step[]> {
  const { keyType, adopt } = options
  const before = await findInstallation(db)
  if (before !== undefined && (before.keyspace !== file.keyspace || before.keyType !== keyType)) {
    throw new MeridianError(
      'CONFIG_INVALID',
      `this database serves the keyspace ${before.keyspace} with ${before.keyType} keys. Uninstall that first`,
    )
  }
  const insertInstallation = `insert into meridian.installation (version, keyspace, key_type)
    values (${SCHEMA_VERSION}, ${quoteText(file.keyspace)}, '${keyType}');`
  // `meridian.shard` has the ranges of tenants that the fence admits. For `adopt`, it gets one row that spans all tenants: an
  // empty `end_key` has no limit, and `homeTenant` is the lowest tenant. The row has no shard id, so they are unclaimed.
  // `layout` is a counter that rises whenever a shard takes over some of them.
  const unclaimed = `insert into meridian.shard (start_key, end_key, low, layout)
    values ('', '', ${quoteText(homeTenant(keyType))}, 1);`
  const settings = before === undefined ? options.claims : await readClaimSettings(db)
  // The tables file may exempt single indexes from claims, or include some that are exempt by default.
  const claims = settings && withChoices(settings, await choicesOf(db, file))
  const initialRows =
    before === undefined
      ? [insertInstallation, ...(adopt ? [unclaimed] : []), ...(claims ? [storeClaimSettingsSql(claims)] : [])]
      : []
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
  const migration = before?.isOutdated ? await migrationSteps(db) : undefined
  // An upgrade takes two transactions. A running agent waits for the fence's tables while it has locks on its own tables,
  // so one transaction would seldom get the locks on both. Only its last step revokes privileges, which old triggers may need.
  const steps = migration
    ? [
        ...migration.first,
        step('upgrade the fence', fenceSql(keyType), MIGRATE_FENCE, GRANTS_SQL),
        step('upgrade the schema meridian', DROP_OLD_FUNCTIONS, agentSql(keyType), MIGRATE_REQUESTS, GRANTS_SQL),
        ...migration.last,
        step('switch the read checks on', MIGRATE_READ_CHECKS),
        TABLE_GUARDS_STEP,
      ]
    : [
        step(
          'create the schema meridian',
          fenceSql(keyType),
          agentSql(keyType),
          ...initialRows,
          PRIVILEGES_SQL,
          TABLE_GUARDS_SQL,
        ),
      ]
  // If there are global rows, two of Meridian's own tables are replicated too: the tombstones, which record deleted global
  // rows, and the claims, if they have ever been on.
  const hasTombstones = await hasGlobalRows(db, file)
  // `copied` has all replicated tables.
  const copied = copiedTables({ ...file, hasTombstones, hasClaims: hasTombstones && claims?.wasOn === true })
  const children = await childPlans(db, file.tables)
  for (const table of copied) {
    if (!children.some((child) => quoteTable(child.table) === quoteTable(table)))
      steps.push(...(await fenceSteps(db, keyType, table)))
  }
  if (children.length > 0) steps.push(step('prepare for child tables', CHILD_SQL, TABLE_GUARDS_SQL))
  for (const child of children) steps.push(...child.steps, ...(await fenceSteps(db, keyType, child.table, child)))
  steps.push(ddlGuardStep(file.keyspace))
  const listed = [
    ...copied.map((table) => `(${quoteText(quoteTable(table))}, ${quoteText(table.column)})`),
    ...file.shared.map((table) => `(${quoteText(quoteTable(table))}, null)`),
  ]
  const texts = (all: readonly string[]): string => `unnest(array[${all.map(quoteText).join(', ')}]::text[])`
  // An upgrade changes triggers, so forget the recorded state of the tables. Otherwise the agent could take that for a change
  // by hand, and distrust the replicated rows until they are compared. That comparison needs the other regions' agents, which
  // cannot connect while they run the previous release.
  const forgetTableStates = before?.isOutdated ? 'delete from meridian.seen;\n' : ''
  // The tables file's choices of which indexes get claims commit together with the list of tables, so the agent never claims an
  // exempt index of a new table.
  const storeChoices = claims && file.claims ? `${storeClaimSettingsSql(claims)}\n` : ''
  // A shared table, which the user fills alike everywhere, is listed with a NULL tenant column. A local table has each region's
  // own rows. `tenant_setting` has the application's own setting that names a session's tenant, if any. `COMPILE_CHILDREN`
  // regenerates the trigger functions of child tables, and `DUMP_RIGHTS_SQL` lets the tables' owners run pg_dump.
  steps.push({
    title: 'record the tables',
    sql: `${forgetTableStates}${storeChoices}delete from meridian.listed_table;
insert into meridian.listed_table values ${listed.join(', ')};
${['delete from meridian.directory_table;', ...(file.directory ?? []).map(recordDirectorySql)].join('\n')}
delete from meridian.local_table;
insert into meridian.local_table select ${texts((file.local ?? []).map(quoteTable))}::regclass;
delete from meridian.tenant_setting;
insert into meridian.tenant_setting select ${texts(file.setting === undefined ? [] : [file.setting])};
${COMPILE_CHILDREN};
update meridian.installation set complete = true, version = ${SCHEMA_VERSION};${PRIVILEGES_SQL}${DUMP_RIGHTS_SQL}`,
  })
  return [...steps, UPDATE_OF_STEP]
}

/**
 * The step that adds the missing triggers to a table and its partitions, or no step if they have all.
 *
 * @param planned the tenant column as earlier steps will leave it
 */
export async function fenceSteps(
  db: Database,
  keyType: KeyType,
  table: ShardedTable,
  planned?: { readonly isNullable: boolean },
): Promise<Step[]> {
  const missing = await missingTriggerSql(db, keyType, table, await partsOf(db, table), planned)
  if (missing.length === 0) return []
  // For a tenant table, let the triggers for a changed tenant fire only for `UPDATE OF` its column, where that is safe.
  if (table.column !== NO_TENANT) missing.push(useUpdateOfSql(quoteTable(table)))
  return [{ title: `fence ${formatTable(table)}`, sql: `${missing.join(';\n')};`, locks: quoteTable(table) }]
}

/** The statements that fence a table without any trigger and without partitions. */
export const allTriggerSql = (db: Database, keyType: KeyType, table: ShardedTable): Promise<string[]> =>
  missingTriggerSql(db, keyType, table, [])

/** Returns the statements that drop a table's outdated triggers, and create the missing ones. `parts` is from `partsOf`. */
async function missingTriggerSql(
  db: Database,
  keyType: KeyType,
  table: ShardedTable,
  parts: Awaited<ReturnType<typeof partsOf>>,
  planned?: { readonly isNullable: boolean },
): Promise<string[]> {
  const [column] = await rows<{ isNullable: boolean; isInteger: boolean }>(
    db,
    `select not attnotnull as "isNullable", atttypid = 'integer'::regtype as "isInteger"
     from pg_attribute where attrelid = to_regclass($1) and attname = $2`,
    [quoteTable(table), table.column],
  )
  const isNullable = planned?.isNullable ?? column?.isNullable
  // Triggers on an `integer` tenant column can do without a cast to bigint. The column of a child table (one with `via`) may
  // not exist yet, so its triggers always have the cast.
  const isInteger = keyType === 'bigint' && table.via === undefined && column?.isInteger === true
  const triggers = { ...rowTriggerSql(keyType, table, isNullable, isInteger), ...guardTriggerSql(table) }
  const present = parts[0]?.triggers ?? []
  // The tenant column has become nullable since the triggers were created, so they must now admit global rows.
  const lacksGlobal = isNullable === true && !parts[0]?.admitsGlobal
  const isOutdated = lacksGlobal || (await hasOldTriggers(db, table, present, isInteger))
  // Replace the fence's row triggers, the guard triggers, and the one that lets an UPDATE or DELETE skip other regions' rows
  // (`SKIP_TRIGGER`).
  const outdated = [...ROW_TRIGGERS, ...GUARD_TRIGGERS, SKIP_TRIGGER].filter(
    (name) => isOutdated && present.includes(name),
  )
  const currentTriggers = present.filter((name) => !outdated.includes(name))
  return [
    ...outdated.map((name) => `drop trigger ${quoteName(name)} on ${quoteTable(table)}`),
    ...[...ROW_TRIGGERS, ...GUARD_TRIGGERS]
      .filter((name) => !currentTriggers.includes(name))
      .flatMap((name) => triggers[name] ?? []),
    ...(await deleteTriggerSql(db, keyType, table, currentTriggers, isNullable === true)),
    // `parts` is empty for a table that an earlier step has yet to create, such as Meridian's table of deleted global rows.
    ...(parts.length === 0 ? [table] : parts.filter((part) => !part.triggers.includes(TRUNCATE_TRIGGER))).map(
      truncateTriggerSql,
    ),
  ]
}

/**
 * Reads the table, and then its partitions at all levels, each with the names of its triggers. `admitsGlobal` means that the
 * triggers handle rows without a tenant.
 */
function partsOf(
  db: Database,
  table: QualifiedName,
): Promise<(QualifiedName & { triggers: string[]; admitsGlobal: boolean })[]> {
  return rows(
    db,
    `select n.nspname as schema, c.relname as name, array(select tgname::text from pg_trigger where tgrelid = c.oid) as triggers,
       exists (select from pg_trigger where tgrelid = c.oid and tgfoid = to_regproc('meridian.at_global_commit')) as "admitsGlobal"
     from pg_class c join pg_namespace n on n.oid = c.relnamespace
     where c.oid = to_regclass($1) or c.oid in (select relid from pg_partition_tree(to_regclass($1)))
     order by c.oid <> to_regclass($1), 1, 2`,
    [quoteTable(table)],
  )
}
