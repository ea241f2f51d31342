import { formatTable } from '../../db/quoting.ts'
import type { Relation } from '../catalog.ts'
import { holdsFilesOrRecords, isReferenceData, mayBeQueue, polymorphicColumn } from './known-tables.ts'
import { isNamedAfter, snakeCase } from './schema-graph.ts'
import type { Link, SchemaGraph } from './schema-graph.ts'
import { tenantColumns } from './tenant.ts'
import type { Tenant } from './tenant.ts'

// `meridian postgres inspect` guesses how each table should be distributed. This file words its doubts: the REVIEW comments
// that ask the user to confirm a guess. If a table really holds tenants' data, making it local (never replicated) can lose
// that data, and making it global (replicated everywhere) can break data residency. The home is the region that writes
// global rows.

/** A table with what is known about the schema around it. */
export interface Place {
  readonly table: Relation
  /** The table's own foreign keys. */
  readonly links: readonly Link[]
  readonly tenant: Tenant
  /** The tables whose rows belong to tenants. */
  readonly ofTenants: readonly Relation[]
  readonly graph: SchemaGraph
}

/**
 * The risks of a local and of a global table. A doubt has more than this text if there is a sign that the rows belong to tenants.
 */
export const LOSES = 'no standby has its rows: they stay behind in a move, and are lost with their region'
export const SPREADS = 'its rows are copied to every region, whatever the residency of a tenant'

export const nullDoubt = (column: string): string =>
  `rows where ${column} is NULL are copied to every region, and can get a tenant only while the home owns that tenant`

export function localDoubt(place: Place): string {
  const sign = signOfTenants(place)
  return sign === undefined ? LOSES : `${sign}, but ${LOSES}`
}

/** The doubt about a global table. The catalog cannot show that rows belong to nobody, so only reference data has none. */
export function globalDoubt(place: Place): string | undefined {
  const { table, graph, links } = place
  const sign = signOfTenants(place) ?? signOfRecords(place)
  if (sign !== undefined) return `${sign}, but ${SPREADS}`
  if (mayBeQueue(table) && !graph.links.some(({ to }) => to === table))
    return `make it local if it is a queue: ${SPREADS}`
  return isReferenceData(table) && links.every(({ to }) => isReferenceData(to)) ? undefined : SPREADS
}

/** A phrase that says why the table's rows may belong to tenants, if its columns or foreign keys suggest that. */
function signOfTenants({ table, links, tenant, ofTenants }: Place): string | undefined {
  if (table === tenant.registry?.table) return 'each row describes a tenant'
  const [column] = tenantColumns(table, links, tenant)
  if (column !== undefined) return `${column} names a tenant`
  const link = links.find(({ to }) => ofTenants.includes(to))
  if (link !== undefined) return `${link.key.name} points to ${formatTable(link.to)}, whose rows move away`
  for (const { name } of table.columns) {
    if (table.foreignKeys.some(({ columns }) => columns.includes(name))) continue
    const parent = ofTenants.find((other) => isParentByName(table, name, other))
    if (parent !== undefined) return `with a foreign key from ${name} to ${formatTable(parent)}, it would be a child`
  }
  const polymorphic = polymorphicColumn(table)
  return polymorphic && `${polymorphic} can name a row of a tenant`
}

/** A phrase that says why the table may hold attachments or audit rows, which often have no foreign key to their subjects. */
function signOfRecords({ table, graph }: Place): string | undefined {
  if (holdsFilesOrRecords(table)) return 'by its name it may hold files or records of tenants'
  const referrer = graph.links.find(({ from, to }) => to === table && polymorphicColumn(from) !== undefined)?.from
  return referrer && !isReferenceData(table)
    ? `${formatTable(referrer)} can tie its rows to those of a tenant`
    : undefined
}

/**
 * Whether a column's name suggests a reference to `parent`. `item_id` does not name `order_items`, unless both tables have
 * the prefix `order`, as in one Django app.
 */
function isParentByName(table: Relation, column: string, parent: Relation): boolean {
  if (!isNamedAfter(column, parent.name)) return false
  const [prefix] = snakeCase(table.name).split('_')
  const words = snakeCase(parent.name).split('_')
  const rest = words.length > 1 && words[0] === prefix ? words.slice(1) : words
  return rest.length < snakeCase(column).split('_').length
}
