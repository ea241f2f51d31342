import { NO_TENANT } from '../db/keys.ts'
import { formatTable, quoteTable } from '../db/quoting.ts'
import type { QualifiedName } from '../db/quoting.ts'
import { copiedTables } from '../db/tables-file.ts'
import type { Tables } from '../db/tables-file.ts'
import type { Access, Hook, StoredCatalog, StoredColumn, StoredRelation } from './catalog-sql.ts'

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
  /** The text columns that are unique under `upper` or `lower`, each in the form `upper slug`. */
  readonly caseKeys: ReadonlySet<string>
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

function tableOf(stored: StoredRelation, listed: Listed | undefined): Table {
  const column = listed?.column
  // A local table has no entry. In place of a tenant column, a shared table has null, and a global table has `NO_TENANT`.
  const kind = column === undefined ? 'local' : column === null ? 'shared' : column === NO_TENANT ? 'global' : 'tenant'
  // Keys must be unique in the whole table. An index of one partition does not cover the other partitions, and no index covers
  // the tables that inherit. `root` is the OID of the top of the partition tree, or the table's own.
  const uniques = stored.root === stored.id && !stored.inheritors?.length ? stored.uniques : []
  // `isTotal`: the index is valid, and has neither a WHERE clause nor expressions.
  const isUnique = (name: string): boolean =>
    uniques.some(({ columns, isTotal }) => isTotal && columns.length === 1 && columns[0] === name)
  // A column has a `type` only if it is an integer, uuid or text with the built-in `=`, so that the proxy can read its values.
  const keys = stored.columns.filter(({ name, type }) => type !== null && isUnique(name))
  return {
    stored,
    label: formatTable(stored),
    kind,
    tenant: column || undefined,
    columns: new Map(stored.columns.map((each) => [each.name, each])),
    keys: new Set(keys.map(({ name }) => name)),
    caseKeys: new Set(
      uniques.flatMap(
        ({ expression }) =>
          CASE_KEY.exec(expression ?? '')
            ?.slice(1)
            .join(' ') ?? [],
      ),
    ),
    parents: new Map(),
    optionalParents: new Map(),
    hooks: [...stored.hooks],
    cascades: [],
  }
}

/** @param tables the planned kinds of the tables, for a database where Meridian is not installed yet */
export function parseCatalog(json: string, tables?: Pick<Tables, 'tables' | 'global' | 'shared'>): Catalog {
  const stored = JSON.parse(json) as StoredCatalog
  const entries: readonly Listed[] = tables
    ? [...copiedTables(tables), ...tables.shared.map((table) => ({ ...table, column: null }))]
    : stored.listed
  const byName = new Map(entries.map((each) => [quoteTable(each), each]))
  const listed = new Map(stored.relations.map((each) => [each.id, byName.get(quoteTable(each))]))
  const byId = new Map(stored.relations.map((each) => [each.id, tableOf(each, listed.get(each.root))]))

  const keysToTenants = (table: Table): StoredRelation['foreignKeys'] =>
    table.stored.foreignKeys.filter(({ target }) => listed.get(target)?.column)
  /**
   * Returns the foreign key column through which a child table's rows get their tenant. Only planned tables state it (`via`). In
   * an installed database it is inferred: the table has Meridian's trigger for that, and only one key to a tenant table.
   */
  const viaOf = (table: Table): string | undefined => {
    const [only, other] = keysToTenants(table)
    return listed.get(table.stored.root)?.via ?? (table.stored.followsParent && !other ? only?.columns[0] : undefined)
  }
  /**
   * Whether every row has a tenant, that is, the tenant column is NOT NULL. If `install` has yet to add that column, it will be
   * NOT NULL if each foreign key on the way to a table that has the column is.
   */
  const hasOnlyTenantRows = (table: Table | undefined, depth = 0): boolean => {
    if (table === undefined || depth > byId.size) return false
    const [present, via] = [table.columns.get(table.tenant ?? ''), viaOf(table) ?? '']
    if (present !== undefined) return present.notNull
    const key = keysToTenants(table).find(({ columns }) => columns.includes(via))
    return table.columns.get(via)?.notNull === true && hasOnlyTenantRows(byId.get(key?.target ?? ''), depth + 1)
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
      if (staysWithin || own === viaOf(table)) table.parents.set(own, { table: target, column })
      else if (column !== target.tenant && hasOnlyTenantRows(table))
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
