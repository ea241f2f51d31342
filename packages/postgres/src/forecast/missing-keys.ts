// Finds the keys that a schema may lack, and with which the proxy could tell a statement's tenant. For example, Rails declares no
// foreign key for `comments.post_id` by default, so `where post_id = 7` may reach any tenant.

import { quoteName, quoteTable } from '../db/quoting.ts'
import type { QualifiedName } from '../db/quoting.ts'
import type { StatementAnalysis } from '../statements/analysis.ts'
import type { Catalog, Table } from '../statements/catalog.ts'
import type { Filter } from '../statements/probe-plan.ts'

/** A foreign key of one column, between two tenant tables. */
export interface MissingKey {
  readonly table: Table
  readonly column: string
  readonly target: Table
  readonly targetColumn: string
  /** The key exists, but is not one of its table's parents. */
  readonly isDeclared?: boolean
}

/** These columns refer to another row of their own table. */
const OF_OWN_TABLE: ReadonlySet<string> = new Set(['parent_id', 'root_id'])

const tableOf = ({ tables }: Catalog, { schema, name }: QualifiedName): Table | undefined =>
  tables.get(name)?.find(({ stored }) => stored.schema === schema)

const leavesOf = (filter: Filter): Filter[] => ('parts' in filter ? filter.parts.flatMap(leavesOf) : [filter])

/**
 * Returns the indexes with which a statement that compares a unique column by `upper` or `lower` could find its tenant.
 * `probePlan` is set if the statement's values name no tenant, and has its conditions (`filter`) for each mention (use) of a
 * table.
 */
export function missingIndexes({ probePlan }: StatementAnalysis, catalog: Catalog): string[] {
  return (probePlan?.uses ?? []).flatMap(({ table, tenant, pins, filter }) => {
    // Skip a table that has no tenant column, or whose tenants the statement names already (`pins`).
    if (tenant === undefined || pins !== undefined || filter.kind !== 'and') return []
    // `keys` are the columns that are unique by themselves. `ofColumn` is the function around a column, `upper` or `lower`.
    const keys = tableOf(catalog, table)?.keys
    return filter.parts.flatMap((part) =>
      part.kind === 'comparison' && part.operator === '=' && part.ofColumn && keys?.has(part.column)
        ? `create unique index on ${quoteTable(table)} (${part.ofColumn}(${quoteName(part.column)}));`
        : [],
    )
  })
}

/**
 * Returns the foreign keys that a statement suggests: by its joins, or else by the names of the columns that it mentions.
 *
 * @param tables the tenant tables of the statement
 * @param words the names in the statement's text
 */
export function suggestedKeys(
  { probePlan }: StatementAnalysis,
  catalog: Catalog,
  tables: readonly Table[],
  words: ReadonlySet<string>,
): MissingKey[] {
  const uses = probePlan?.uses ?? []
  const joined = uses.flatMap((use) =>
    leavesOf(use.filter).flatMap((leaf) => {
      if (leaf.kind !== 'join') return []
      const [own, other] = [use, uses[leaf.source.use]].map((each) => each && tableOf(catalog, each.table))
      if (own === undefined || other === undefined) return []
      return [
        { table: own, column: leaf.column, target: other, targetColumn: leaf.source.column },
        { table: other, column: leaf.source.column, target: own, targetColumn: leaf.column },
      ]
    }),
  )
  const named = tables.flatMap((table) =>
    [...table.columns.keys()].flatMap((column) => {
      const target = words.has(column) ? targetByName(table, column, catalog) : undefined
      return target === undefined ? [] : { table, column, target, targetColumn: 'id' }
    }),
  )
  const byColumn = Map.groupBy(
    [...joined, ...named].filter(isPossible),
    (key) => `${key.table.stored.id} ${key.column}`,
  )
  // A column that the statement joins to two tables can have no foreign key.
  return [...byColumn.values()].flatMap((keys) =>
    keys.every(({ target }) => target === keys[0]?.target) ? keys.slice(0, 1) : [],
  )
}

/**
 * Returns the table to which a column such as `category_id` refers by the conventions of ORMs: `category` or `categories`. If
 * there is none, it is the one to which all foreign keys on columns of that name refer.
 */
function targetByName(table: Table, column: string, catalog: Catalog): Table | undefined {
  if (OF_OWN_TABLE.has(column)) return table
  const stem = /^(.+)(?:_id|Id)$/.exec(column)?.[1]
  if (stem === undefined) return undefined
  // The name may begin with the role of the row, as `default_category_id` does.
  const names = [stem, stem.replace(/^[^_]+_/, '')].flatMap((each) => [
    each,
    `${each}s`,
    `${each}es`,
    each.replace(/y$/, 'ies'),
  ])
  const named = names.map((name) => tableOf(catalog, { schema: table.stored.schema, name })).find(Boolean)
  if (named !== undefined) return named
  const all = [...catalog.tables.values()].flat()
  const alike = all.flatMap(({ stored }) => stored.foreignKeys).filter(({ columns }) => columns.join() === column)
  const [only, other] = new Set(alike.map(({ target }) => target))
  return other === undefined ? all.find(({ stored }) => stored.id === only) : undefined
}

function isPossible({ table, column, target, targetColumn }: MissingKey): boolean {
  if (table.kind !== 'tenant' || target.kind !== 'tenant' || !target.keys.has(targetColumn)) return false
  // A table's own id is joined to its children, and refers to none of them.
  if (column === table.tenant || column === 'id' || table.columns.get(column)?.hasGeneratedId === true) return false
  // Beside `owner_type` or `content_type_id`, the id refers to rows of several tables, and a foreign key would refuse most.
  const isPolymorphic =
    table.columns.has(column.replace(/(?:_id|Id)?$/, '_type')) ||
    (column === 'object_id' && table.columns.has('content_type_id'))
  return (
    !isPolymorphic &&
    table.columns.get(column)?.type === target.columns.get(targetColumn)?.type &&
    !table.stored.foreignKeys.some(({ columns }) => columns.includes(column))
  )
}

/**
 * Returns the foreign keys that a statement mentions, and that do not confine it because a tenant column is nullable. They
 * would if they were parents of their table (`via`).
 */
export function possibleParents(catalog: Catalog, tables: readonly Table[], words: ReadonlySet<string>): MissingKey[] {
  const all = [...catalog.tables.values()].flat()
  return tables.flatMap((table) =>
    table.stored.foreignKeys.flatMap(
      ({ columns: [column = '', other], target: id, targetColumns: [targetColumn = ''] }) => {
        if (other !== undefined || !words.has(column) || column === table.tenant) return []
        if (table.via.includes(column) || table.parents.has(column)) return []
        const target = all.find(({ stored }) => stored.id === id)
        const isParent = target?.kind === 'tenant' && target !== table && targetColumn !== target.tenant
        return isParent ? { table, column, target, targetColumn, isDeclared: true } : []
      },
    ),
  )
}

/** The key is deferred, because an application that has never had it may write the two rows in any order. */
export const addKeySql = ({ table, column, target, targetColumn }: MissingKey): string =>
  `alter table ${quoteTable(table.stored)} add foreign key (${quoteName(column)}) ` +
  `references ${quoteTable(target.stored)} (${quoteName(targetColumn)}) deferrable initially deferred;`
