import type { Relation } from '../check/catalog.ts'
import { findSharded } from '../check/table-findings.ts'
import { CHILD_TRIGGERS } from '../children/child-sql.ts'
import type { KeyType } from '../keys.ts'
import { formatTable } from '../quoting.ts'
import type { QualifiedName } from '../quoting.ts'
import {
  isForLogins,
  isHistory,
  isJobQueue,
  isOfQueueLibrary,
  isQueueOrCache,
  isUsers,
  mayBeQueue,
} from './known-tables.ts'
import { columnOf, idOf, isNamedAfter, snakeCase } from './schema-graph.ts'
import type { Link, SchemaGraph } from './schema-graph.ts'
import { tenantColumns } from './tenant.ts'
import type { Tenant } from './tenant.ts'

interface Kind {
  readonly kind: 'tenant' | 'global' | 'local' | 'shared'
  /** Of a tenant table. */
  readonly column?: string
  readonly via?: string
  readonly reason: string
  /** What the catalog cannot tell, and a person should look at. */
  readonly doubt?: string | undefined
}

export interface TableKind extends QualifiedName, Kind {
  /** Why it cannot fit as it is. */
  readonly problem?: string
}

type Kinds = Map<Relation, Kind>

/** Gives every table a kind. */
export function tableKinds(graph: SchemaGraph, tenant: Tenant): TableKind[] {
  const linksFrom = Map.groupBy(graph.links, ({ from }) => from)
  const kinds: Kinds = new Map()
  for (const table of graph.tables) {
    const kind = ownKind(table, linksFrom.get(table) ?? [], tenant)
    if (kind !== undefined) kinds.set(table, kind)
  }
  addChildren(graph, tenant, kinds)
  for (const table of graph.tables) if (!kinds.has(table)) kinds.set(table, kindWithoutTenant(graph, table, kinds))
  addReferred(graph, tenant, kinds)
  for (const { from, to, key } of graph.links) {
    const kind = kinds.get(from)
    if (kind === undefined || kind.kind === 'tenant' || kinds.get(to)?.kind !== 'tenant') continue
    kinds.set(from, { ...kind, doubt: `${key.name} points to ${formatTable(to)}, whose rows move away` })
  }
  return withProblems(graph, tenant, kinds)
}

/** Copied rows must find what they refer to in every region. */
function addReferred({ links }: SchemaGraph, { home }: Tenant, kinds: Kinds): void {
  const isOpen = ({ from, to }: Link): boolean =>
    /^(global|tenant) local$/.test(`${kinds.get(from)?.kind} ${kinds.get(to)?.kind}`) ||
    (to === home?.table && kinds.get(from)?.kind === 'global' && kinds.get(to)?.kind === 'tenant')
  for (let link = links.find(isOpen); link !== undefined; link = links.find(isOpen)) {
    const referrer = `the ${kinds.get(link.from)?.kind} table ${formatTable(link.from)} refers to`
    const reason = link.to === home?.table ? `the tenants; ${referrer} them` : `${referrer} it`
    kinds.set(link.to, { kind: 'global', reason })
  }
}

/** What a table's name, its columns and its own foreign keys say. */
function ownKind(table: Relation, links: readonly Link[], tenant: Tenant): Kind | undefined {
  if (table === tenant.home?.table) return tenantsKind(table, tenant.home.key)
  if (isHistory(table) && links.length === 0) return { kind: 'shared', reason: 'the history of a migration tool' }
  if (isOfQueueLibrary(table)) return { kind: 'local', reason: 'belongs to a library for queues or caches' }
  if (table.unlogged) return { kind: 'local', reason: 'is unlogged' }
  if (isJobQueue(table) && links.length === 0) return { kind: 'local', reason: 'a queue, by its name and columns' }
  // `install` has given it the column.
  if (table.triggers.some(({ name }) => name === CHILD_TRIGGERS[0])) return undefined
  const [column, ...others] = tenantColumns(table, links, tenant)
  if (column === undefined) return isUsers(table) ? { kind: 'global', reason: 'users belong to no tenant' } : undefined
  const isRequired = columnOf(table, column)?.notNull === true
  if (!isRequired && isUsers(table)) return { kind: 'global', reason: `users need no tenant: ${column} may be NULL` }
  if (links.some(({ key }) => key.nulled.includes(column)) && !isRequired)
    return { kind: 'global', reason: `rows outlive their tenant: a delete sets ${column} to NULL` }
  const how =
    snakeCase(column) === snakeCase(tenant.column) || tenant.home === undefined
      ? `has ${column}`
      : `${column} refers to ${formatTable(tenant.home.table)}`
  const lookup = isForLogins(table) ? uniqueText(table, column) : undefined
  const doubt =
    others.length > 0
      ? `${others.join(' and ')} also names a tenant`
      : lookup && `make it global if the application finds the tenant by ${lookup}`
  return { kind: 'tenant', column, reason: isRequired ? how : `${how}; rows where it is NULL are global`, doubt }
}

function tenantsKind(table: Relation, key: string): Kind {
  const slug = uniqueText(table, key)
  return slug === undefined
    ? { kind: 'tenant', column: key, reason: 'the tenants' }
    : { kind: 'global', reason: `the tenants; ${slug} must be unique in all regions` }
}

/** A value that people or clients choose, and that is unique across tenants. */
function uniqueText(table: Relation, tenantColumn: string): string | undefined {
  const isChosen = (name: string): boolean => {
    const column = columnOf(table, name)
    const isLink = table.foreignKeys.some(({ columns }) => columns.includes(name))
    return column?.sequence === null && !column.drawsUuid && !isLink && name !== idOf(table)
  }
  const names = table.indexes
    .filter(({ primary, columns }) => !primary && !columns.includes(tenantColumn) && columns.every(isChosen))
    .map(({ name, columns }) => columns.join(' with ') || name)
  return names.find((name) => /slug|name|domain|url/i.test(name)) ?? names[0]
}

/** Level by level, so each child takes its nearest parent. Optional parents count only when no required one is left. */
function addChildren({ links }: SchemaGraph, tenant: Tenant, kinds: Kinds): void {
  for (;;) {
    const open = links.filter(({ from, to }) => !kinds.has(from) && kinds.get(to)?.kind === 'tenant')
    if (open.length === 0) return
    const required = open.filter(({ isRequired }) => isRequired)
    for (const [table, parents] of Map.groupBy(required.length > 0 ? required : open, ({ from }) => from))
      kinds.set(table, childKind(parents, tenant, kinds))
  }
}

function childKind(parents: readonly Link[], tenant: Tenant, kinds: Kinds): Kind {
  const rank = ({ from, to, key }: Link): number =>
    4 * Number(key.columns.length === 1) +
    2 * Number(columnOf(to, kinds.get(to)?.column)?.notNull !== false) +
    Number(snakeCase(from.name).startsWith(snakeCase(to.name).replace(/(ie)?s$/, '')))
  for (const { to, key } of parents) {
    const column = key.columns[key.targetColumns.indexOf(kinds.get(to)?.column ?? '')]
    if (column !== undefined) return { kind: 'tenant', column, reason: `${column} is the tenant of ${formatTable(to)}` }
  }
  const [best, ...others] = parents.toSorted((a, b) => rank(b) - rank(a))
  if (best === undefined) throw new Error('assertion: a child has no parent')
  const [via = ''] = best.key.columns
  const also = [...new Set(others.map(({ to }) => formatTable(to)))].join(', ')
  const reason = `child of ${formatTable(best.to)}${also && `; also refers to ${also}`}`
  const doubt = best.isRequired
    ? undefined
    : `rows where ${via} is NULL are global, and may refer to no row of a tenant`
  return { kind: 'tenant', column: tenant.column, via, reason, doubt }
}

function kindWithoutTenant({ tables, links }: SchemaGraph, table: Relation, kinds: Kinds): Kind {
  if (table.inherits) return { kind: 'local', reason: 'uses INHERITS', doubt: 'each region has its own rows' }
  if (isQueueOrCache(table)) return { kind: 'local', reason: 'a queue or a cache, by its name' }
  const referrer = links.find(({ from, to }) => to === table && kinds.get(from)?.kind === 'tenant')?.from
  const reason = referrer
    ? `has no tenant, and ${formatTable(referrer)} refers to it`
    : isForLogins(table)
      ? 'is read before the tenant is known'
      : 'has no tenant'
  const [doubt] = table.columns.flatMap(({ name }) =>
    tables
      .filter((other) => kinds.get(other)?.kind === 'tenant' && isParentByName(table, name, other))
      .filter(() => !table.foreignKeys.some(({ columns }) => columns.includes(name)))
      .map((other) => `with a foreign key from ${name} to ${formatTable(other)}, it would be a child`),
  )
  const asQueue = referrer === undefined && mayBeQueue(table) ? 'make it local if it is a queue' : undefined
  return { kind: 'global', reason, doubt: doubt ?? asQueue }
}

/** `item_id` does not name `order_items`, unless both tables have that prefix, as in one Django app. */
function isParentByName(table: Relation, column: string, parent: Relation): boolean {
  const [prefix] = snakeCase(table.name).split('_')
  const words = snakeCase(parent.name).split('_')
  const rest = words.length > 1 && words[0] === prefix ? words.slice(1) : words
  return isNamedAfter(column, parent.name) && rest.length < snakeCase(column).split('_').length
}

function withProblems({ relations, tables }: SchemaGraph, { home }: Tenant, kinds: Kinds): TableKind[] {
  const keyTypeOf = (table: Relation, column: string): KeyType | undefined => {
    const found = findSharded(relations, { ...table, column })
    return 'severity' in found ? undefined : found.keyType
  }
  const homeType = home && keyTypeOf(home.table, home.key)
  const problemOf = (table: Relation, { kind, column = '', via }: Kind): string | undefined => {
    if (kind === 'local' || kind === 'shared') return undefined
    if (table.inherits) return 'uses INHERITS, which is not supported. Use declarative partitioning.'
    if (kind === 'global' || via !== undefined) return undefined
    const found = findSharded(relations, { ...table, column })
    if ('severity' in found) return found.message
    if (homeType === undefined || homeType === found.keyType) return undefined
    return `${column} has the type ${found.tenant.type}, and the tenants have keys of ${homeType}. Use one type.`
  }
  return tables.flatMap((table) => {
    const kind = kinds.get(table)
    const problem = kind && problemOf(table, kind)
    return kind ? [{ schema: table.schema, name: table.name, ...kind, ...(problem && { problem }) }] : []
  })
}
