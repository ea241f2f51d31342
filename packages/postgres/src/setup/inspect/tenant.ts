import { MeridianError } from '@meridian/topology'
import { formatTable } from '../../db/quoting.ts'
import type { Relation } from '../catalog.ts'
import { isHistory, isUsers, soundsLikeTenants } from './known-tables.ts'
import { columnOf, idOf, isNamedAfter, mostFrequent, snakeCase } from './schema-graph.ts'
import type { Link, SchemaGraph } from './schema-graph.ts'

// Finds out what a tenant is in an application's schema, such as a row of `companies` that other tables name in
// `company_id`. `meridian postgres inspect` uses this to resolve its option `--tenant`, and to propose values for it.

/** What a tenant is in a schema. */
export interface Tenant {
  /** The usual name of the tenant column. */
  readonly column: string
  /** The table with one row for each tenant, and the column that others refer to. */
  readonly registry?: { readonly table: Relation; readonly key: string }
}

export interface Candidate {
  /** The table or column, as `--tenant` takes it. */
  readonly name: string
  readonly column: string
  /** How many tables name such a tenant in a column. */
  readonly tables: number
}

const CANDIDATES_MAX = 5
/** The first candidate is a clear choice if its score is at least this multiple of the second one's. */
const LEAD = 1.5

/**
 * Resolves the name of the tenants' table, or of the tenant column.
 *
 * @throws MeridianError INVALID_ARGUMENT if the name is unknown or ambiguous, or the table has no key of one column
 */
export function findTenant(graph: SchemaGraph, name: string): Tenant {
  const exact = graph.tables.filter((each) => formatTable(each) === name)
  const hasColumn = graph.tables.some((each) => columnOf(each, name))
  const alike = graph.tables.filter((each) =>
    [each.name, `${each.schema}.${each.name}`].some((text) => text.toLowerCase() === name.toLowerCase()),
  )
  const [table, other] = exact.length > 0 || hasColumn ? exact : alike
  if (other !== undefined) refuse(`${name} can mean ${alike.map(formatTable).join(' or ')}. Name one of them`)
  if (table !== undefined)
    return ofTable(graph, table) ?? refuse(`${name} has no key of one column. Name the tenant column instead`)
  if (hasColumn) return ofColumn(graph, name)
  const names = tenantCandidates(graph).candidates.map((each) => each.name)
  return refuse(`no table or column is named ${name}${names.length === 0 ? '' : `. Candidates: ${names.join(', ')}`}`)
}

function ofTable(graph: SchemaGraph, table: Relation): Tenant | undefined {
  const keys = graph.links.filter(({ to, key }) => to === table && key.columns.length === 1).map(({ key }) => key)
  const key = mostFrequent(keys.map(({ targetColumns }) => targetColumns[0])) ?? idOf(table)
  if (key === undefined) return undefined
  const referring = keys.filter(({ targetColumns }) => targetColumns[0] === key).flatMap(({ columns }) => columns)
  const others = graph.tables.filter((each) => each !== table).flatMap(({ columns }) => columns.map(({ name }) => name))
  const column =
    mostFrequent([
      ...referring.filter((name) => name !== 'id'),
      ...others.filter((name) => isNamedAfter(name, table.name)),
    ]) ?? 'tenant_id'
  return { column, registry: { table, key } }
}

function ofColumn(graph: SchemaGraph, column: string): Tenant {
  const links = graph.links.filter(({ key }) => key.columns.length === 1 && key.columns[0] === column)
  const named = graph.tables.filter((each) => isNamedAfter(column, each.name) && idOf(each) !== undefined)
  const table = mostFrequent(links.map(({ to }) => to)) ?? named.toSorted((a, b) => a.name.length - b.name.length)[0]
  const key = table && (links.find(({ to }) => to === table)?.key.targetColumns[0] ?? idOf(table))
  return table === undefined || key === undefined ? { column } : { column, registry: { table, key } }
}

/** The columns of a table that name a tenant, the most likely first. */
export function tenantColumns(table: Relation, links: readonly Link[], { column, registry }: Tenant): string[] {
  const toRegistry = links
    .filter(({ to }) => to === registry?.table)
    .flatMap(({ key }) => key.columns.filter((_, at) => key.targetColumns[at] === registry?.key))
  const spelled = table.columns.map(({ name }) => name).filter((name) => snakeCase(name) === snakeCase(column))
  const rank = (name: string): number =>
    4 * Number(spelled.includes(name)) +
    2 * Number(columnOf(table, name)?.notNull) +
    Number(isNamedAfter(name, registry?.table.name ?? ''))
  return [...new Set([...spelled, ...toRegistry])].toSorted((a, b) => rank(b) - rank(a))
}

/** The possible tenants, with the likeliest first. `isClear` is true if the first is far ahead. */
export function tenantCandidates(graph: SchemaGraph): { candidates: Candidate[]; isClear: boolean } {
  const tables = graph.tables.filter((each) => !isHistory(each))
  const columns = new Set(tables.flatMap((table) => table.columns.map(({ name }) => name)))
  const tenants = [
    ...tables.flatMap((table) => ofTable(graph, table) ?? []),
    ...[...columns]
      .filter(soundsLikeTenants)
      .map((column) => ofColumn(graph, column))
      .filter(({ registry }) => registry === undefined),
  ]
  const linksFrom = Map.groupBy(graph.links, ({ from }) => from)
  const scored = tenants.map((tenant) => {
    const { column, registry } = tenant
    // The guessed column may really refer to another table with a similar name.
    const isOwn = ofColumn(graph, column).registry?.table === registry?.table
    const count = tables.filter(
      (each) => isOwn && each !== registry?.table && tenantColumns(each, linksFrom.get(each) ?? [], tenant).length > 0,
    ).length
    const name = registry === undefined ? column : formatTable(registry.table)
    // A table of users weighs less, because many tables refer to it only for their authors.
    const weight = soundsLikeTenants(registry?.table.name ?? column) ? 2 : registry && isUsers(registry.table) ? 0.8 : 1
    return { name, column, tables: count, score: count * weight }
  })
  const best = scored.filter(({ score }) => score > 0).toSorted((a, b) => b.score - a.score)
  return {
    candidates: best
      .slice(0, CANDIDATES_MAX)
      .map((each) => ({ name: each.name, column: each.column, tables: each.tables })),
    isClear: best[0] !== undefined && best[0].score >= LEAD * (best[1]?.score ?? 0),
  }
}

function refuse(message: string): never {
  throw new MeridianError('INVALID_ARGUMENT', `--tenant: ${message}`)
}
