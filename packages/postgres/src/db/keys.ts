import { EMPTY_KEY, homeTenant, keyOfBytes, tenantAtOrAbove } from '@meridian/topology'
import type { KeyRange, KeyType } from '@meridian/topology'
import { union } from './key-sets.ts'
import { quoteName, quoteText } from './quoting.ts'

// Translates key ranges into SQL conditions on a table's tenant column, for queries and for the row filters of
// publications.
//
// Meridian assigns tenants to regions by ranges of keys. A key is the tenant's id as bytes that sort like the id: a bigint
// is padded to 19 digits. Global rows have no tenant, because their table has no tenant column or that column is NULL. They
// count as rows of the home tenant, which is the lowest value of the type.

export { homeTenant, keyOfTenant, tenantAtOrAbove } from '@meridian/topology'
export type { KeyType } from '@meridian/topology'

/** Stands for the name of the tenant column in a global table, which has none. `meridian.listed_table` stores it too. */
export const NO_TENANT = ''

/** SQL for the tenant of a row, which is never NULL. @param row an alias, or `new` or `old` */
export function tenantSql(type: KeyType, column: string, row?: string): string {
  const home = `${quoteText(homeTenant(type))}::${type}`
  return column === NO_TENANT
    ? home
    : `coalesce(${row === undefined ? '' : `${row}.`}${quoteName(column)}::${type}, ${home})`
}

/** Values of a tenant column, as text: from `low`, up to but without `high`. No `high` means no limit. */
export interface TenantRange {
  readonly low: string
  readonly high: string | undefined
}

/** The values whose keys lie in the range; undefined if there is none. */
export function tenantsIn(type: KeyType, range: KeyRange): TenantRange | undefined {
  const low = tenantAtOrAbove(type, range.start)
  const high = range.end === EMPTY_KEY ? undefined : tenantAtOrAbove(type, range.end)
  return low === undefined || low === high ? undefined : { low, high }
}

/** A condition for the rows of a range. It has no parameters, so it also serves as the row filter of a publication. */
export function rangeCondition(type: KeyType, column: string, range: KeyRange): string {
  const tenants = tenantsIn(type, range)
  if (tenants === undefined) return '(false)'
  const isHome = tenants.low === homeTenant(type)
  if (column === NO_TENANT) return `(${isHome})`
  const left = type === 'text' ? `${quoteName(column)} collate "C"` : quoteName(column)
  const from = `${left} >= ${quoteText(tenants.low)}::${type}`
  const within = tenants.high === undefined ? from : `${from} and ${left} < ${quoteText(tenants.high)}::${type}`
  return isHome ? `(${within} or ${quoteName(column)} is null)` : `(${within})`
}

/** Up to this many ranges are joined with OR, which an index can serve. */
const LISTED_MAX = 8
/**
 * The most bounds in one text array. PostgreSQL reaches an element of such an array by scanning it, so longer ones are
 * split.
 */
const TEXT_BOUNDS_MAX = 64

/**
 * The values that begin and end these ranges in turn, so a tenant is inside a range if it has reached an odd number of them.
 *
 * @param joined a result of `union`
 */
export const tenantBounds = (type: KeyType, joined: readonly KeyRange[]): string[] =>
  joined
    .flatMap((range) => tenantsIn(type, range) ?? [])
    .flatMap(({ low, high }) => (high === undefined ? [low] : [low, high]))

/** As {@link rangeCondition}, for any number of ranges. Its cost for a row grows with the logarithm of that number. */
export function rangesCondition(type: KeyType, column: string, ranges: readonly KeyRange[]): string {
  const joined = union(ranges)
  const [first, last] = [joined[0], joined.at(-1)]
  if (first === undefined || last === undefined) return '(false)'
  if (column === NO_TENANT) return rangeCondition(type, column, first)
  if (joined.length <= LISTED_MAX) return `(${joined.map((range) => rangeCondition(type, column, range)).join(' or ')})`
  const bounds = tenantBounds(type, joined)
  return `(${rangeCondition(type, column, { start: first.start, end: last.end })} and ${boundsReachedSql(type, column, bounds)} % 2 = 1)`
}

/** SQL for the index of the last of these sorted ranges that begins at or below a row's tenant. */
export function rangeIndexSql(type: KeyType, column: string, ranges: readonly KeyRange[]): string {
  return boundsReachedSql(
    type,
    column,
    ranges.slice(1).flatMap(({ start }) => tenantAtOrAbove(type, start) ?? []),
  )
}

/** SQL that counts the sorted values that are not above a row's tenant. */
function boundsReachedSql(type: KeyType, column: string, bounds: readonly string[]): string {
  const tenant = `${tenantSql(type, column)}${type === 'text' ? ' collate "C"' : ''}`
  if (type !== 'text' || bounds.length <= TEXT_BOUNDS_MAX) {
    const array = `{${bounds.map((bound) => `"${bound.replaceAll(/["\\]/g, '\\$&')}"`).join(',')}}`
    return `width_bucket(${tenant}, ${quoteText(array)}::${type}[])`
  }
  const half = Math.floor(bounds.length / 2)
  const [below, above] = [bounds.slice(0, half), bounds.slice(half)].map((some) => boundsReachedSql(type, column, some))
  return `case when ${tenant} < ${quoteText(bounds[half] ?? '')}::text then ${below} else ${half} + ${above} end`
}

/** SQL for {@link keyOfTenant}, as `bytea`. @param tenant an expression that gives the value as PostgreSQL prints it */
export const keySql = (type: KeyType, tenant: string): string =>
  `convert_to(${type === 'bigint' ? `lpad(${tenant}, 19, '0')` : tenant}, 'UTF8')`

/** Converts a range with bounds in bytes to a key range. */
export const keysOfSpan = ({ start, end }: Readonly<Record<'start' | 'end', Uint8Array>>): KeyRange => ({
  start: keyOfBytes(start),
  end: keyOfBytes(end),
})
