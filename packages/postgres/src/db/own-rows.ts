import { getOrInsert, soleTenantOf } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { homeTenant, NO_TENANT, rangesCondition, tenantsIn } from './keys.ts'
import type { KeyType } from './keys.ts'
import { quoteName, quoteText } from './quoting.ts'

// Builds WHERE conditions that find the rows of a few tenants without scanning a large table. The tenants are given as key
// ranges, which are intervals of the values of a table's tenant column.

/** The most tenants that a condition lists by value. */
const LISTED_MAX = 2_000

/**
 * Turns sequential scans off. The planner would expect to meet a tenant's first row soon, and read the whole table if there
 * is none.
 */
export const NO_SCAN = 'set local enable_seqscan = off'

/** All tenants that these keys can have, if they are few. */
function listTenants(type: KeyType, keys: readonly KeyRange[]): string[] | undefined {
  const names: string[] = []
  for (const range of keys) {
    const { low, high } = tenantsIn(type, range) ?? {}
    if (low === undefined) continue
    // Rows whose tenant is NULL count as rows of the lowest tenant, and no list of values matches them.
    if (high === undefined || low === homeTenant(type)) return undefined
    if (type === 'bigint')
      for (let n = BigInt(low); n < BigInt(high) && names.length <= LISTED_MAX; n++) names.push(String(n))
    else if (soleTenantOf(type, range) === low) names.push(low)
    else return undefined
    if (names.length > LISTED_MAX) return undefined
  }
  return names
}

/**
 * Conditions for the rows of these keys, by tenant column. They name the tenants where they can. Bounds alone would not let
 * PostgreSQL use an index of text in its usual collation, skip hash partitions, or skip the tenants between many ranges.
 */
export function ownRowsOf(type: KeyType, keys: readonly KeyRange[]): (column: string) => string {
  const names = listTenants(type, keys)?.map((name) => `"${name.replaceAll(/["\\]/g, '\\$&')}"`)
  const list = names && `${quoteText(`{${names.join()}}`)}::${type}[]`
  const known = new Map<string, string>()
  return (column) =>
    getOrInsert(known, column, () => {
      const within = rangesCondition(type, column, keys)
      return list === undefined || column === NO_TENANT ? within : `(${within} and ${quoteName(column)} = any(${list}))`
    })
}
