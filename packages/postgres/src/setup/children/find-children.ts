import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteName } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import type { ShardedTable } from '../../db/tables-file.ts'
import { TRUNCATE_TRIGGER } from '../../stored/fence/fence-sql.ts'
import { OUR_COLUMN, recordedColumn } from '../../stored/sql/child-sql.ts'
import { isSame, WITH_PARTITIONS } from '../catalog.ts'
import type { Column, ReplicatedTable, ForeignKey, Relation, Sharded } from '../catalog.ts'
import { refused } from '../check/finding.ts'
import type { Finding } from '../check/finding.ts'
import { findReplicatedTable, findSharded } from '../check/table-findings.ts'

// Resolves the tenant tables that the user's tables file lists, for `check` and `install`. A child table, such as
// `order_items`, names a foreign key column as `via`. `install` gives it a tenant column, which is filled from the parent
// row. The parent may be a child too.

/** Adds to each listed table the `via` that is recorded in the database, unless the tables file gives one. */
export async function withInstalledVia(
  db: Database,
  tables: readonly ShardedTable[],
): Promise<readonly ShardedTable[]> {
  if (!(await value(db, `select to_regclass('meridian.child_table')`))) return tables
  const installed = await rows<QualifiedName & { via: string }>(
    db,
    `select nspname as schema, relname as name, v.attname as via
     from meridian.child_table c join pg_class r on r.oid = relation join pg_namespace n on n.oid = relnamespace,
       lateral ${recordedColumn('via')} v`,
  )
  return tables.map((table) => ({ ...installed.find((each) => isSame(each, table)), ...table }))
}

/** Each listed table as `install` will leave it, or why it cannot be sharded. Parents come before their children. */
export async function findTenantTables(
  db: Database,
  relations: readonly Relation[],
  tables: readonly ShardedTable[],
): Promise<(Sharded | Finding)[]> {
  const found = new Map<ShardedTable, Sharded | Finding>()
  const parentOf = ({ target }: ForeignKey): ShardedTable | undefined => {
    const root = relations.find((each) => isSame(each, target))?.root ?? target
    return tables.find((each) => isSame(each, root))
  }
  const find = async (listed: ShardedTable, path: readonly ShardedTable[]): Promise<Sharded | Finding> => {
    const table = found.get(listed) ?? (await judge(listed, [...path, listed]))
    found.set(listed, table)
    return table
  }
  const judge = async (listed: ShardedTable, path: readonly ShardedTable[]): Promise<Sharded | Finding> => {
    const { via } = listed
    const table = findReplicatedTable(relations, listed)
    if (via === undefined || 'severity' in table) return findSharded(relations, listed)
    // An installed child is not refused, because a migration may have dropped its key or its parent. It keeps its tenant column.
    const refuse = (message: string): Sharded | Finding =>
      wasInstalled(table) ? findSharded(relations, listed) : refused('child', formatTable(table), message)
    if (via === listed.column) return refuse(`has ${via} as its tenant column, so it needs no "via".`)
    const [key] = table.foreignKeys
      .filter((each) => each.columns.includes(via) && parentOf(each) !== undefined)
      .toSorted((a, b) => a.columns.length - b.columns.length)
    const listedParent = key && parentOf(key)
    if (key === undefined || listedParent === undefined) {
      const others = table.foreignKeys.filter(parentOf).flatMap(({ columns }) => columns)
      const advice =
        others.length > 0 ? `It has one on: ${others.join(', ')}.` : 'Add one, or list the table as global.'
      return refuse(`has no foreign key on ${via} to a table under "tables". ${advice}`)
    }
    if (path.includes(listedParent))
      return refuse(`is its own parent by ${via}. Name a foreign key that leads to a table with a tenant column.`)
    const parent = await find(listedParent, path)
    if ('severity' in parent) return refuse(`gets its tenant from ${formatTable(listedParent)}, which is refused.`)
    return childOf(db, table, listed, { column: via, key, parent })
  }
  for (const listed of tables) await find(listed, [])
  return [...found.values()]
}

/** Whether `install` has finished this table, and given it the triggers that refuse writes in the wrong region. */
const wasInstalled = ({ triggers }: Relation): boolean => triggers.some(({ name }) => name === TRUNCATE_TRIGGER)

/** Describes a child table with the tenant column that it will have. A column comment marks a column that `install` has added. */
async function childOf(
  db: Database,
  table: ReplicatedTable,
  listed: ShardedTable,
  link: { column: string; key: ForeignKey; parent: Sharded },
): Promise<Sharded | Finding> {
  const { key, parent } = link
  const [{ operators, isMarked } = { operators: [], isMarked: false }] = await rows<{
    operators: string[]
    isMarked: boolean
  }>(
    db,
    `select array(select format('operator(%s.%s)', oprnamespace::regnamespace, oprname)
                  from unnest(conpfeqop) with ordinality u (id, place) join pg_operator o on o.oid = id order by place) as operators,
            exists (select from pg_attribute where attrelid = conrelid and attname = $4 and col_description(attrelid, attnum) = $5) as "isMarked"
     from pg_constraint where conrelid in ${WITH_PARTITIONS} and conname = $3 and conparentid = 0`,
    [table.schema, table.name, key.name, listed.column, OUR_COLUMN],
  )
  const [present, isPending] = [table.columns.find(({ name }) => name === listed.column), !wasInstalled(table)]
  const notNull =
    parent.tenant.notNull && table.columns.every((each) => each.notNull || !key.columns.includes(each.name))
  const added: Column = {
    ...parent.tenant,
    name: listed.column,
    notNull,
    isFixed: false,
    generatesUuid: false,
    sequence: null,
  }
  // A column of the application stays as it is.
  const tenant = present === undefined || (isMarked && isPending && !present.notNull) ? added : present
  const planned = { ...table, columns: [...table.columns.filter((each) => each !== present), tenant] }
  const sharded = findSharded([planned, ...table.partitions], listed)
  if ('severity' in sharded) return sharded
  const names = (row: string, other: string): string[] =>
    key.columns.map(
      (name, at) => `${other}.${quoteName(key.targetColumns[at] ?? '')} ${operators[at]} ${row}.${quoteName(name)}`,
    )
  return { ...sharded, via: { ...link, present, isPending, joins: (row, other) => names(row, other).join(' and ') } }
}
