import type { KeyRange } from '@meridian/topology'
import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { NO_TENANT, rangeIndexSql } from '../db/keys.ts'
import type { KeyType } from '../db/keys.ts'
import { ownRowsOf } from '../db/own-rows.ts'
import { formatTable, quoteName } from '../db/quoting.ts'
import type { QualifiedName } from '../db/quoting.ts'

// Counts the global rows that refer to the rows of tenants. Every region has these rows, and they stay when their tenant is
// restricted or erased, although they may be its data.
//
// Example: an address belongs to a cart or to a bill, and gets its tenant from the cart. The address of a bill then has no
// tenant. The same holds for each row of a global table that has a foreign key to a tenant table.

/** A foreign key by which a row without a tenant can refer to a tenant's row. */
export interface KeyToTenants {
  /** The listed table that has the key. */
  readonly table: QualifiedName
  /** The quoted names of the referring table or partition, and of the referenced one. */
  readonly child: string
  readonly parent: string
  /** Empty for a global table. */
  readonly childTenant: string
  readonly parentTenant: string
  /** The condition that joins the referring row `c` to the referenced row `p`. */
  readonly matches: string
}

/** The number of global rows of one table that refer to the tenants of one range. */
export interface GlobalReferences {
  /** The index of the range. */
  readonly span: number
  readonly table: string
  readonly rows: number
}

/** A key that includes the referring row's tenant column refers to nothing while that is NULL. */
const KEYS_TO_TENANTS = `
select json_build_object('schema', nspname, 'name', relname) as table, conrelid::regclass::text as child, confrelid::regclass::text as parent,
  child.tenant_column as "childTenant", parent.tenant_column as "parentTenant",
  (select string_agg(format('p.%I operator(%s.%s) c.%I', p.attname, oprnamespace::regnamespace, oprname, c.attname), ' and ')
   from unnest(conkey, confkey, conpfeqop) k (ours, theirs, operator) join pg_operator o on o.oid = operator
     join pg_attribute c on (c.attrelid, c.attnum) = (conrelid, ours) join pg_attribute p on (p.attrelid, p.attnum) = (confrelid, theirs)) as matches
from pg_constraint
  join meridian.listed_table child on child.relation = coalesce(pg_partition_root(conrelid), conrelid)
  join meridian.listed_table parent on parent.relation = coalesce(pg_partition_root(confrelid), confrelid)
  join pg_class t on t.oid = child.relation join pg_namespace n on n.oid = relnamespace
where contype = 'f' and conparentid = 0 and parent.tenant_column <> '${NO_TENANT}' and (child.tenant_column = '${NO_TENANT}' or exists (
  select from pg_attribute where attrelid = conrelid and attname = child.tenant_column and not attnotnull and attnum <> all(conkey)))
order by nspname, relname, conname`

export const readKeysToTenants = (db: Database): Promise<KeyToTenants[]> => rows<KeyToTenants>(db, KEYS_TO_TENANTS)

/**
 * Counts each row once for a range, even if it refers to it by several keys. The database must have the rows of these tenants.
 *
 * @param ranges sorted, and without overlaps
 */
export async function countGlobalReferences(
  db: Database,
  keyType: KeyType,
  keys: readonly KeyToTenants[],
  ranges: readonly KeyRange[],
): Promise<GlobalReferences[]> {
  const rowsOf = ownRowsOf(keyType, ranges)
  const referring = ({ child, parent, childTenant, parentTenant, matches }: KeyToTenants): string =>
    `select p.meridian_span as span, c.tableoid as part, c.ctid as place from ${child} c
       join (select *, ${rangeIndexSql(keyType, parentTenant, ranges)} as meridian_span from ${parent}
             where ${rowsOf(parentTenant)} and ${quoteName(parentTenant)} is not null) p on ${matches}
     ${childTenant === NO_TENANT ? '' : `where c.${quoteName(childTenant)} is null`}`
  const found: GlobalReferences[] = []
  for (const [table, ofTable] of Map.groupBy(keys, (key) => formatTable(key.table))) {
    const sql = `select span, count(distinct (part, place))::float8 as rows from (${ofTable.map(referring).join(' union all ')}) referring group by span`
    for (const count of await rows<{ span: number; rows: number }>(db, sql)) found.push({ ...count, table })
  }
  return found
}
