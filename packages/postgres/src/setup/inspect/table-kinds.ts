import type { KeyType } from '../../db/keys.ts'
import { formatTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { CHILD_TRIGGERS } from '../../stored/sql/child-sql.ts'
import type { Relation } from '../catalog.ts'
import { findSharded } from '../check/table-findings.ts'
import { globalDoubt, localDoubt, nullDoubt } from './doubts.ts'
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
// A wrong guess can lose data: a tenant's `tasks`, taken for a local job queue, would stay behind in a move. So a name alone
// never takes rows from their tenant, and a guess that can lose rows or spread them to all regions has a doubt: a note that
// asks the user to review it.

interface Kind {
  readonly kind: 'tenant' | 'global' | 'local' | 'shared'
  /** The tenant column of a tenant table. */
  readonly column?: string
  /** For a child table, the column of the foreign key to its parent. */
  readonly via?: string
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

/** Gives every table a kind. `tenant.registry` is the table with one row for each tenant. */
export function tableKinds(graph: SchemaGraph, tenant: Tenant): TableKind[] {
  const linksFrom = Map.groupBy(graph.links, ({ from }) => from)
  const kinds: Kinds = new Map()
  for (const table of graph.tables) {
    const kind = graph.templates.includes(table) ? TEMPLATE : ownKind(table, linksFrom.get(table) ?? [], tenant)
    if (kind !== undefined) kinds.set(table, kind)
  }
  addChildren(graph, tenant, kinds)
  for (const table of graph.tables) if (!kinds.has(table)) kinds.set(table, kindWithoutTenant(graph, table, kinds))
  addReferred(graph, tenant, kinds)
  const ofTenants = graph.tables.filter((table) => kinds.get(table)?.kind === 'tenant')
  for (const [table, kind] of kinds) {
    if (kind === TEMPLATE) continue
    const doubts = [doubtOf(kind, { table, links: linksFrom.get(table) ?? [], tenant, ofTenants, graph }), kind.doubt]
    kinds.set(table, { ...kind, doubt: doubts.filter(Boolean).join('; ') || undefined })
  }
  return withProblems(graph, tenant, kinds)
}

function doubtOf({ kind }: Kind, place: Place): string | undefined {
  const { table } = place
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

/**
 * Makes a table global if replicated rows would otherwise not find it in every region: a local table that they refer to, or
 * the tenants' table if a global table refers to it.
 */
function addReferred({ links }: SchemaGraph, { registry }: Tenant, kinds: Kinds): void {
  const needsGlobalTarget = ({ from, to }: Link): boolean =>
    /^(global|tenant) local$/.test(`${kinds.get(from)?.kind} ${kinds.get(to)?.kind}`) ||
    (to === registry?.table && kinds.get(from)?.kind === 'global' && kinds.get(to)?.kind === 'tenant')
  for (let link = links.find(needsGlobalTarget); link !== undefined; link = links.find(needsGlobalTarget)) {
    const referrer = `the ${kinds.get(link.from)?.kind} table ${formatTable(link.from)} refers to`
    const reason = link.to === registry?.table ? `the tenants; ${referrer} them` : `${referrer} it`
    kinds.set(link.to, { kind: 'global', reason })
  }
}

/** The kind that follows from a table's name, columns and own foreign keys. Undefined if these do not decide it. */
function ownKind(table: Relation, links: readonly Link[], tenant: Tenant): Kind | undefined {
  if (table === tenant.registry?.table) return tenantsKind(table, tenant.registry.key)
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
  return { kind: 'tenant', column, reason, doubt: doubt ? `${doubt}; ${nullDoubt(column)}` : nullDoubt(column) }
}

function tenantsKind(table: Relation, key: string): Kind {
  const slug = uniqueText(table, key)
  return slug === undefined
    ? { kind: 'tenant', column: key, reason: 'the tenants' }
    : { kind: 'global', reason: `the tenants; ${slug} must be unique in all regions` }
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
    const doubt = columnOf(from, column)?.notNull ? undefined : nullDoubt(column)
    return { kind: 'tenant', column, reason: `${column} is the tenant of ${formatTable(to)}`, doubt }
  }
  const [best, ...others] = parents.toSorted((a, b) => rank(b) - rank(a))
  if (best === undefined) throw new Error('assertion: a child has no parent')
  const [via = ''] = best.key.columns
  const also = [...new Set(others.map(({ to }) => formatTable(to)))].join(', ')
  const reason = `child of ${formatTable(best.to)}${also && `; also refers to ${also}`}`
  const doubt = best.isRequired ? undefined : nullDoubt(via)
  return { kind: 'tenant', column: tenant.column, via, reason, doubt }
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
    if (kind === 'global' || via !== undefined) return undefined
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
