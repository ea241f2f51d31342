import { NO_TENANT } from '../db/keys.ts'
import { formatTable, quoteTable } from '../db/quoting.ts'
import type { QualifiedName } from '../db/quoting.ts'
import { copiedTables } from '../db/tables-file.ts'
import type { Tables } from '../db/tables-file.ts'
import type { Access, Hook, StoredCatalog, StoredColumn, StoredRelation } from './catalog-sql.ts'

/** A table that is not listed is local. */
export type TableKind = 'tenant' | 'global' | 'shared' | 'local'

/** A relation of the application. */
export interface Table {
  readonly stored: StoredRelation
  /** For messages. */
  readonly label: string
  readonly kind: TableKind
  /** The tenant column. */
  readonly tenant: string | undefined
  readonly columns: ReadonlyMap<string, StoredColumn>
  /** Columns whose value belongs to one row for ever. */
  readonly keys: ReadonlySet<string>
  /** Foreign keys that stay within a tenant, by their column. */
  readonly parents: Map<string, { readonly table: Table; readonly column: string }>
  /** With those of its partitions. */
  readonly hooks: (Hook & { readonly on: readonly Access[] })[]
  /** Foreign keys to it that have an action. */
  readonly cascades: { readonly table: Table; readonly key: StoredRelation['foreignKeys'][number] }[]
}

export type Routine = StoredCatalog['routines'][number]

/** What the analyzer knows of a database. Tables and routines are found by their names without the schema. */
export interface Catalog {
  readonly tables: ReadonlyMap<string, readonly Table[]>
  readonly routines: ReadonlyMap<string, readonly Routine[]>
  /** Names by schema. */
  readonly builtIn: ReadonlyMap<string, ReadonlySet<string>>
  /** The built-in functions that may run on a copy only if the allow-list has them. */
  readonly mutableFunctions: ReadonlySet<string>
  readonly everywhere: StoredCatalog['everywhere']
}

/** Those that a name may mean, whatever the search path is. */
export const meanings = <T>(
  all: readonly T[] | undefined,
  schema: string | undefined,
  nameOf: (each: T) => QualifiedName,
): readonly T[] => (all ?? []).filter((each) => schema === undefined || nameOf(each).schema === schema)

export const isBuiltIn = ({ builtIn }: Catalog, schema: string | undefined, name: string): boolean =>
  schema === undefined ? builtIn.values().some((names) => names.has(name)) : builtIn.get(schema)?.has(name) === true

type Listed = StoredCatalog['listed'][number]

function tableOf(stored: StoredRelation, listed: Listed | undefined): Table {
  const column = listed?.column
  const kind = column === undefined ? 'local' : column === null ? 'shared' : column === NO_TENANT ? 'global' : 'tenant'
  const isUnique = (name: string): boolean =>
    stored.root === stored.id &&
    stored.uniques.some(({ columns, isTotal }) => isTotal && columns.length === 1 && columns[0] === name)
  // Any other unique value, such as a name, can pass to another tenant's row.
  const keys = stored.columns.filter(
    ({ name, type, isDrawn }) => (type === 'uuid' || (type !== null && isDrawn)) && isUnique(name),
  )
  return {
    stored,
    label: formatTable(stored),
    kind,
    tenant: column || undefined,
    columns: new Map(stored.columns.map((each) => [each.name, each])),
    keys: new Set(keys.map(({ name }) => name)),
    parents: new Map(),
    hooks: [...stored.hooks],
    cascades: [],
  }
}

/** @param tables for a database without the fence */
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
  /** The column by which its rows get their tenant. The proxy's role cannot read that, but may infer it. */
  const viaOf = (table: Table): string | undefined => {
    const [only, other] = keysToTenants(table)
    return listed.get(table.stored.root)?.via ?? (table.stored.followsParent && !other ? only?.columns[0] : undefined)
  }
  /** `install` will add a missing tenant column, as strict as the way to the parent. */
  const hasOnlyTenantRows = (table: Table | undefined, depth = 0): boolean => {
    if (table === undefined || depth > byId.size) return false
    const [present, via] = [table.columns.get(table.tenant ?? ''), viaOf(table) ?? '']
    if (present !== undefined) return present.notNull
    const key = keysToTenants(table).find(({ columns }) => columns.includes(via))
    return table.columns.get(via)?.notNull === true && hasOnlyTenantRows(byId.get(key?.target ?? ''), depth + 1)
  }

  for (const table of byId.values()) {
    const root = byId.get(table.stored.root)
    if (root !== table) root?.hooks.push(...table.stored.hooks)
    for (const key of table.stored.foreignKeys) {
      const target = byId.get(key.target)
      if (key.onDelete ?? key.onUpdate) target?.cascades.push({ table, key })
      const [[own, more], [column]] = [key.columns, key.targetColumns]
      if (table.kind !== 'tenant' || target?.kind !== 'tenant' || target.stored.root !== key.target) continue
      if (own === undefined || column === undefined || more !== undefined || !key.isValid) continue
      // Any tenant may refer to a global row. And a second reference to the table of tenants is there to name another one.
      const staysWithin = column !== target.tenant && hasOnlyTenantRows(table) && hasOnlyTenantRows(target)
      if (staysWithin || own === viaOf(table)) table.parents.set(own, { table: target, column })
    }
  }
  return {
    tables: Map.groupBy(byId.values(), (table) => table.stored.name),
    routines: Map.groupBy(stored.routines, ({ name }) => name),
    builtIn: new Map(stored.builtIn.map(({ schema, names }) => [schema, new Set(names)])),
    mutableFunctions: new Set(stored.mutableFunctions),
    everywhere: stored.everywhere.filter(({ source }) => source !== ''),
  }
}
