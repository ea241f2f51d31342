import { formatTable, quoteName, quoteTable } from '../../db/quoting.ts'
import type { Relation } from '../catalog.ts'
import { holdsFilesOrRecords, isReferenceData, isUsers, mayBeQueue, polymorphicColumn } from './known-tables.ts'
import { idOf, isNamedAfter, snakeCase } from './schema-graph.ts'
import type { Link, SchemaGraph } from './schema-graph.ts'
import { tenantColumns } from './tenant.ts'
import type { Tenant } from './tenant.ts'

// `meridian postgres inspect` guesses how each table should be distributed. This file words its doubts: the REVIEW comments
// that ask the user to confirm a guess. If a table really holds tenants' data, making it local (never replicated) can lose
// that data, and making it global (replicated everywhere) can break data residency. The home is the region that writes
// global rows.

/** Why a table's rows may belong to tenants, and the statement that would make it a child. */
interface Sign {
  readonly phrase: string
  readonly sql?: string
}

/** A table with what is known about the schema around it. */
export interface Place {
  readonly table: Relation
  /** The table's own foreign keys. */
  readonly links: readonly Link[]
  readonly tenant: Tenant
  /** The tables whose rows belong to tenants. */
  readonly ofTenants: readonly Relation[]
  /** The global tables that would be children if a foreign key were declared, each with the phrase that says so. */
  readonly likelyChildren: ReadonlyMap<Relation, Sign>
  readonly graph: SchemaGraph
}

/**
 * The risks of a local and of a global table. A doubt has more than this text if there is a sign that the rows belong to tenants.
 */
export const LOSES = 'no standby has its rows: they stay behind in a move, and are lost with their region'
export const SPREADS = 'its rows are copied to every region, whatever the residency of a tenant'

/** Stands once in the tables file for all global tables whose doubt is only {@link SPREADS}. */
export const OTHERS_SPREAD =
  'the rows of the tables below are copied to every region too, but nothing suggests that they belong to tenants'

/** Whether a doubt has a sign that tenants' rows would be lost, or spread to every region. */
export const isDangerous = (kind: string, doubt: string | undefined): boolean =>
  ['local', 'global'].includes(kind) && ![undefined, LOSES, SPREADS, OTHERS_SPREAD, MAY_BE_QUEUE].includes(doubt)

const MAY_BE_QUEUE = `make it local if it is a queue: ${SPREADS}`

export const nullDoubt = (columns: readonly string[]): string =>
  `rows where ${columns.join(' and ')} ${columns.length === 1 ? 'is' : 'are'} NULL are copied to every region, and can get a tenant only while the home owns that tenant`

export function localDoubt(place: Place): string {
  const { table, ofTenants } = place
  const sign = signOfTenants(place) ?? missingKey(table, ofTenants)?.phrase ?? polymorphicSign(table)
  return sign === undefined ? LOSES : `${sign}, but ${LOSES}`
}

/** The doubt about a global table. The catalog cannot show that rows belong to nobody, so only reference data has none. */
export function globalDoubt(place: Place): string | undefined {
  const { table, graph, links } = place
  const [own, child] = [signOfTenants(place), place.likelyChildren.get(table)]
  if (own === undefined && child?.sql !== undefined)
    return `${child.phrase}, but ${SPREADS}. To add the key: ${child.sql}`
  const sign = own ?? child?.phrase ?? polymorphicSign(table) ?? signOfRecords(place)
  if (sign !== undefined) return `${sign}, but ${SPREADS}`
  if (mayBeQueue(table) && !graph.links.some(({ to }) => to === table)) return MAY_BE_QUEUE
  return isReferenceData(table) && links.every(({ to }) => isReferenceData(to)) ? undefined : SPREADS
}

/** A phrase that says why the table's rows may belong to tenants, if its columns or foreign keys suggest that. */
function signOfTenants({ table, links, tenant, ofTenants }: Place): string | undefined {
  const [column] = tenantColumns(table, links, tenant)
  if (column !== undefined) return `${column} names a tenant`
  const link = links.find(({ to }) => ofTenants.includes(to))
  return link && `${link.key.name} points to ${formatTable(link.to)}, whose rows belong to tenants`
}

function polymorphicSign(table: Relation): string | undefined {
  const polymorphic = polymorphicColumn(table.columns.map(({ name }) => name))
  return polymorphic && `${polymorphic} can name a row of a tenant`
}

/**
 * Finds the global tables that only lack foreign keys to be children, as in most Rails schemas. It goes on to their children,
 * because the contents of a page are often two tables away from the tenant.
 */
export function likelyChildren(
  graph: SchemaGraph,
  ofTenants: readonly Relation[],
  global: readonly Relation[],
): Map<Relation, Sign> {
  const found = new Map<Relation, Sign>()
  for (let parents = ofTenants; parents.length > 0;) {
    const level = global.filter((table) => !found.has(table))
    for (const table of level) {
      const link = graph.links.find(({ from, to }) => from === table && found.has(to) && parents.includes(to))
      const sign = link
        ? { phrase: `${link.key.name} points to ${formatTable(link.to)}, which would be a child` }
        : missingKey(table, parents)
      if (sign !== undefined) found.set(table, sign)
    }
    // Many tables refer to a user only as their author, so a user's tenant says nothing about them.
    parents = level.filter((table) => found.has(table) && !isUsers(table))
  }
  return found
}

/** The foreign key that a column's name suggests to one of these tables. */
function missingKey(table: Relation, parents: readonly Relation[]): Sign | undefined {
  for (const { name } of table.columns) {
    if (table.foreignKeys.some(({ columns }) => columns.includes(name))) continue
    const parent = parents.find((other) => isParentByName(table, name.replace(/_(from|to)_id$/, '_id'), other))
    if (parent === undefined) continue
    const sql = `alter table ${quoteTable(table)} add foreign key (${quoteName(name)}) references ${quoteTable(parent)}`
    const phrase = `with a foreign key from ${name} to ${formatTable(parent)}, it would be a child`
    return { phrase, ...(idOf(parent) !== undefined && { sql }) }
  }
  return undefined
}

/** A phrase that says why the table may hold attachments or audit rows, which often have no foreign key to their subjects. */
function signOfRecords({ table, graph }: Place): string | undefined {
  if (holdsFilesOrRecords(table)) return 'by its name it may hold files or records of tenants'
  const referrer = graph.links.find(({ from, to }) => to === table && polymorphicSign(from) !== undefined)?.from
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
