import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { indexNamed } from './index-sql.ts'
import { readClaimSettings } from './settings.ts'
import { isUuidKey, keyOf } from './unique-index-sql.ts'

// Lists the claimed unique indexes, and the statements that they slow down. A claim is a row of `meridian.claim` that reserves
// a unique value, such as a slug, for one tenant in all regions. Claims commit in one database, the home, so such a write in
// another region waits for round trips to it. With this list, an operator can decide whether to exempt an index from claims.
// `postgres check` and the dry run of a tenant's move show it.

export interface ClaimedIndex {
  readonly index: string
  /** The statements that change its claims, such as `INSERT and DELETE on events, and UPDATE of slug`. */
  readonly writes: string
  /** The index is a primary key of type uuid. Such values are random, so a new installation does not claim them by default. */
  readonly isUuidKey: boolean
}

/**
 * SQL for the columns `writes` and `isUuidKey` of a {@link ClaimedIndex}. An UPDATE changes a claim if it sets a key column
 * (`keyOf`), or a column in the index's expressions or WHERE clause. The latter are known only from `pg_depend`. That also has
 * the INCLUDE columns, which `<> all(indkey)` leaves out.
 *
 * @param index the alias of a row of `pg_index`
 */
export const claimedWritesSql = (index: string): string => `
  concat('INSERT and DELETE on ', regexp_replace(${index}.indrelid::regclass::text, '^public[.]', ''), ', and UPDATE of ' || (
    select string_agg(quote_ident(attname), ', ' order by attnum) from pg_attribute
    where attrelid = ${index}.indrelid and (attnum = any(${keyOf(index)}) or attnum <> all(${index}.indkey) and attnum in (
      select refobjsubid from pg_depend where classid = 'pg_class'::regclass and objid = ${index}.indexrelid and refobjid = attrelid))
  )) as writes, ${isUuidKey(index)} is true as "isUuidKey"`

/**
 * Reads the indexes whose values are claimed, or none if claims are off. Every region stores the hashes of these values.
 * `meridian.claimed_index` has the indexes' names, because a restore or REINDEX CONCURRENTLY changes their OIDs.
 */
export async function readClaimedIndexes(db: Database): Promise<ClaimedIndex[]> {
  if ((await readClaimSettings(db))?.isOn !== true) return []
  return rows(
    db,
    `select c.name as index, ${claimedWritesSql('i')}
     from meridian.claimed_index c left join pg_index i on i.indexrelid = ${indexNamed('c.name')} order by 1`,
  )
}
