import type { KeyRange } from '@meridian/topology'
import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { rangeIndexSql } from '../db/keys.ts'
import type { KeyType } from '../db/keys.ts'
import { ownRowsOf } from '../db/own-rows.ts'
import { formatTable, quoteName } from '../db/quoting.ts'
import { isGlobalRowOf, joinOf, leadsToTenants, readListedKeys } from '../stored/foreign-keys.ts'
import type { ListedKey } from '../stored/foreign-keys.ts'

// Counts the global rows that refer to the rows of tenants. Every region has these rows, and they stay when their tenant is
// restricted or erased, although they may be its data.
//
// Example: an address belongs to a cart or to a bill, and gets its tenant from the cart. The address of a bill then has no
// tenant. The same holds for each row of a global table that has a foreign key to a tenant table.

/** The number of global rows of one table that refer to the tenants of one range. */
export interface GlobalReferences {
  /** The index of the range. */
  readonly span: number
  readonly table: string
  readonly rows: number
}

/** The keys by which a global row can refer to a tenant's row. The operator has exempted the rows of directory tables. */
export const readKeysToTenants = async (db: Database): Promise<ListedKey[]> =>
  (await readListedKeys(db)).filter((key) => leadsToTenants(key) && !key.child.isDirectory)

/**
 * Counts each row once for a range, even if it refers to it by several keys. The database must have the rows of these tenants.
 *
 * @param ranges sorted, and without overlaps
 */
export async function countGlobalReferences(
  db: Database,
  keyType: KeyType,
  keys: readonly ListedKey[],
  ranges: readonly KeyRange[],
): Promise<GlobalReferences[]> {
  const rowsOf = ownRowsOf(keyType, ranges)
  const referring = (key: ListedKey): string => {
    const { relation, tenant } = key.parent
    return `select p.meridian_span as span, c.tableoid as part, c.ctid as place from ${key.child.relation} c
       join (select *, ${rangeIndexSql(keyType, tenant, ranges)} as meridian_span from ${relation}
             where ${rowsOf(tenant)} and ${quoteName(tenant)} is not null) p on ${joinOf(key)}
     where ${isGlobalRowOf(key)}`
  }
  const found: GlobalReferences[] = []
  for (const [table, ofTable] of Map.groupBy(keys, (key) => formatTable(key.child.table))) {
    const sql = `select span, count(distinct (part, place))::float8 as rows from (${ofTable.map(referring).join(' union all ')}) referring group by span`
    for (const count of await rows<{ span: number; rows: number }>(db, sql)) found.push({ ...count, table })
  }
  return found
}
