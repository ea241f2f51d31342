import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { viaColumns, viaOf } from '../../db/tables-file.ts'
import type { ShardedTable } from '../../db/tables-file.ts'
import { TRUNCATE_TRIGGER } from '../../stored/fence/fence-sql.ts'
import { OUR_COLUMN } from '../../stored/sql/child-sql.ts'
import { recordedColumn } from '../../stored/sql/kind-sql.ts'
import { isSame, WITH_PARTITIONS } from '../catalog.ts'
import type { Column, ParentKey, ReplicatedTable, Relation, Sharded, Via } from '../catalog.ts'
import { refused } from '../check/finding.ts'
import type { Finding } from '../check/finding.ts'
import { findReplicatedTable, findSharded } from '../check/table-findings.ts'
import { keysTo, readParentKey } from './parent-keys.ts'

// Resolves the tenant tables that the user's tables file lists, for `check` and `install`. A child table, such as
// `order_items`, names a foreign key column as `via`. `install` gives it a tenant column, which is filled from the parent
// row. The parent may be a child too. A table such as `addresses` may list several columns, one for each possible parent.

type Parent = Via['parents'][number]
/** A parent, before the table itself is known that may be one. */
type Link = ParentKey & { readonly parent?: Sharded }

/** Adds to each listed table the `via` that is recorded in the database, unless the tables file gives one. */
export async function withInstalledVia(
  db: Database,
  tables: readonly ShardedTable[],
): Promise<readonly ShardedTable[]> {
  if (!(await value(db, `select to_regclass('meridian.child_table')`))) return tables
  // `position` is read through JSON, because a database that has yet to be upgraded from 0.7.0 lacks that column.
  const installed = await rows<QualifiedName & { via: string[] }>(
    db,
    `select nspname as schema, relname as name, array_agg(v.attname::text order by to_jsonb(c) -> 'position') as via
     from meridian.child_table c join pg_class r on r.oid = relation join pg_namespace n on n.oid = relnamespace,
       lateral ${recordedColumn('via')} v
     group by 1, 2`,
  )
  return tables.map((table) => ({ ...viaOf(installed.find((each) => isSame(each, table))?.via ?? []), ...table }))
}

/** Each listed table as `install` will leave it, or why it cannot be sharded. Parents come before their children. */
export async function findTenantTables(
  db: Database,
  relations: readonly Relation[],
  tables: readonly ShardedTable[],
): Promise<(Sharded | Finding)[]> {
  const found = new Map<ShardedTable, Sharded | Finding>()
  const find = async (listed: ShardedTable, path: readonly ShardedTable[]): Promise<Sharded | Finding> => {
    const table = found.get(listed) ?? (await judge(listed, [...path, listed]))
    found.set(listed, table)
    return table
  }
  const judge = async (listed: ShardedTable, path: readonly ShardedTable[]): Promise<Sharded | Finding> => {
    const table = findReplicatedTable(relations, listed)
    if (listed.via === undefined || 'severity' in table) return findSharded(relations, listed)
    const parents: Link[] = []
    for (const via of viaColumns(listed)) {
      const parent = await parentBy(table, listed, via, path)
      if (typeof parent !== 'string') parents.push(parent)
      // An installed child is not refused, because a migration may have dropped its key or its parent. It keeps its tenant column.
      else if (!wasInstalled(table)) return refused('child', formatTable(table), parent)
    }
    if (parents.some(({ isOwn }) => !isOwn)) return childOf(db, table, listed, parents)
    const [own] = parents
    return own && !wasInstalled(table)
      ? refused('child', formatTable(table), isOwnParent(own.column))
      : findSharded(relations, listed)
  }
  /** The parent to which the column `via` refers, or why there is none. */
  const parentBy = async (
    table: Relation,
    listed: ShardedTable,
    via: string,
    path: readonly ShardedTable[],
  ): Promise<Link | string> => {
    if (via === listed.column) return `has ${via} as its tenant column, so it needs no "via".`
    const keys = keysTo(relations, table, tables)
    const { key, target } = keys.find((each) => each.key.columns.includes(via)) ?? {}
    if (key === undefined || target === undefined) {
      if (via.includes(',')) return `has no foreign key on "${via}". Write several columns as a list: via: [${via}]`
      const others = keys.flatMap((each) => each.key.columns)
      const advice =
        others.length > 0
          ? `It has one on: ${others.join(', ')}.`
          : 'Add one, or list the table under "directory" or "global".'
      return `has no foreign key on ${via} to a table under "tables". ${advice}`
    }
    if (target === listed) return { ...(await readParentKey(db, table, via, key)), isOwn: true }
    if (path.includes(target)) return isOwnParent(via)
    const parent = await find(target, path)
    if ('severity' in parent) return `gets its tenant from ${formatTable(target)}, which is refused.`
    return { ...(await readParentKey(db, table, via, key)), parent }
  }
  for (const listed of tables) await find(listed, [])
  return [...found.values()]
}

const isOwnParent = (via: string): string =>
  `is its own parent by ${via}. Name a foreign key that leads to a table with a tenant column.`

/** Whether `install` has finished this table, and given it the triggers that refuse writes in the wrong region. */
const wasInstalled = ({ triggers }: Relation): boolean => triggers.some(({ name }) => name === TRUNCATE_TRIGGER)

/** The types of tenant columns. Among the parents' types, the last one can hold the tenants of all. */
const BY_WIDTH: readonly (string | null)[] = ['int2', 'int4', 'int8', 'varchar', 'text']

/** Describes a child table with the tenant column that it will have. A column comment marks a column that `install` has added. */
async function childOf(
  db: Database,
  table: ReplicatedTable,
  listed: ShardedTable,
  links: readonly Link[],
): Promise<Sharded | Finding> {
  const others = links.filter((link): link is Parent => link.parent !== undefined)
  const isMarked = await value<boolean>(
    db,
    `select exists (select from pg_attribute
       where attrelid in ${WITH_PARTITIONS} and attname = $3 and col_description(attrelid, attnum) = $4)`,
    [table.schema, table.name, listed.column, OUR_COLUMN],
  )
  const [present, isPending] = [table.columns.find(({ name }) => name === listed.column), !wasInstalled(table)]
  const notNull = others.some(
    ({ key, parent }) =>
      parent.tenant.notNull && table.columns.every((each) => each.notNull || !key.columns.includes(each.name)),
  )
  const widest = others
    .map(({ parent }) => parent.tenant)
    .reduce((a, b) => (BY_WIDTH.indexOf(b.builtIn) > BY_WIDTH.indexOf(a.builtIn) ? b : a))
  const added: Column = {
    ...widest,
    name: listed.column,
    notNull,
    isFixed: false,
    generatesUuid: false,
    sequence: null,
  }
  // A column of the application stays as it is.
  const tenant = present === undefined || (isMarked === true && isPending && !present.notNull) ? added : present
  const planned = { ...table, columns: [...table.columns.filter((each) => each !== present), tenant] }
  const sharded = findSharded([planned, ...table.partitions], listed)
  if ('severity' in sharded) return sharded
  const parents = links.map((link) => ({ parent: sharded, ...link }))
  return { ...sharded, via: { parents, present, isAdded: present === undefined || isMarked === true, isPending } }
}

/** The names of a child's parent tables, for a message: `carts or bills`. */
export const parentNames = ({ parents }: Via): string =>
  [...new Set(parents.map(({ parent }) => formatTable(parent)))].join(' or ')
