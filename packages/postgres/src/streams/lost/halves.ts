import { getOrInsert, keyBytes, keyOfHex, rangeContains } from '@meridian/topology'
import type { Key, KeyRange } from '@meridian/topology'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { keyOfTenant, tenantAtOrAbove } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { quoteName } from '../../db/quoting.ts'
import { MIXED_HOLD } from '../../stored/mixed/hold-sql.ts'

// Closes the tenants of which a takeover of the global rows has left half a transaction.
//
// Example: the home is cut off, and commits the delete of a user, with a cascade to that user's memberships. No reader confirms
// it, so it is not acknowledged. A reader takes the global rows over, while the former home keeps its tenants. Now the user
// exists, but the memberships are gone.
//
// Such an entry of the quarantine, a half, has the keys of its tenants in `meridian.lost.closes`. The proxies of all regions hold
// the statements on them (`stored/mixed/hold-sql.ts`) until the entry is gone. `mixed/completer.ts` deletes it once the home has its
// rows, and a person can drop it. An empty list marks lost global rows on which no tenant depends so far.

/** What remains of a lost transaction. */
export interface Rest {
  /** The keys of the tenants that keep their changes, each as {@link heldKey}. */
  readonly keys: Set<string>
  /** Its id, if it has begun in another database. */
  request?: string
}

/** A key in the form that holds have. */
export const heldKey = (key: Key): string => `x${Buffer.from(keyBytes(key)).toString('hex')}`

/** The tenants with these keys of a hold. Null stands for all. */
export const heldTenants = (type: KeyType, keys: readonly string[]): (string | null)[] =>
  keys.map((key) => (key === MIXED_HOLD.all ? null : (tenantAtOrAbove(type, keyOfHex(key.slice(1))) ?? null)))

/** SQL for the receipt by which the origin of a request remembers that it has listed the request as a half. */
export const listingOf = (request: string): string => `md5('listed ' || ${request})::uuid`

const CLOSE = `update meridian.lost set closes = array(select unnest(closes) union select jsonb_array_elements_text(value) order by 1)
  from jsonb_each($1) where n = key::bigint`

/** Adds to the tenants that these entries close. */
export async function closeHalves(db: Database, byEntry: ReadonlyMap<string, Rest>): Promise<void> {
  if (byEntry.size > 0) await db.query(CLOSE, [Object.fromEntries([...byEntry].map(([n, { keys }]) => [n, [...keys]]))])
}

/** The keys of the lost global rows to which a foreign key can refer, in the form of tombstones. */
const INSERTED = `select n, relation, key::text from meridian.lost, jsonb_array_elements(document::jsonb -> 'changes') change,
    meridian.referable_keys(to_regclass(format('%I.%I', change ->> 'schema', change ->> 'table')), change -> 'new')
  where closes is not null and change ->> 'operation' = 'insert'`
const REFERENCES = `select relation, keys::text, child, tenant_column as column, source,
    case when $2 then condition else refers end as refers
  from meridian.references_to($1) where tenant_column is not null`
type Reference = Record<'relation' | 'keys' | 'child' | 'column' | 'source' | 'refers', string>

/**
 * Closes the tenants that refer to a lost global row. The former home has shown it to other transactions.
 *
 * @param kept the keys whose rows here count
 * @param hasNewRows the global rows here are the new home's, which may have a lost key again
 */
export async function closeReferrers(
  db: Database,
  type: KeyType,
  kept: readonly KeyRange[],
  hasNewRows: boolean,
): Promise<void> {
  const inserted = await rows<Record<'n' | 'relation' | 'key', string>>(db, INSERTED)
  if (inserted.length === 0) return
  const entries = Map.groupBy(inserted, ({ relation, key }) => relation + key)
  const graves = JSON.stringify(inserted.map(({ relation, key }) => ({ relation, key: JSON.parse(key) as unknown })))
  const byEntry = new Map<string, Rest>()
  for (const { relation, keys, child, column, source, refers } of await rows<Reference>(db, REFERENCES, [
    graves,
    hasNewRows,
  ])) {
    const tenantSql = `c.${quoteName(column)}`
    const sql = `with typed as (select $1::jsonb) select distinct e.key::text, ${tenantSql}::text as tenant from ${child} c, ${source} where ${refers} and ${tenantSql} is not null`
    for (const { key, tenant } of await rows<Record<'key' | 'tenant', string>>(db, sql, [keys])) {
      const closed = keyOfTenant(type, tenant)
      if (!kept.some((range) => rangeContains(range, closed))) continue
      for (const { n } of entries.get(relation + key) ?? [])
        getOrInsert(byEntry, n, () => ({ keys: new Set<string>() })).keys.add(heldKey(closed))
    }
  }
  await closeHalves(db, byEntry)
}
