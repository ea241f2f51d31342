import { KEY_BYTES_MAX } from '@meridian/topology'
import type { KeyType } from '@meridian/topology'
import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import type { TenantRange } from '../db/keys.ts'
import { inKeyOrder, sampleOf } from './tenant-tables.ts'
import type { TenantTable } from './tenant-tables.ts'

// Finds the tenants that have rows in a database, for listings of tenants. A tenant is only a value of the tenant column,
// so the tables themselves are searched, with a loose index scan or a sample where possible. "Key order" is the order in
// which Meridian sorts tenants, which is bytewise for text. A table's `share` is the fraction that a sample reads: below 1,
// the table is large.

export interface Search {
  readonly type: KeyType
  readonly tables: readonly TenantTable[]
  /** The intervals of tenants to search, in key order and without overlaps. */
  readonly spans: readonly TenantRange[]
  readonly limit: number
}

// In all queries, $1 has the bounds of the spans, and $2 the limit. A value in a span has an odd number of bounds at or below it.
const bucketOf = (type: KeyType, value: string): string => `width_bucket(${inKeyOrder(type, value)}, $1::${type}[])`

async function select(db: Database, { spans, limit }: Search, from: string, order: string): Promise<string[]> {
  const bounds = spans.flatMap(({ low, high }) => (high === undefined ? [low] : [low, high]))
  const query = `select tenant::text as name from (${from}) found where octet_length(tenant::text) < ${KEY_BYTES_MAX}
                 group by tenant order by ${order} limit $2`
  return (await rows<{ name: string }>(db, query, [bounds, limit])).map(({ name }) => name)
}

/** The first tenants that have rows. With an index in key order, that costs one descent for each, and for each span between them. */
export function firstTenants(db: Database, search: Search): Promise<string[]> {
  const { type, tables } = search
  const parts = tables.map((table) => {
    // `indexed` is the tenant column as an index has it, if one does. `isOrdered` says that this index is in key order.
    const { name, column, indexed, isOrdered, share } = table
    const source =
      isOrdered || (indexed !== undefined && share < 1)
        ? walk(type, table)
        : `select distinct ${inKeyOrder(type, column)} as tenant from ${name} t`
    return `(select ${inKeyOrder(type, 'tenant')} as tenant from (${source}) source
             where ${bucketOf(type, 'tenant')} % 2 = 1 ${isOrdered ? '' : 'order by 1'} limit $2)`
  })
  return select(db, search, parts.join(' union all '), 'tenant')
}

/** SQL for a loose index scan, which hops from one tenant to the next. An index in key order also skips the gaps between spans. */
function walk(type: KeyType, { name, indexed, isOrdered }: TenantTable): string {
  const first = (condition: string): string =>
    `(select ${indexed} from ${name} t where ${indexed} ${condition} order by 1 limit 1)`
  const bucket = bucketOf(type, 'walk.tenant')
  const following = first('> walk.tenant')
  const [start, next] = isOrdered
    ? [
        first(`>= ($1::${type}[])[1]`),
        `case when ${bucket} % 2 = 1 then ${following} else ${first(`>= ($1::${type}[])[${bucket} + 1]`)} end`,
      ]
    : [first('is not null'), following]
  return `with recursive walk (tenant) as (select ${start} union all select ${next} from walk where tenant is not null)
          select tenant from walk`
}

/** The tenants that take the most room in the samples. */
export function largestTenants(db: Database, search: Search): Promise<string[]> {
  const { type, tables } = search
  const parts = tables.map(
    (table) =>
      `select tenant, rows / total * ${table.bytes} as bytes from (${sampleOf(type, table)}) sample where ${bucketOf(type, 'tenant')} % 2 = 1`,
  )
  return select(db, search, parts.join(' union all '), 'sum(bytes) desc, tenant')
}
