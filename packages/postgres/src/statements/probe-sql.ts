// Writes the queries of `probe.ts`. Each reads one table, and qualifies all its names, because it may run under the client's
// search path.

import { homeTenant } from '../db/keys.ts'
import { quoteName, quoteTable, quoteText } from '../db/quoting.ts'
import type { CaseFunction, Comparison } from './predicates.ts'
import type { Filter, Join, PlannedUse } from './probe-plan.ts'

/** A probe that matches more rows, or finds more different values or a longer one, has no result. */
const [ROWS_MAX, VALUES_MAX, VALUE_BYTES_MAX] = [100_000, 1_000, 128]

/** Stands for the NULL in the tenant column of a global row. No value of PostgreSQL has this character. */
export const GLOBAL_ROWS: string = '\0'

/** Values as text, without NULL. Undefined means that they could be any. */
export type Values = readonly string[] | undefined

/** What is known about one execution of a statement. */
export interface Known {
  comparedIn(comparison: Comparison): Values
  joinedBy(join: Join): Values
  mayBeNull(parameter: number): boolean
}

/** The types whose usual names are keywords, and so cannot be qualified. */
const TYPE_NAMES: Partial<Record<Comparison['type'], string>> = { bigint: 'int8', boolean: 'bool' }

const call = (name: CaseFunction | undefined, sql: string): string => (name ? `pg_catalog.${name}(${sql})` : sql)

/** Whether the tenants from which a join starts may include global rows. A look-up gives those the lowest tenant. */
export const mayBeGlobal = ({ type }: Join, tenants: readonly string[]): boolean =>
  tenants.includes(GLOBAL_ROWS) || tenants.includes(homeTenant(type))

/** Returns a filter as an SQL condition, or as a constant. A part whose values are unknown counts as true. */
export function conditionOf(filter: Filter, use: PlannedUse, known: Known): string | boolean {
  if ('parts' in filter) {
    const [parts, decisive] = [filter.parts.map((part) => conditionOf(part, use, known)), filter.kind === 'or']
    if (parts.includes(decisive)) return decisive
    const texts = [...new Set(parts.filter((part) => typeof part === 'string'))]
    return texts.length === 0 ? !decisive : `(${texts.join(` ${filter.kind} `)})`
  }
  if (filter.kind === 'null-parameter') return known.mayBeNull(filter.parameter)
  const column = quoteName(filter.column)
  if (filter.kind === 'is') return `${column} is ${filter.value}`
  const given = filter.kind === 'join' ? known.joinedBy(filter) : known.comparedIn(filter)
  if (given === undefined) return true
  const hasGlobalRows = filter.kind === 'join' && filter.column === use.tenant?.column && mayBeGlobal(filter, given)
  const values = given.filter((value) => value !== GLOBAL_ROWS)
  if (values.length === 0) return hasGlobalRows && `${column} is null`
  const { operator = '=', ofColumn, ofValue }: Partial<Comparison> = filter.kind === 'join' ? {} : filter
  const type = `pg_catalog.${TYPE_NAMES[filter.type] ?? filter.type}`
  const list = values.map((value) => call(ofValue, `${quoteText(value)}::${type}`)).join(', ')
  const sql = `${call(ofColumn, column)} operator(pg_catalog.${operator}) ${values.length > 1 ? `any (array[${list}])` : list}`
  return hasGlobalRows ? `(${sql} or ${column} is null)` : sql
}

/**
 * Returns a query for the values of a column, as a JSON array. It returns no row if there are too many, if a policy may hide
 * some, or if the statement may mean a temporary table of the same name.
 */
export function valuesSql({ table, tenant }: PlannedUse, column: string, condition: string): string {
  const value = quoteName(column)
  const rows = column === tenant?.column ? condition : `${condition} and ${value} is not null`
  return `select coalesce(pg_catalog.json_agg(distinct v), '[]')
    from (select ${value}::pg_catalog.text from ${quoteTable(table)} where ${rows} limit ${ROWS_MAX + 1}) found (v)
    having pg_catalog.count(*) operator(pg_catalog.<=) ${ROWS_MAX} and pg_catalog.count(distinct v) operator(pg_catalog.<=) ${VALUES_MAX}
      and (pg_catalog.max(pg_catalog.octet_length(v)) operator(pg_catalog.>) ${VALUE_BYTES_MAX}) is not true
      and not pg_catalog.row_security_active(${quoteText(quoteTable(table))})
      and pg_catalog.to_regclass(${quoteText(`pg_temp.${quoteName(table.name)}`)}) is null`
}

/** Like {@link valuesSql} for the tenant column, but returns no row unless the rows have `count` different values in `key`. */
export const tenantsOfKeysSql = (use: PlannedUse, key: string, condition: string, count: number): string =>
  `${valuesSql(use, use.tenant?.column ?? '', condition)}
      and (select pg_catalog.count(distinct ${quoteName(key)}) from ${quoteTable(use.table)} where ${condition}) operator(pg_catalog.=) ${count}`

/** Returns all values in the results of {@link valuesSql}, or undefined if one of the queries had no result. */
export function valuesIn(results: readonly (string | undefined)[]): Values {
  if (!results.every((json) => json !== undefined)) return undefined
  const values = results.flatMap((json) => JSON.parse(json) as (string | null)[])
  return [...new Set(values.map((value) => value ?? GLOBAL_ROWS))].toSorted()
}

/** Returns a query for the time that a comparison with `now()` means, in a form that no setting changes. */
export function timeSql({ operator, fromNow }: Comparison, [interval = '0']: readonly string[]): string {
  // Outside a transaction block, the statement has a later `now()` than its probes.
  const margin = operator.startsWith('<') ? '1 minute' : '0'
  return `select pg_catalog.json_build_array(pg_catalog.now() operator(pg_catalog.${fromNow}) interval ${quoteText(interval)}
    operator(pg_catalog.+) interval '${margin}')`
}
