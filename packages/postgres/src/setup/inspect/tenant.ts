import { MeridianError } from '@meridian/topology'
import { formatTable } from '../../db/quoting.ts'
import type { Relation } from '../catalog.ts'
import { isHistory, isUsers, soundsLikeTenants } from './known-tables.ts'
import { columnOf, idOf, isNamedAfter, mostFrequent, snakeCase } from './schema-graph.ts'
import type { Link, SchemaGraph } from './schema-graph.ts'

/** What a tenant is in a schema. */
export interface Tenant {
  /** The usual name of the tenant column. */
  readonly column: string
  /** The table with one row for each tenant, and the column that others refer to. */
  readonly home?: { readonly table: Relation; readonly key: string }
}

export interface Candidate {
  /** For `--tenant`. */
  readonly name: string
  readonly column: string
  /** How many tables name such a tenant in a column. */
  readonly tables: number
}

const CANDIDATES_MAX = 5
/** The first candidate is taken if its score is so many times that of the second. */
const LEAD = 1.5

/** @param name of a table or a column. @throws MeridianError INVALID_ARGUMENT */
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
  return { column, home: { table, key } }
}

function ofColumn(graph: SchemaGraph, column: string): Tenant {
  const links = graph.links.filter(({ key }) => key.columns.length === 1 && key.columns[0] === column)
  const named = graph.tables.filter((each) => isNamedAfter(column, each.name) && idOf(each) !== undefined)
  const table = mostFrequent(links.map(({ to }) => to)) ?? named.toSorted((a, b) => a.name.length - b.name.length)[0]
  const key = table && (links.find(({ to }) => to === table)?.key.targetColumns[0] ?? idOf(table))
  return table === undefined || key === undefined ? { column } : { column, home: { table, key } }
}

/** The columns of a table that name a tenant, the most likely first. */
export function tenantColumns(table: Relation, links: readonly Link[], { column, home }: Tenant): string[] {
  const toHome = links
    .filter(({ to }) => to === home?.table)
    .flatMap(({ key }) => key.columns.filter((_, at) => key.targetColumns[at] === home?.key))
  const spelled = table.columns.map(({ name }) => name).filter((name) => snakeCase(name) === snakeCase(column))
  const rank = (name: string): number =>
    4 * Number(spelled.includes(name)) +
    2 * Number(columnOf(table, name)?.notNull) +
    Number(isNamedAfter(name, home?.table.name ?? ''))
  return [...new Set([...spelled, ...toHome])].toSorted((a, b) => rank(b) - rank(a))
}

/** The likeliest first. `isClear` if that one is far ahead. */
export function tenantCandidates(graph: SchemaGraph): { candidates: Candidate[]; isClear: boolean } {
  const tables = graph.tables.filter((each) => !isHistory(each))
  const columns = new Set(tables.flatMap((table) => table.columns.map(({ name }) => name)))
  const tenants = [
    ...tables.flatMap((table) => ofTable(graph, table) ?? []),
    ...[...columns]
      .filter(soundsLikeTenants)
      .map((column) => ofColumn(graph, column))
      .filter(({ home }) => home === undefined),
  ]
  const linksFrom = Map.groupBy(graph.links, ({ from }) => from)
  const scored = tenants.map((tenant) => {
    const { column, home } = tenant
    // Its column may be that of another table with a like name.
    const isOwn = ofColumn(graph, column).home?.table === home?.table
    const count = tables.filter(
      (each) => isOwn && each !== home?.table && tenantColumns(each, linksFrom.get(each) ?? [], tenant).length > 0,
    ).length
    const name = home === undefined ? column : formatTable(home.table)
    // Many tables refer to their authors.
    const weight = soundsLikeTenants(home?.table.name ?? column) ? 2 : home && isUsers(home.table) ? 0.8 : 1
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
