import { MIGRATION_PAUSES } from '../sql/migration-sql.ts'
import { HASH_KEY } from './claim-sql.ts'
import { IS_CLAIM_TRIGGER } from './compile-sql.ts'

/**
 * A query for the facts by which the agent decides whether claims need a repair. `claims/claim-keeper.ts` describes them.
 *
 * @param written an expression for the column of that name
 */
export const claimFactsSql = (written: string): string => `
select concat_ws(' ', pg_sequence_last_value('meridian.seen_catalog'), (select xmin from meridian.claim_settings),
    (select sum(hashtext(concat(indexrelid::regclass, i.xmin))) from pg_index i join meridian.listed_table on relation = indrelid where indisunique)) as schema,
  concat_ws(' ', (select version from meridian.fence), home #>> '{position,term}', home ->> 'stream',
    hashtext(${HASH_KEY}::text)) as ownership,
  (select was_on from meridian.claim_settings) as "wasOn", (select commit_obstacle from meridian.claim_settings) as "commitObstacle",
  ${MIGRATION_PAUSES} as "isPaused",
  case when exists (select from meridian.listed_table where relation = 'meridian.claim'::regclass) then (
    select every(coalesce(state = 'open' and meridian.lease_end(lease) > meridian.now_ms(), false))
    from (select distinct state, lease from meridian.shard where state <> 'closed') leases) end is true as "isOwner",
  meridian.claims_for(null) as "isHome", case home ->> 'state' when 'following' then home ->> 'source' end as home, ${HASH_KEY} is not null as "hasKey",
  ${written} as written,
  (select coalesce(json_object_agg(name, concat_ws(' ', since, t.xmin, pg_snapshot_xmin(pg_current_snapshot()) > since)), '{}')
   from meridian.claimed_index join pg_trigger t on tgrelid = relation and ${IS_CLAIM_TRIGGER}) as versions
from (select (select document from meridian.copy where start_key = '') as home) copy`
