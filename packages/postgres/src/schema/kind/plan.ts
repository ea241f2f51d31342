import { EVERY_KEY, shellWord } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { minus } from '../../db/key-sets.ts'
import { formatTable, quoteTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import type { Tables } from '../../db/tables-file.ts'
import { installedTables } from '../../setup/adopt/installed-tables.ts'
import { readRelations } from '../../setup/catalog.ts'
import type { Relation, Sharded } from '../../setup/catalog.ts'
import type { Finding } from '../../setup/check/finding.ts'
import { foreignKeyFindings } from '../../setup/check/foreign-key-findings.ts'
import { identityFindings } from '../../setup/check/identity-findings.ts'
import { findTenantTables } from '../../setup/children/find-children.ts'
import { findDirectory } from '../../setup/children/find-directory.ts'
import { readMaterializedViews } from '../../stored/materialized-views.ts'
import { OUR_COLUMN } from '../../stored/sql/child-sql.ts'
import { heldBy } from '../run/login/databases.ts'
import type { Databases, Member } from '../run/login/databases.ts'
import { changesOf, named, refusal, withChanges } from './changes.ts'
import type { KindChange, KindRequest } from './changes.ts'

// Finds out whether tables can get another kind, and what that does to each database. It changes nothing, so it is also the
// dry run of `meridian schema kind`.

export interface KindPlan {
  readonly changes: readonly KindChange[]
  /** The tenant tables that every region will have in full. */
  readonly gathered: readonly Sharded[]
  /**
   * The tables whose rows get tenants, as they will be, with parents first. That includes the children of a table that gets
   * other parents, because they follow its rows.
   */
  readonly divided: readonly Sharded[]
  /** The databases that lack some tenants. They get these tenants' rows of `gathered`, and delete those of `divided`. */
  readonly partial: readonly Member[]
  /** What the operator should know beforehand. */
  readonly warnings: readonly string[]
}

export const lackedBy = ({ state }: Member): KeyRange[] => minus([EVERY_KEY], heldBy(state))

const namesOf = (tables: readonly QualifiedName[]): string => tables.map(formatTable).join(', ')

/** @throws MeridianError INVALID_ARGUMENT with the step that would make the change possible */
export async function planKinds(databases: Databases, request: KindRequest): Promise<KindPlan> {
  await databases.awaitReady()
  const { changes, after, relations, present, planned, warnings } = await databases.nearest.control.use((db) =>
    planCatalog(db, databases, request),
  )
  const gathered = present.filter((table) => named(changes, table) && !named(planned, table))
  const divided: Sharded[] = []
  for (const table of planned) {
    const follows = !table.tenant.notNull && table.via?.parents.some(({ parent }) => divided.includes(parent))
    if (follows || named(changes, table)) divided.push(table)
  }
  const partial = databases.members.filter((member) => lackedBy(member).length > 0 && heldBy(member.state).length > 0)
  const plan = { changes, gathered, divided, partial, warnings }
  await assertPlacement(databases, plan)

  // A foreign key that crosses tenants shows only in a database that has both, so each is asked.
  const isMoved = (table: QualifiedName): boolean =>
    named([...gathered, ...divided], named(relations, table)?.root ?? table) !== undefined
  const withKeys = relations.map((table) => ({
    ...table,
    foreignKeys: table.foreignKeys.filter(({ target }) => isMoved(table) || isMoved(target)),
  }))
  const found = (await databases.each((db) => foreignKeyFindings(db, withKeys, after, planned))).flat()
  assertNone(found.filter(({ severity }) => severity === 'refused'))
  return { ...plan, warnings: [...warnings, ...new Set(found.map(textOf))] }
}

const textOf = ({ subject, message }: Finding): string => `${subject}: ${message}`

function assertNone(findings: readonly Finding[]): void {
  if (findings.length > 0) throw refusal([...new Set(findings.map(textOf))].join('\n'))
}

function withoutFindings<T extends Relation>(all: readonly (T | Finding)[]): T[] {
  assertNone(all.filter((each) => 'severity' in each))
  return all.flatMap((each) => ('severity' in each ? [] : [each]))
}

interface CatalogPlan extends Pick<KindPlan, 'changes' | 'warnings'> {
  readonly after: Tables
  readonly relations: readonly Relation[]
  /** The tenant tables before and after the changes. */
  readonly present: readonly Sharded[]
  readonly planned: readonly Sharded[]
}

/** The part of the plan that is the same in all databases. */
async function planCatalog(db: Database, { keyType }: Databases, request: KindRequest): Promise<CatalogPlan> {
  const [listed, installed] = await Promise.all([installedTables(db), readRelations(db)])
  const changes = changesOf(listed, installed, request)
  const after = withChanges(listed, changes)
  if (after.tables.length === 0) throw refusal('a keyspace needs at least one tenant table')
  const present = withoutFindings(await findTenantTables(db, installed, listed.tables))
  assertChildrenFollow(listed, present, changes, request)
  // Without its triggers, a table is judged as strictly as before its first installation.
  const relations = installed.map((table) => (named(changes, table) ? { ...table, triggers: [] } : table))
  const planned = withoutFindings(await findTenantTables(db, relations, after.tables))
  withoutFindings(await findDirectory(db, relations, { ...after, keyType }))

  const warnings: string[] = []
  for (const { from, to, ...table } of changes) {
    const [subject, sharded] = [formatTable(table), named(planned, table)]
    if (sharded !== undefined) {
      if (sharded.keyType !== keyType)
        throw refusal(`${subject} has a tenant of ${sharded.tenant.type}, but the keys are of ${keyType}`)
      const found = await identityFindings(db, sharded, [], true)
      assertNone(found.filter(({ severity, fix }) => severity === 'refused' && fix.length === 0))
      if (sharded.via !== undefined && sharded.via.present === undefined)
        warnings.push(
          `${subject} gets the column ${to.column}. SELECT * then has one more, and COPY needs a column list.`,
        )
    } else if (from.kind === 'tenant' && from.via !== undefined) warnings.push(await columnWarning(db, table, from, to))
    if (to.kind === 'global')
      warnings.push(`${subject} belongs to no tenant any more, so export, erase and residency reports leave it out.`)
  }
  return { changes, after, relations, present, planned, warnings }
}

/** A child gets its tenant column from a tenant table. Its rows must not go to every region unless the operator has named it. */
function assertChildrenFollow(
  { keyspace }: Tables,
  present: readonly Sharded[],
  changes: readonly KindChange[],
  { to }: KindRequest,
): void {
  if (to === 'tenant') return
  const children: Sharded[] = []
  for (const table of present) {
    const losesParent = table.via?.parents.some(({ parent }) => named([...changes, ...children], parent))
    if (losesParent && !named(changes, table)) children.push(table)
  }
  if (children.length === 0) return
  const names = [...changes, ...children].map(formatTable).map(shellWord).join(' ')
  throw refusal(
    `a child table needs tenant tables as its parents, so ${namesOf(children)} must change too. ` +
      `If these rows may be in every region, run: meridian schema kind ${keyspace} ${names} --to ${to}`,
  )
}

/** Whether Meridian has added the column `$2` to the table `$1`, and the application's objects that use it. */
const COLUMN_USERS = `select col_description(attrelid, attnum) is not distinct from $3 as "isOurs",
    array(select distinct pg_describe_object(classid, objid, 0) from pg_depend
      where (refclassid, refobjid, refobjsubid) = ('pg_class'::regclass, attrelid, attnum) and classid <> 'pg_publication_rel'::regclass
        and (classid, objid) not in (
          select t.tableoid, t.oid from pg_trigger t join pg_proc p on p.oid = tgfoid where pronamespace = 'meridian'::regnamespace
          union all select tableoid, oid from pg_constraint where contype = 'n'
          union all select tableoid, oid from pg_class where relname ~ '_tenant_identity[0-9]*$')) as users
  from pg_attribute where attrelid = $1::regclass and attname = $2`

/** Nothing fills the tenant column of a former child. So Meridian's own is dropped, before a query could rely on it. */
async function columnWarning(
  db: Database,
  table: QualifiedName,
  { column }: KindChange['from'],
  to: KindChange['to'],
): Promise<string> {
  const [subject, values] = [formatTable(table), [quoteTable(table), column, OUR_COLUMN]]
  const [found] = await rows<{ isOurs: boolean; users: string[] }>(db, COLUMN_USERS, values)
  if (found?.isOurs !== true) return `Meridian no longer fills the column ${column} of ${subject}.`
  const loses = `${subject} loses the column ${column}, which Meridian has added`
  if (to.column === column) throw refusal(`${loses}. Leave out --column, so that it keeps its parents`)
  if (found.users.length > 0)
    throw refusal(`${loses}. First drop what uses it, with \`meridian schema run\`: ${found.users.join(', ')}`)
  return `${loses}. Afterwards restart applications that remember columns, as Rails does.`
}

/** Finds a table among `$1`, or one that they refer to, of which a deleted row's cascade still runs. */
const PENDING_DELETE = `select relation from meridian.tombstone, to_regclass(relation) deleted
  where coalesce(pg_partition_root(deleted), deleted) = any($1::regclass[])
    or deleted in (select confrelid from pg_constraint where coalesce(pg_partition_root(conrelid), conrelid) = any($1::regclass[]))
  limit 1`

/** Checks what can change at any time, so it runs again once the writes are paused. */
export async function assertPlacement(databases: Databases, { gathered, divided, partial }: KindPlan): Promise<void> {
  const moved = [...gathered, ...divided]
  if (moved.length === 0) return
  for (const { node, state } of databases.members) {
    // Rows that replication does not keep current would later be deleted, or used again, under the wrong kind.
    if (state.copies.some((copy) => !['leading', 'following'].includes(copy.state) && !('isEmpty' in copy)))
      throw refusal(
        `${node} has rows of a range that it neither owns nor follows. Try again when they are gone, or see: meridian status`,
      )
    const [first = EVERY_KEY] = heldBy(state)
    if (gathered.length > 0 && first.start !== EVERY_KEY.start)
      throw refusal(`${node} holds tenants, so it needs the global rows. Make its region a standby of the first range`)
  }
  await databases.each(async (db, member) => {
    const deleted = await value<string>(db, PENDING_DELETE, [moved.map(quoteTable)])
    if (deleted !== undefined)
      throw refusal(`the delete of a row of ${deleted} has not reached all regions. Try again in some seconds`)
    if (!partial.includes(member)) return
    // A view would keep the rows that this database deletes, or lack those that it gets.
    const oids = await value<number[]>(db, 'select $1::regclass[]::oid[]', [moved.map(quoteTable)])
    const views = (await readMaterializedViews(db)).filter(({ reads }) => reads.some((oid) => oids?.includes(oid)))
    if (views.length > 0)
      throw refusal(
        `the rows of ${member.node} would change under the materialized view ${namesOf(views)}. Drop it with \`meridian schema run\`, and create it again afterwards`,
      )
  })
}
