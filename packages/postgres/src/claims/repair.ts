import { rows, transaction, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { HASH_KEY } from '../stored/claims/claim-sql.ts'

// Makes the claims of one unique index equal to the rows of the tenants that a database owns, while the application writes.
// The database compares its rows with its own copy of the claims, so only hashes leave its region. The differences are written
// at the home, the database that owns the global rows.
//
// A claim is changed only if it still has the stamp that was compared. A row can be deleted just before its missing claim is
// inserted, so the caller repeats the repair until it changes nothing.

const BATCH = 2_000

export interface Repaired {
  /** The number of claims that were written. */
  readonly changes: number
  /** The number of values that a tenant of another owner has claimed, and the two tenants of one. NULL is for global rows. */
  readonly duplicates: number
  readonly example?: readonly [string | null, string | null] | undefined
}

interface Difference {
  readonly hash: string
  readonly action: 'insert' | 'update' | 'delete' | 'duplicate'
  readonly tenant: string | null
  readonly claimant: string | null
  readonly stamp: string | null
}

/**
 * Generates the query for each {@link Difference} of the index $1. An index that is no longer claimed has no values. It finds
 * none while a shard is frozen, because the next owner may already have claimed values that this database lacks.
 */
const DIFFERENCES = `select format($sql$
  select hash, r.tenant::text, c.tenant::text as claimant, stamp, case when r.hash is null then 'delete' when c.hash is null then 'insert'
    when meridian.claims_for(c.tenant) then 'update' else 'duplicate' end as action
  from (select meridian.claim_hash(${HASH_KEY}, %1$L, value) as hash, tenant::%2$s from (%3$s offset 0) v (value, tenant)
        where value is not null and meridian.claims_for(tenant::%2$s)) r
    full join (select * from meridian.claim where index_name = %1$L) c using (hash)
  where case when r.hash is null then meridian.claims_for(c.tenant)
    else c.hash is null or r.tenant::text is distinct from c.tenant::text collate "C" end and ${HASH_KEY} is not null
    and not exists (select from meridian.shard where state = 'frozen')$sql$,
  $1::text, key_type, coalesce((select format('select %s, %I from %s', value_sql, tenant_column, relation)
    from meridian.claimed_index join meridian.listed_table using (relation) where name = $1), 'select null, null'))
from meridian.installation`

const WRITE = `with given as (select d ->> 'action' as action, c.* from jsonb_array_elements($2) d, jsonb_populate_record(null::meridian.claim, d) c),
  deleted as (delete from meridian.claim c using given g
    where action = 'delete' and (c.index_name, c.hash, c.stamp) = ($1, g.hash, g.stamp) returning 1),
  updated as (update meridian.claim c set tenant = g.tenant, stamp = default from given g
    where action = 'update' and (c.index_name, c.hash, c.stamp) = ($1, g.hash, g.stamp) returning 1),
  inserted as (insert into meridian.claim select $1, hash, tenant from given where action = 'insert' on conflict do nothing returning hash)
select count(*)::int from (table deleted union all table updated union all select 1 from inserted
  -- Another tenant's claim has not reached the owner yet. The next repair finds it there.
  union all select 1 from given g where action = 'insert' and hash not in (select hash from inserted) and not exists (
    select from meridian.claim c where (c.index_name, c.hash) = ($1, g.hash) and c.tenant is not distinct from g.tenant)) changed`

/**
 * The lock timeout is shorter than `deadlock_timeout`, so that the repair gives way to the application. The other ends a
 * transaction at the home if this region falls silent.
 */
const BRIEF = { lock_timeout: '500ms', idle_in_transaction_session_timeout: '10s' }

/** @param home may be `own` itself */
export async function repairClaims(own: Database, home: Database, index: string): Promise<Repaired> {
  const query = await value<string>(own, DIFFERENCES, [index])
  // WITH HOLD stores the result, so the application's table is not locked during the writes.
  await transaction(own, () => own.query(`declare differences cursor with hold for ${query}`), BRIEF)
  let [changes, duplicates] = [0, 0]
  let example: Repaired['example']
  try {
    for (;;) {
      const batch = await rows<Difference>(own, `fetch ${BATCH} from differences`)
      if (batch.length === 0) return { changes, duplicates, example }
      for (const { tenant, claimant } of batch.filter(({ action }) => action === 'duplicate')) {
        duplicates += 1
        example ??= [tenant, claimant]
      }
      changes += (await transaction(home, () => value<number>(home, WRITE, [index, JSON.stringify(batch)]), BRIEF)) ?? 0
    }
  } finally {
    // On a broken connection the first error is the one to report.
    await own.query('close differences').catch(() => {})
  }
}
