import { EMPTY_KEY, tenantAtOrAbove } from '@meridian/topology'
import type { KeyRange, KeyType } from '@meridian/topology'
import { quoteName, quoteText } from './quoting.ts'

export { keyOfTenant, tenantAtOrAbove } from '@meridian/topology'
export type { KeyType } from '@meridian/topology'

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
  const left = type === 'text' ? `${quoteName(column)} collate "C"` : quoteName(column)
  const from = `${left} >= ${quoteText(tenants.low)}::${type}`
  return tenants.high === undefined ? `(${from})` : `(${from} and ${left} < ${quoteText(tenants.high)}::${type})`
}
