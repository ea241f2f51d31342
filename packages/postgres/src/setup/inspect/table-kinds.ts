import type { KeyType } from '../../db/keys.ts'
import { formatTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { viaColumns, viaOf } from '../../db/tables-file.ts'
import type { DirectoryTable } from '../../db/tables-file.ts'
import { CHILD_TRIGGERS } from '../../stored/sql/child-sql.ts'
import { isSame } from '../catalog.ts'
import type { Relation } from '../catalog.ts'
import { findSharded } from '../check/table-findings.ts'
import { globalDoubt, likelyChildren, localDoubt, nullDoubt } from './doubts.ts'
import type { Place } from './doubts.ts'
import {
  hasPlainHistoryName,
  isForLogins,
  isHistory,
  isJobQueue,
  isLoginSessions,
  isOfQueueLibrary,
  isQueueOrCache,
  isUsers,
} from './known-tables.ts'
import { columnOf, idOf, snakeCase } from './schema-graph.ts'
import type { Link, SchemaGraph } from './schema-graph.ts'
import { tenantColumns } from './tenant.ts'
import type { Tenant } from './tenant.ts'

// The guesses of `meridian postgres inspect`: from names and foreign keys alone, each table gets one of four kinds.
// - tenant: its rows move between regions with their tenant. A child gets its tenant column from a parent table.
// - global: one region, the home, writes it, and every region replicates it. Rows whose tenant is NULL are global too.
// - local: each region has its own rows, which are never replicated.
// - shared: the user fills it alike in every region.
//
// The fifth kind, directory, lets tenants' rows leave their regions. So it is never guessed, and only kept where it is installed.
//
// A wrong guess can lose data: a tenant's `tasks`, taken for a local job queue, would stay behind in a move. So a name alone
// never takes rows from their tenant, and a guess that can lose rows or spread them to all regions has a doubt: a note that
// asks the user to review it.

interface Kind extends Pick<DirectoryTable, 'column' | 'via'> {
  readonly kind: 'tenant' | 'directory' | 'global' | 'local' | 'shared'
  readonly reason: string
  /** What the catalog cannot show, and a person should review. */
  readonly doubt?: string | undefined
}

export interface TableKind extends QualifiedName, Kind {
  /** Why the table cannot have this kind until its definition is changed. */
  readonly problem?: string
}

type Kinds = Map<Relation, Kind>

const TEMPLATE: Kind = { kind: 'local', reason: 'a template of pg_partman, which has no rows' }

/**
 * Gives every table a kind. `tenant.registry` is the table with one row for each tenant.
 *
 * @param directory the directory tables that the operator has chosen
 * @param withGlobalRows the tables whose own tenant column is NULL in some rows
 */
export function tableKinds(
  graph: SchemaGraph,
  tenant: Tenant,
  directory: readonly DirectoryTable[],
  withGlobalRows: readonly QualifiedName[],
): TableKind[] {
  const linksFrom = Map.groupBy(graph.links, ({ from }) => from)
  const kinds: Kinds = new Map()
  for (const table of graph.tables) {
    const chosen = directory.find((each) => isSame(each, table))
    const kind = graph.templates.includes(table) ? TEMPLATE : ownKind(table, linksFrom.get(table) ?? [], tenant)
    if (chosen !== undefined) kinds.set(table, { ...chosen, kind: 'directory', reason: 'was chosen before' })
    else if (kind !== undefined) kinds.set(table, kind)
  }
  addChildren(graph, tenant, kinds)
  addFurtherParents(graph, kinds, withGlobalRows)
  for (const table of graph.tables) if (!kinds.has(table)) kinds.set(table, kindWithoutTenant(graph, table, kinds))
  addReferred(graph, kinds)
  const ofKind = (...wanted: Kind['kind'][]): Relation[] =>
    graph.tables.filter((table) => wanted.some((kind) => kinds.get(table)?.kind === kind))
  const ofTenants = ofKind('tenant', 'directory')
  const place = { tenant, graph, ofTenants, likelyChildren: likelyChildren(graph, ofTenants, ofKind('global')) }
  for (const [table, kind] of kinds) {
    if (kind === TEMPLATE) continue
    const doubts = [
      doubtOf(kind, { ...place, table, links: linksFrom.get(table) ?? [] }),
      table === tenant.registry?.table && kind.kind === 'tenant' && tenantsDoubt(graph, table, kinds),
      kind.doubt,
    ]
    kinds.set(table, { ...kind, doubt: doubts.filter(Boolean).join('; ') || undefined })
  }
  return withProblems(graph, tenant, kinds)
}

function doubtOf({ kind }: Kind, place: Place): string | undefined {
  const { table } = place
  if (kind === 'directory') return undefined
  if (kind === 'local') return localDoubt(place)
  if (kind === 'global') return globalDoubt(place)
  if (kind === 'shared')
    return hasPlainHistoryName(table)
      ? 'its rows are not streamed: make it global unless only a migration tool writes it'
      : undefined
  return isOfQueueLibrary(table) || isJobQueue(table)
    ? 'looks like a queue: each region then needs workers that take only the jobs of its own tenants. As a local table, its rows would not move'
    : undefined
}

/** Makes a local table global if replicated rows refer to it, because they would not find it in every region. */
function addReferred({ links }: SchemaGraph, kinds: Kinds): void {
  const needsGlobalTarget = ({ from, to }: Link): boolean =>
    /^(global|directory|tenant) local$/.test(`${kinds.get(from)?.kind} ${kinds.get(to)?.kind}`)
  for (let link = links.find(needsGlobalTarget); link !== undefined; link = links.find(needsGlobalTarget)) {
    const reason = `the ${kinds.get(link.from)?.kind} table ${formatTable(link.from)} refers to it`
    kinds.set(link.to, { kind: 'global', reason })
  }
}

/** The kind that follows from a table's name, columns and own foreign keys. Undefined if these do not decide it. */
function ownKind(table: Relation, links: readonly Link[], tenant: Tenant): Kind | undefined {
  if (table === tenant.registry?.table) return { kind: 'tenant', column: tenant.registry.key, reason: 'the tenants' }
  if (table.unlogged) return { kind: 'local', reason: 'is unlogged' }
  // The table is a child, whose tenant column `install` has added. `addChildren` finds its parent again.
  if (table.triggers.some(({ name }) => name === CHILD_TRIGGERS[0])) return undefined
  const [column, ...others] = tenantColumns(table, links, tenant)
  if (column === undefined) return isUsers(table) ? { kind: 'global', reason: 'users belong to no tenant' } : undefined
  const isRequired = columnOf(table, column)?.notNull === true
  if (!isRequired && isUsers(table)) return { kind: 'global', reason: `users need no tenant: ${column} may be NULL` }
  // A row cannot pass from the home to a tenant elsewhere, so nobody could log in after a move.
  if (!isRequired && isLoginSessions(table))
    return { kind: 'global', reason: `a session gets its ${column} only at the login` }
  if (links.some(({ key }) => key.nulled.includes(column)) && !isRequired)
    return { kind: 'global', reason: `rows outlive their tenant: a delete sets ${column} to NULL` }
  const how =
    snakeCase(column) === snakeCase(tenant.column) || tenant.registry === undefined
      ? `has ${column}`
      : `${column} refers to ${formatTable(tenant.registry.table)}`
  const lookup = isForLogins(table) ? uniqueText(table, column) : undefined
  const doubt =
    others.length > 0
      ? `${others.join(' and ')} also names a tenant`
      : lookup && `make it global if the application finds the tenant by ${lookup}`
  if (isRequired) return { kind: 'tenant', column, reason: how, doubt }
  const reason = `${how}; rows where it is NULL are global`
  return { kind: 'tenant', column, reason, doubt: doubt ? `${doubt}; ${nullDoubt([column])}` : nullDoubt([column]) }
}

/** Why the tenants' own table may need another kind, or a global table beside it. Only a keyspace with global rows has claims. */
function tenantsDoubt({ links }: SchemaGraph, table: Relation, kinds: Kinds): string | undefined {
  const isGlobal = (each: Relation): boolean => /^(global|directory)$/.test(kinds.get(each)?.kind ?? '')
  const referrer = links.find(({ from, to }) => to === table && isGlobal(from))?.from
  if (referrer !== undefined)
    return `${formatTable(referrer)} is in every region, and refers to it: list it under "directory" if you will restrict tenants`
  const slug = uniqueText(table, kinds.get(table)?.column ?? '')
  return slug === undefined || kinds.keys().some(isGlobal)
    ? undefined
    : `two regions can accept the same ${slug}, because claims need a global table: add one, which may stay empty`
}

/** Names a unique key across tenants whose values people or clients choose, such as a slug. */
function uniqueText(table: Relation, tenantColumn: string): string | undefined {
  const isChosen = (name: string): boolean => {
    const column = columnOf(table, name)
    const isLink = table.foreignKeys.some(({ columns }) => columns.includes(name))
    return column?.sequence === null && !column.generatesUuid && !isLink && name !== idOf(table)
  }
  const names = table.indexes
    .filter(({ primary, columns }) => !primary && !columns.includes(tenantColumn) && columns.every(isChosen))
    .map(({ name, columns }) => columns.join(' with ') || name)
  return names.find((name) => /slug|name|domain|url/i.test(name)) ?? names[0]
}

/**
 * Makes children of the undecided tables that refer to tenant tables. It goes level by level, so each child takes its
 * nearest parent. Nullable foreign keys count only when no required one is left.
 */
function addChildren({ links }: SchemaGraph, tenant: Tenant, kinds: Kinds): void {
  for (;;) {
    const undecidedLinks = links.filter(({ from, to }) => !kinds.has(from) && kinds.get(to)?.kind === 'tenant')
    if (undecidedLinks.length === 0) return
    const required = undecidedLinks.filter(({ isRequired }) => isRequired)
    for (const [table, parents] of Map.groupBy(required.length > 0 ? required : undecidedLinks, ({ from }) => from))
      kinds.set(table, childKind(parents, tenant, kinds))
  }
}

function childKind(parents: readonly Link[], tenant: Tenant, kinds: Kinds): Kind {
  // Prefer a key of one column, then a parent whose tenant is NOT NULL, then a parent after which the table is named.
  const rank = ({ from, to, key }: Link): number =>
    4 * Number(key.columns.length === 1) +
    2 * Number(columnOf(to, kinds.get(to)?.column)?.notNull !== false) +
    Number(snakeCase(from.name).startsWith(snakeCase(to.name).replace(/(ie)?s$/, '')))
  // If a foreign key includes the parent's tenant column, the table already has a tenant column of its own.
  for (const { from, to, key } of parents) {
    const column = key.columns[key.targetColumns.indexOf(kinds.get(to)?.column ?? '')]
    if (column === undefined) continue
    const doubt = columnOf(from, column)?.notNull ? undefined : nullDoubt([column])
    return { kind: 'tenant', column, reason: `${column} is the tenant of ${formatTable(to)}`, doubt }
  }
  const [best, ...others] = parents.toSorted((a, b) => rank(b) - rank(a))
  if (best === undefined) throw new Error('assertion: a child has no parent')
  const [via = ''] = best.key.columns
  const reason = `child of ${formatTable(best.to)}${others.length > 0 ? `; also refers to ${targetsOf(others).join(', ')}` : ''}`
  const doubt = best.isRequired ? undefined : nullDoubt([via])
  return { kind: 'tenant', column: tenant.column, via, reason, doubt }
}

const targetsOf = (links: readonly Link[]): string[] => [...new Set(links.map(({ to }) => formatTable(to)))]

/**
 * Gives a child all its possible parents, unless the first already gives each row a tenant. Otherwise the address of a bill
 * would be a global row, because it has no cart, and would stay in regions that its tenant forbids.
 *
 * A single parent confines more statements to one tenant, so a tenant column that only could be NULL is no reason for a list.
 */
function addFurtherParents({ links }: SchemaGraph, kinds: Kinds, withGlobalRows: readonly QualifiedName[]): void {
  const linksFrom = Map.groupBy(
    links.filter(({ to }) => kinds.get(to)?.kind === 'tenant'),
    ({ from }) => from,
  )
  const viaIn = ({ key }: Link): string => key.columns[0] ?? ''
  const parentsOf = (table: Relation): Link[] =>
    viaColumns(kinds.get(table) ?? {}).flatMap((via) => linksFrom.get(table)?.find((link) => viaIn(link) === via) ?? [])
  const hasTenant = (table: Relation): boolean =>
    kinds.get(table)?.via === undefined
      ? !withGlobalRows.some((each) => isSame(each, table))
      : parentsOf(table).some(({ to, isRequired }) => isRequired && hasTenant(to))
  const descendsFrom = (table: Relation, ancestor: Relation): boolean => {
    const above = new Set([table])
    for (const each of above) for (const { to } of parentsOf(each)) above.add(to)
    return above.has(ancestor)
  }
  for (const [table, kind] of kinds) {
    if (kind.kind !== 'tenant' || kind.via === undefined || hasTenant(table)) continue
    const further = (linksFrom.get(table) ?? []).filter(({ to }) => !descendsFrom(to, table))
    const parents = [...new Set([...parentsOf(table), ...further])]
    // A reply belongs to the tenant of its thread.
    const own = table.foreignKeys.flatMap(({ target, columns }) => (isSame(target, table) ? columns.slice(0, 1) : []))
    const columns = [...new Set([...parents.map(viaIn), ...own])]
    if (columns.length === 1) continue
    const doubt = parents.some(({ isRequired }) => isRequired) ? undefined : nullDoubt(columns)
    kinds.set(table, { ...kind, ...viaOf(columns), reason: `child of ${targetsOf(parents).join(' or ')}`, doubt })
  }
}

function kindWithoutTenant({ links }: SchemaGraph, table: Relation, kinds: Kinds): Kind {
  if (isHistory(table) && !links.some(({ from }) => from === table))
    return { kind: 'shared', reason: 'the history of a migration tool' }
  if (isOfQueueLibrary(table)) return { kind: 'local', reason: 'belongs to a library for queues or caches' }
  if (table.inherits) return { kind: 'local', reason: 'uses INHERITS' }
  if (isQueueOrCache(table)) return { kind: 'local', reason: 'a queue or a cache, by its name' }
  const referrer = links.find(({ from, to }) => to === table && kinds.get(from)?.kind === 'tenant')?.from
  const reason = referrer
    ? `has no tenant, and ${formatTable(referrer)} refers to it`
    : isForLogins(table)
      ? 'is read before the tenant is known'
      : 'has no tenant'
  return { kind: 'global', reason }
}

function withProblems({ relations, tables }: SchemaGraph, { registry }: Tenant, kinds: Kinds): TableKind[] {
  const keyTypeOf = (table: Relation, column: string): KeyType | undefined => {
    const found = findSharded(relations, { ...table, column })
    return 'severity' in found ? undefined : found.keyType
  }
  const registryType = registry && keyTypeOf(registry.table, registry.key)
  const problemOf = (table: Relation, { kind, column = '', via }: Kind): string | undefined => {
    if (kind === 'local' || kind === 'shared') return undefined
    if (table.inherits) return 'uses INHERITS, which is not supported. Use declarative partitioning.'
    if (kind === 'global' || kind === 'directory' || via !== undefined) return undefined
    const found = findSharded(relations, { ...table, column })
    if ('severity' in found) return found.message
    if (registryType === undefined || registryType === found.keyType) return undefined
    return `${column} has the type ${found.tenant.type}, and the tenants have keys of ${registryType}. Use one type.`
  }
  return tables.flatMap((table) => {
    const kind = kinds.get(table)
    const problem = kind && problemOf(table, kind)
    return kind ? [{ schema: table.schema, name: table.name, ...kind, ...(problem && { problem }) }] : []
  })
}
