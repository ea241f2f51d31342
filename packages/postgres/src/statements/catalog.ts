import { NO_TENANT } from '../db/keys.ts'
import { formatTable, quoteTable } from '../db/quoting.ts'
import type { QualifiedName } from '../db/quoting.ts'
import { copiedTables, viaColumns } from '../db/tables-file.ts'
import type { Tables } from '../db/tables-file.ts'
import type { Access, Hook, StoredCatalog, StoredColumn, StoredRelation } from './catalog-sql.ts'
import { partialKeyOf } from './partial-keys.ts'
import type { PartialKey } from './partial-keys.ts'

// Turns the JSON of `CATALOG_SQL` into the statement analyzer's model of a schema. The proxy calls `parseCatalog` whenever it has
// read the schema anew. The analyzer decides which tenants a statement can reach, so this file also derives which unique keys
// identify a tenant, and which foreign keys stay within one.
//
// Example: `lines.order_id` refers to `orders.id`, and both are tenant tables. Then `orders` is a parent of `lines`: a line has
// the tenant of its order, so a condition that limits the orders to one tenant also limits the lines that are joined to them.

/**
 * How a table's rows are distributed.
 *
 * - `tenant`: each row belongs to a tenant, and only that tenant's region writes it.
 * - `global`: one region writes the rows, and they are replicated to all.
 * - `shared`: the user fills the table alike in every region.
 * - `local`: each region has its own rows. This is the kind of any table that Meridian does not list.
 */
export type TableKind = 'tenant' | 'global' | 'shared' | 'local'

/** A relation of the application. */
export interface Table {
  /** The relation as the catalog query has returned it. */
  readonly stored: StoredRelation
  /** The table's name for messages. */
  readonly label: string
  readonly kind: TableKind
  /** The tenant column. */
  readonly tenant: string | undefined
  readonly columns: ReadonlyMap<string, StoredColumn>
  /** The columns that are unique by themselves, so that a value identifies a row and its tenant. */
  readonly keys: ReadonlySet<string>
  /** The groups of several columns that are unique together. */
  readonly compositeKeys: readonly (readonly string[])[]
  /** The columns that are unique among the rows that meet simple conditions. */
  readonly partialKeys: readonly PartialKey[]
  /** The text columns that are unique under `upper` or `lower`, each in the form `upper slug`. */
  readonly caseKeys: ReadonlySet<string>
  /** The foreign key columns of a child table. Triggers give each row the tenant of every parent that has one. */
  readonly via: readonly string[]
  /** Foreign keys that stay within a tenant, by their column. */
  readonly parents: Map<string, { readonly table: Table; readonly column: string }>
  /** Foreign keys that stay within a tenant, unless they refer to a row whose tenant column is NULL. */
  readonly optionalParents: Table['parents']
  /** The triggers, policies, rules, defaults and constraints that run code, including those of the partitions. */
  readonly hooks: (Hook & { readonly on: readonly Access[] })[]
  /** The foreign keys that refer to this table and have an ON DELETE or ON UPDATE action. */
  readonly cascades: { readonly table: Table; readonly key: StoredRelation['foreignKeys'][number] }[]
}

export type Routine = StoredCatalog['routines'][number]

/** What the analyzer knows of a database. Tables and routines are found by their names without the schema. */
export interface Catalog {
  readonly tables: ReadonlyMap<string, readonly Table[]>
  readonly routines: ReadonlyMap<string, readonly Routine[]>
  /** The names of the relations and functions of PostgreSQL and Meridian, by schema. */
  readonly builtIn: ReadonlyMap<string, ReadonlySet<string>>
  /** The built-in functions that are not immutable. Only those on a list of known harmless ones may run on a replica. */
  readonly mutableFunctions: ReadonlySet<string>
  /** The built-in functions that return nothing, such as `pg_advisory_lock`. */
  readonly voidFunctions: ReadonlySet<string>
  /** The names of the application's operators, casts and domains, including those that run no code of its own. */
  readonly ownOperators: ReadonlySet<string>
  /** The operators, casts and domain checks that run code of the application, which an expression need not name. */
  readonly everywhere: StoredCatalog['everywhere']
}

/**
 * Returns the objects that a name may refer to under any search path: those in `schema`, or all if it is unqualified.
 */
export const meanings = <T>(
  all: readonly T[] | undefined,
  schema: string | undefined,
  nameOf: (each: T) => QualifiedName,
): readonly T[] => (all ?? []).filter((each) => schema === undefined || nameOf(each).schema === schema)

export const isBuiltIn = ({ builtIn }: Catalog, schema: string | undefined, name: string): boolean =>
  schema === undefined ? builtIn.values().some((names) => names.has(name)) : builtIn.get(schema)?.has(name) === true

type Listed = StoredCatalog['listed'][number]

/** Matches `upper(slug)` or `lower((slug)::text)`, as PostgreSQL prints the expression of an index. */
const CASE_KEY = /^(upper|lower)\(\(?"?(\w+)"?(?:\)::text)?\)$/

/** Returns the column of a foreign key that identifies the parent row by itself, and the column that it refers to. */
function identifyingPair(
  table: Table,
  target: Table,
  key: StoredRelation['foreignKeys'][number],
): (string | undefined)[] {
  const pairs = key.columns.map((own, at) => [own, key.targetColumns[at]])
  if (pairs.length === 1) return pairs[0] ?? []
  // `(post_id, tenant_id) references posts (id, tenant_id)` counts if `id` is unique. A NULL tenant would skip the check.
  const [only = [], more] = pairs.filter(([own, column]) => own !== table.tenant || column !== target.tenant)
  const isChecked = table.columns.get(table.tenant ?? '')?.notNull === true
  return more === undefined && isChecked && target.keys.has(only[1] ?? '') ? only : []
}

function tableOf(stored: StoredRelation, listed: Listed | undefined, via: readonly string[]): Table {
  const column = listed?.column
  // A local table has no entry. In place of a tenant column, a shared table has null, and a global table has `NO_TENANT`.
  const kind = column === undefined ? 'local' : column === null ? 'shared' : column === NO_TENANT ? 'global' : 'tenant'
  // Keys must be unique in the whole table. An index of one partition does not cover the other partitions, and no index covers
  // the tables that inherit. `root` is the OID of the top of the partition tree, or the table's own.
  const uniques = stored.root === stored.id && !stored.inheritors?.length ? stored.uniques : []
  // A column has a `type` only if it is an integer, uuid or text with the built-in `=`, so that the proxy can read its values.
  const isReadable = (name: string): boolean => stored.columns.some((each) => each.name === name && each.type !== null)
  // `isTotal`: the index is valid, and has neither a WHERE clause nor expressions.
  const keys = uniques.flatMap(({ columns, isTotal }) => (isTotal && columns.every(isReadable) ? [columns] : []))
  return {
    stored,
    label: formatTable(stored),
    kind,
    tenant: column || undefined,
    columns: new Map(stored.columns.map((each) => [each.name, each])),
    keys: new Set(keys.filter(({ length }) => length === 1).flat()),
    compositeKeys: keys.filter(({ length }) => length > 1),
    partialKeys: uniques.flatMap(({ columns, predicate }) =>
      predicate && columns.every(isReadable) ? (partialKeyOf(columns, predicate) ?? []) : [],
    ),
    caseKeys: new Set(
      uniques.flatMap(
        ({ expression }) =>
          CASE_KEY.exec(expression ?? '')
            ?.slice(1)
            .join(' ') ?? [],
      ),
    ),
    via,
    parents: new Map(),
    optionalParents: new Map(),
    hooks: [...stored.hooks],
    cascades: [],
  }
}

/** @param tables the planned kinds of the tables, for a database where Meridian is not installed yet */
export function parseCatalog(
  json: string | StoredCatalog,
  tables?: Pick<Tables, 'tables' | 'global' | 'shared'>,
): Catalog {
  const stored = typeof json === 'string' ? (JSON.parse(json) as StoredCatalog) : json
  const entries: readonly Listed[] = tables
    ? [...copiedTables(tables), ...tables.shared.map((table) => ({ ...table, column: null }))]
    : stored.listed
  const byName = new Map(entries.map((each) => [quoteTable(each), each]))
  const listed = new Map(stored.relations.map((each) => [each.id, byName.get(quoteTable(each))]))
  const keysToTenants = ({ foreignKeys }: StoredRelation): StoredRelation['foreignKeys'] =>
    foreignKeys.filter(({ target }) => listed.get(target)?.column)
  const viaOf = ({ root }: StoredRelation): readonly string[] => viaColumns(listed.get(root) ?? {})
  const byId = new Map(stored.relations.map((each) => [each.id, tableOf(each, listed.get(each.root), viaOf(each))]))

  /**
   * Whether every row has a tenant, that is, the tenant column is NOT NULL. If `install` has yet to add that column, it will be
   * NOT NULL if each foreign key on some way to a table that has the column is.
   */
  const hasOnlyTenantRows = (table: Table | undefined, below: readonly Table[] = []): boolean => {
    if (table === undefined || below.includes(table)) return false
    const present = table.columns.get(table.tenant ?? '')
    if (present !== undefined) return present.notNull
    return table.via.some((via) => {
      const key = keysToTenants(table.stored).find(({ columns }) => columns.includes(via))
      return (
        table.columns.get(via)?.notNull === true && hasOnlyTenantRows(byId.get(key?.target ?? ''), [...below, table])
      )
    })
  }

  // Link the tables: give each partition's hooks to its root, and record each foreign key as a cascade, as a parent, or both.
  for (const table of byId.values()) {
    const root = byId.get(table.stored.root)
    if (root !== table) root?.hooks.push(...table.stored.hooks)
    for (const key of table.stored.foreignKeys) {
      const target = byId.get(key.target)
      if (key.onDelete ?? key.onUpdate) target?.cascades.push({ table, key })
      // A parent is a whole tenant table, not a partition. A key that is NOT VALID proves nothing about existing rows.
      if (table.kind !== 'tenant' || target?.kind !== 'tenant' || target.stored.root !== key.target) continue
      const [own, column] = identifyingPair(table, target, key)
      if (own === undefined || column === undefined || !key.isValid) continue
      // A foreign key is assumed to stay within a tenant, with two exceptions. Any tenant may refer to a row without a
      // tenant. And a reference to a tenant column, such as `partner_id references tenants (id)`, exists to name another
      // tenant.
      const staysWithin = column !== target.tenant && hasOnlyTenantRows(table) && hasOnlyTenantRows(target)
      const isVia = table.via.includes(own)
      // A child of a global row may have a tenant: from another parent, even a former one, or from the application.
      const isEnforced = isVia && (column === target.tenant || hasOnlyTenantRows(target))
      if (staysWithin || isEnforced) table.parents.set(own, { table: target, column })
      else if (isVia || (column !== target.tenant && hasOnlyTenantRows(table)))
        table.optionalParents.set(own, { table: target, column })
    }
  }
  return {
    tables: Map.groupBy(byId.values(), (table) => table.stored.name),
    routines: Map.groupBy(stored.routines, ({ name }) => name),
    builtIn: new Map(stored.builtIn.map(({ schema, names }) => [schema, new Set(names)])),
    mutableFunctions: new Set(stored.mutableFunctions),
    voidFunctions: new Set(stored.voidFunctions),
    // `mention` is the name of an operator, domain or cast target. An empty `source` means that it runs no code of the
    // application.
    ownOperators: new Set(stored.everywhere.flatMap(({ mention }) => mention ?? [])),
    everywhere: stored.everywhere.filter(({ source }) => source !== ''),
  }
}
