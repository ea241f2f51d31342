import { codeOf, isMeridianError, MeridianError } from '@meridian/topology'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { NO_TENANT } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { formatTable, quoteTable, quoteText } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { SESSION_SETTINGS } from '../../db/session-settings.ts'
import { CLAIMS, TOMBSTONES, viaColumns } from '../../db/tables-file.ts'
import type { ShardedTable } from '../../db/tables-file.ts'
import { isSame, readRelations } from '../../setup/catalog.ts'
import { identityFindings } from '../../setup/check/identity-findings.ts'
import { findReplicatedTable, findSharded } from '../../setup/check/table-findings.ts'
import { childPlans } from '../../setup/children/child-steps.ts'
import { withInstalledVia } from '../../setup/children/find-children.ts'
import { readDirectory } from '../../setup/children/find-directory.ts'
import { fenceSteps } from '../../setup/install/install.ts'
import { migrateClaimsSql } from '../../stored/claims/index-sql.ts'
import { readClaimSettings } from '../../stored/claims/settings.ts'
import { TRUNCATE_TRIGGER } from '../../stored/fence/fence-sql.ts'
import { hasGlobalRows } from '../../stored/global/global-triggers.ts'
import { ASSERT_TOMBSTONES } from '../../stored/global/tombstone-sql.ts'
import { readInstallation } from '../../stored/installation.ts'
import type { Installation } from '../../stored/installation.ts'
import { PRIVILEGES_SQL } from '../../stored/privileges.ts'
import { ACCEPT_CHANGES } from '../../stored/sql/changes-sql.ts'
import { COMPILE_CHILDREN, ORIGINAL_NAME } from '../../stored/sql/child-compile-sql.ts'
import { CHILD_SQL } from '../../stored/sql/child-sql.ts'
import { recordDirectorySql, recordedColumn } from '../../stored/sql/kind-sql.ts'
import type { Filter } from '../../stored/state.ts'
import { TABLE_GUARDS_SQL } from '../../stored/table-guards.ts'
import { conditionsOf } from '../../streams/steps/publications.ts'
import { FORGET_DROPPED } from '../listed-tables.ts'
import { OF_APPLICATION, PUBLICATIONS } from './enter.ts'
import type { Before } from './enter.ts'
import { interleaveOnly, returnSequences } from './sequences.ts'

// Settling adapts Meridian's own objects to what a migration of `meridian schema run` has done. It runs in each database,
// inside the migration's transaction just before the commit. It runs again if a database has missed the commit, and replays the
// transaction. Without it, a table that the migration creates would be writable in every region and replicated to none.
//
// A tenant table is distributed by its tenant column, and a child is a tenant table that gets this column from its parent
// through a foreign key. A global table is replicated whole, with tombstones that record deletes. Shared tables (equal
// everywhere) and local tables are not replicated. The fence is the triggers that let only a row's owning region write it.
//
// `meridian.listed_table` has the tenant, global and shared tables: `tenant_column` is empty for a global table, and NULL for a shared
// one. `Before` is what the catalog said at the start of the transaction, which then switched Meridian's publications off.

const IN_FAILED_TRANSACTION = '25P02'

/** The kind of a new table, or the new kind of an existing one. */
export interface Decision extends QualifiedName {
  readonly kind: 'tenant' | 'directory' | 'global' | 'local' | 'shared'
  /** The tenant column, if this is a tenant table, or a directory table without `via`. */
  readonly column?: string
  /** The columns of the foreign keys to the parents, if this is a child. */
  readonly via?: NonNullable<ShardedTable['via']>
  /** The reason for the decision, which is shown to the user. */
  readonly why: string
}

/**
 * SQL for the tables that this transaction has locked in a mode that meets the condition `modes`. A partition counts as its
 * root. OIDs up to 16383 belong to the system catalogs.
 */
export const lockedSql = (
  modes: string,
): string => `select coalesce(pg_partition_root(relation), relation)::oid from pg_locks
  where pid = pg_backend_pid() and relation > 16383 and mode ${modes}`

/** SQL for the tables that DDL of this transaction may have changed, judged by their lock modes. */
export const REDEFINED = lockedSql(`not in ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock')`)

/** SQL that replaces the migration tool's settings with Meridian's for the rest of the transaction. */
export const OWN_SETTINGS: string = Object.entries({ ...SESSION_SETTINGS, lock_timeout: '3s' })
  .map(([name, text]) => `select from pg_catalog.set_config('${name}', ${quoteText(text)}, true)`)
  .join(';')

/**
 * SQL that removes a table's fence and its publication entries, which depend on its tenant column. {@link settle} restores
 * them. The triggers that fill a child's tenant column stay: they run `follow_parent`, or a numbered copy of it.
 */
export const unfenceSql = (table: string): string =>
  `do ${quoteText(`
declare
  relation regclass := ${table};
  statement text;
begin
  for statement in
    select format('drop trigger %I on %s', tgname, relation) from pg_trigger join pg_proc p on p.oid = tgfoid
      where tgrelid = relation and pronamespace = 'meridian'::regnamespace and ${ORIGINAL_NAME} <> 'follow_parent'
    union all select format('alter publication %I drop table only %s', pubname, relation) from ${PUBLICATIONS}
      and oid in (select prpubid from pg_publication_rel where prrelid = relation)
  loop execute statement; end loop;
end`)}`

const refusal = (table: QualifiedName, message: string): MeridianError =>
  new MeridianError('INVALID_ARGUMENT', `the table ${formatTable(table)}: ${message}`)

/** What {@link settle} has found out and done in one database. */
export interface Settled {
  /** What the schema `meridian` records after settling, such as the replicated tables and the type of the tenant ids. */
  readonly installation: Installation
  /** The statements that were run. They name no OID, so other databases can reuse them. */
  readonly statements: readonly string[]
  /** The transaction has altered or restarted a sequence, so each database must compute where its own continues. */
  readonly altersSequences: boolean
}

/**
 * Settles one database, in these steps:
 * 1. Update the list of tables: remove dropped ones, and add those in `decisions`.
 * 2. Regenerate the trigger functions of existing children, which have static SQL for their parents.
 * 3. For each replicated table that DDL may have changed: fill the tenant column if it is a new child, set the replica
 *    identity, and add the missing triggers of the fence.
 * 4. Adapt the claims, the rows that reserve a unique value in all regions.
 * 5. Return the sequences, which all databases ran alike during the migration, to this database's own values.
 * 6. Switch the publications on again.
 *
 * @param offset this database's index among all, which decides the values that its sequences generate
 * @throws MeridianError INVALID_ARGUMENT if a table could not be replicated any more
 */
export async function settle(
  db: Database,
  before: Before,
  decisions: readonly Decision[],
  offset: number,
): Promise<Settled> {
  const statements: string[] = []
  const run = async (sql: string): Promise<void> => {
    statements.push(sql)
    await db.query(sql)
  }
  await db.query(beginSql(before, decisions))
  await run(`${FORGET_CHILDREN}; ${COMPILE_CHILDREN}`)
  const installation = await readInstallation(db)
  await assertDirectory(db, installation)
  const { keyType } = installation
  // Each child's foreign key column (`via`) comes from a new decision, or else from what the database has recorded.
  const tenantTables = await withInstalledVia(
    db,
    installation.tables.map((table) => {
      const via = decisions.find((each) => isSame(each, table))?.via
      return { ...table, ...(via !== undefined && { via }) }
    }),
  )
  // With the first global rows, Meridian's own global tables begin to replicate: the tombstones and the claims.
  const gainsTombstones =
    !installation.hasTombstones && (await hasGlobalRows(db, { ...installation, tables: tenantTables }))
  if (gainsTombstones) await run(listSql({ ...TOMBSTONES, kind: 'global' }))
  // `wasOn`: claims are switched on, or have been.
  const gainsClaims = gainsTombstones && (await readClaimSettings(db))?.wasOn === true
  if (gainsClaims) await run(listSql({ ...CLAIMS, kind: 'global' }))
  // Every fenced table has the trigger that refuses TRUNCATE, so that trigger shows whether the fence is present.
  const redefined = await rows<ShardedTable & { isFenced: boolean }>(
    db,
    `select nspname as schema, relname as name, tenant_column as column,
       exists (select from pg_trigger where tgrelid = c.oid and tgname = '${TRUNCATE_TRIGGER}') as "isFenced"
     from meridian.listed_table join pg_class c on c.oid = relation join pg_namespace n on n.oid = relnamespace
     where tenant_column is not null and c.oid in (${REDEFINED}) order by 1, 2`,
  )
  const tables = redefined.map((table) => ({ ...tenantTables.find((each) => isSame(each, table)), ...table }))
  const children = tables.filter(({ via, isFenced }) => via !== undefined && !isFenced)
  if (children.length > 0) await fillChildren(db, tenantTables, children, run)
  if (tables.length > 0) await ensureReplicaIdentity(db, keyType, tables, run)
  for (const table of tables) for (const { sql } of await fenceSteps(db, keyType, table)) await run(sql)
  // A migration writes no claims. So add the missing claim triggers, and have the values in the written tables claimed
  // afterwards.
  if (installation.hasClaims || gainsClaims)
    await run(migrateClaimsSql(lockedSql(`in ('RowExclusiveLock', 'AccessExclusiveLock')`)))
  const altersSequences = await returnSequences(db, before, offset)
  // Nothing else has changed the list of tables since it was read.
  const settled: Installation = gainsTombstones
    ? { ...installation, hasTombstones: true, hasClaims: gainsClaims }
    : installation
  await republish(db, before, settled)
  return { installation: settled, statements, altersSequences }
}

/**
 * Settles a further database by reusing the result `first` of {@link settle} for the same transaction. Unless sequences or
 * the list of tables have changed, this takes one round trip, including `read`.
 *
 * @param db a pipelined connection
 * @param read the caller's queries, which see the settled tables
 */
export async function settleLike<T>(
  db: Database,
  before: Before,
  decisions: readonly Decision[],
  offset: number,
  first: Settled,
  read: () => Promise<T>,
): Promise<T> {
  const [, found] = await together([
    db.query([beginSql(before, decisions), ...first.statements].join(';\n')),
    read(),
    // `interleaveOnly` is the shortcut that only gives new sequences this database's offset.
    (first.altersSequences ? returnSequences : interleaveOnly)(db, before, offset),
    republish(db, before, first.installation),
    assertSettled(db, before),
  ])
  return found
}

/**
 * A query for a new, attached or detached table that has no kind, or a new partition of a replicated table that has no fence.
 * `$1` has an array for each table that existed before the transaction, by OID, whose element 2 says if it was a partition.
 */
const UNSETTLED = `select nspname as schema, relname as name from pg_class c join pg_namespace n on n.oid = relnamespace
  where relkind in ('r', 'p') and relispartition::text is distinct from $1::jsonb -> c.oid::text ->> 2 and ${OF_APPLICATION}
    and case when relispartition
      then pg_partition_root(c.oid) in (select relation from meridian.listed_table where tenant_column is not null)
        and not exists (select from pg_trigger where tgrelid = c.oid and tgname = '${TRUNCATE_TRIGGER}')
      else c.oid not in (select relation from meridian.listed_table union all select relation from meridian.local_table) end
  order by 1, 2 limit 1`

/** The reused statements cover only the tables of the first database. DDL that depends on rows may have made others here. */
async function assertSettled(db: Database, { tables }: Before): Promise<void> {
  const [table] = await rows<QualifiedName>(db, UNSETTLED, [JSON.stringify(tables)])
  if (table !== undefined)
    throw refusal(table, 'it would exist in some databases only. DDL must not depend on rows that differ by region')
}

/** Export and erasure could no longer find a tenant's rows in a directory table that has lost its tenant column or its parent. */
async function assertDirectory(db: Database, installation: Installation): Promise<void> {
  await readDirectory(db, installation).catch((error: unknown) => {
    if (!isMeridianError(error, 'CONFIG_INVALID')) throw error
    const advice = `First give it another --column or --via: meridian schema kind ${installation.keyspace} TABLE --to directory`
    throw new MeridianError('INVALID_ARGUMENT', `after this change, the directory table ${error.message} ${advice}`)
  })
}

/** Awaits all pipelined queries, so that none is sent after the rollback. Throws the error that aborted the transaction. */
async function together<T extends readonly Promise<unknown>[] | []>(
  all: T,
): Promise<{ [K in keyof T]: Awaited<T[K]> }> {
  const failed = (await Promise.allSettled(all)).flatMap((each) => (each.status === 'rejected' ? [each.reason] : []))
  if (failed.length > 0) throw failed.find((error) => codeOf(error) !== IN_FAILED_TRANSACTION) ?? failed[0]
  return Promise.all(all)
}

/**
 * SQL for step 1 of {@link settle}. `ASSERT_TOMBSTONES` fails if the migration has renamed a table or key column whose name is
 * stored in a tombstone.
 */
const beginSql = (before: Before, decisions: readonly Decision[]): string =>
  [OWN_SETTINGS, ASSERT_TOMBSTONES, relistSql(before), ...decisions.map(listSql), enableTriggersSql(before)].join(';')

/**
 * SQL that updates Meridian's lists for tables that were dropped, became partitions, or had their tenant column renamed.
 * `tenants` has the attribute number of each table's tenant column, which a rename does not change.
 */
const relistSql = ({ tenants }: Before): string => `${FORGET_DROPPED};
  delete from meridian.listed_table where (select relispartition from pg_class where oid = relation);
  delete from meridian.local_table where (select not relispartition from pg_class where oid = relation) is not true;
  delete from meridian.filled_table;
  delete from meridian.directory_table where relation not in (select relation from meridian.listed_table);
  update meridian.directory_table c set source_column = (select attname from ${recordedColumn('source')} renamed)
  where source_column <> (select attname from ${recordedColumn('source')} renamed);
  update meridian.listed_table set tenant_column = attname from pg_attribute
  where attrelid = relation and attnum = (${quoteText(JSON.stringify(tenants))}::jsonb ->> attrelid::text)::int
    and not attisdropped and attname <> tenant_column`

/**
 * SQL that stops treating a table as a child if it has neither its fence nor a foreign key to a tenant table on its `via`
 * column any more. It is then fenced again as a plain tenant table.
 */
const FORGET_CHILDREN = `delete from meridian.child_table c
  where not exists (select from pg_trigger where tgrelid = c.relation and tgname = '${TRUNCATE_TRIGGER}')
    and not exists (select from ${recordedColumn('via')} v join pg_constraint on conrelid = c.relation and v.attnum = any(conkey)
      join meridian.listed_table parent on parent.relation = confrelid and parent.tenant_column <> '')`

/** SQL that records a table's kind. `filled_table` says that every database has the rows, so no initial copy is needed. */
function listSql(table: Omit<Decision, 'why'>): string {
  const { kind, column = NO_TENANT } = table
  const relation = `${quoteText(quoteTable(table))}::regclass`
  if (kind === 'local') return `insert into meridian.local_table values (${relation})`
  if (kind === 'shared') return `insert into meridian.listed_table values (${relation}, null)`
  return `${unfenceSql(relation)};
    lock table ${quoteTable(table)} in share row exclusive mode;
    insert into meridian.filled_table values (${relation});
    insert into meridian.listed_table values (${relation}, ${quoteText(kind === 'tenant' ? column : NO_TENANT)})
      on conflict (relation) do update set tenant_column = excluded.tenant_column;
    ${directorySql(table)}`
}

/** SQL that records whether a replicated table is a directory table. Replication does not know the difference. */
export const directorySql = (table: Omit<Decision, 'why'>): string =>
  table.kind === 'directory'
    ? recordDirectorySql(table)
    : `delete from meridian.directory_table where relation = ${quoteText(quoteTable(table))}::regclass`

/**
 * SQL that restores the modes of Meridian's triggers, which a migration's `DISABLE` or `ENABLE TRIGGER ALL` may have changed.
 * `replicaTriggers` has the OIDs of those that were `ENABLE REPLICA` before the transaction.
 */
const enableTriggersSql = ({ replicaTriggers }: Before): string => `do $$
declare
  statement text;
begin
  for statement in
    select format('alter table %s enable %s trigger %I', tgrelid::regclass, case when is_replica then 'replica' end, tgname)
    from pg_trigger t join pg_proc p on p.oid = tgfoid, lateral (select t.oid = any('{${replicaTriggers.join()}}') as is_replica) was
    where pronamespace = 'meridian'::regnamespace and case when is_replica then tgenabled <> 'R' else tgenabled = 'D' end
  loop execute statement; end loop;
end $$`

/** CONCURRENTLY is not allowed inside a transaction, and these statements run in the migration's. */
const withoutConcurrently = (sql: string): string => sql.replace(/^((?:create unique|drop) index) concurrently/, '$1')

/** Adds and fills the tenant column of new child tables, as `meridian postgres install` does, but inside this transaction. */
async function fillChildren(
  db: Database,
  all: readonly ShardedTable[],
  children: readonly QualifiedName[],
  run: (sql: string) => Promise<void>,
): Promise<void> {
  // Create Meridian's tables and functions for children, if they are missing.
  await run(CHILD_SQL)
  // The step that fills the column sets `session_replication_role`, which must not last for the rest of the transaction.
  for (const { table, steps } of await childPlans(db, await withAncestors(db, all, children)))
    if (children.some((each) => isSame(each, table)))
      for (const { sql } of steps) await run(`${withoutConcurrently(sql)}; set local session_replication_role = origin`)
  // Meridian's new objects get their privileges, and the triggers that keep other roles from writing its tables.
  await run(PRIVILEGES_SQL + TABLE_GUARDS_SQL)
}

/** Returns the children and the tables from which they get their tenant. Planning any other child would only add round trips. */
async function withAncestors(
  db: Database,
  all: readonly ShardedTable[],
  children: readonly QualifiedName[],
): Promise<ShardedTable[]> {
  const links = all.flatMap((table) => viaColumns(table).map((via) => ({ child: quoteTable(table), via })))
  const found = await rows<QualifiedName>(
    db,
    `with recursive link as materialized (
       select child, coalesce(pg_partition_root(confrelid), confrelid::regclass) as parent
       from unnest($2::regclass[], $3::name[]) listed (child, via) join pg_attribute on attrelid = child and attname = via
         join pg_constraint on conrelid = child and contype = 'f' and attnum = any(conkey)
     ), needed (relation) as (select unnest($1::regclass[]) union select parent from needed join link on child = relation)
     select nspname as schema, relname as name from needed join pg_class c on c.oid = relation join pg_namespace n on n.oid = relnamespace`,
    [children.map(quoteTable), links.map(({ child }) => child), links.map(({ via }) => via)],
  )
  return all.filter((table) => found.some((each) => isSame(each, table)))
}

/** Gives the tables the replica identity that `postgres check` would ask for. */
async function ensureReplicaIdentity(
  db: Database,
  keyType: KeyType,
  tables: readonly ShardedTable[],
  run: (sql: string) => Promise<void>,
): Promise<void> {
  const relations = await readRelations(db, tables)
  for (const table of tables) {
    const found = table.column === NO_TENANT ? findReplicatedTable(relations, table) : findSharded(relations, table)
    // A result with a `severity` is not the table, but the reason why it cannot be replicated.
    if ('severity' in found) {
      const columns = relations.find((each) => isSame(each, table))?.columns ?? []
      const isLost = found.code === 'tenant-column' && !columns.some(({ name }) => name === table.column)
      throw refusal(table, isLost ? `it would lose its tenant column ${table.column}` : found.message)
    }
    if ('keyType' in found && found.keyType !== keyType)
      throw refusal(table, `the type of ${table.column} does not fit the ${keyType} keys of the keyspace`)
    if ([found, ...found.partitions].some(({ unlogged, kind }) => kind === 'f' || (unlogged && kind === 'r')))
      throw refusal(table, 'an unlogged or foreign table cannot be copied')
    // `[]` ignores the application's own publications, and `true` asks for the SQL of the fix.
    for (const { severity, message, fix } of await identityFindings(db, found, [], true)) {
      if (severity !== 'refused') continue
      if (fix.length === 0) throw refusal(table, message)
      await run(fix.map(withoutConcurrently).join(';'))
    }
  }
}

/** A `FROM ... WHERE` fragment for the publications whose tables differ from the replicated tables in Meridian's list. */
const OUTDATED = `${PUBLICATIONS} and array(select prrelid from pg_publication_rel where prpubid = pg_publication.oid order by 1)
  <> array(select relation::oid from meridian.listed_table where tenant_column is not null order by 1)`

/**
 * SQL that, if `condition` holds, makes the WAL senders read the publications again. It also records the tables' present state
 * as expected, so that the migration does not count as a change by hand.
 */
const announceSql = (condition: string): string =>
  `select meridian.announce(pubname, meridian.stamp_of(pubname)) from ${PUBLICATIONS} and ${condition}; ${ACCEPT_CHANGES} where ${condition}`

/**
 * Switches the publications on again, with the new list of tables. It also renews their stamps, the fingerprints that reveal a
 * change by hand, so that no subscriber takes the migration for a reason to distrust its rows. That is done only for the
 * `untouched` publications, whose stamps were right before the transaction.
 */
async function republish(db: Database, { untouched }: Before, installation: Installation): Promise<void> {
  const [outdated] = await together([
    rows<{ name: string; keys: Filter['keys'] | null }>(
      db,
      `with restamped as (update meridian.stamp set own = meridian.stamp_of(name) where name = any($1))
       select pubname as name, (select keys from meridian.filter where name = pubname) from ${OUTDATED}`,
      [untouched],
    ),
    db.query(announceSql(`not exists (select from ${OUTDATED})`)),
  ])
  if (outdated.length === 0) return
  // `meridian.publish` gives a publication the present tables. Their row filters are rebuilt from `keys`, the ranges of tenants
  // that the publication sends.
  const published = outdated.map(({ name, keys }) => {
    const conditions = keys === null ? 'null' : quoteText(JSON.stringify(conditionsOf(installation, keys)))
    return `select meridian.publish(${quoteText(name)}, ${conditions});`
  })
  await db.query(published.join('') + announceSql('true'))
}
