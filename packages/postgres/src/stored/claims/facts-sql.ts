import { MIGRATION_PAUSES } from '../sql/migration-sql.ts'
import { HASH_KEY } from './claim-sql.ts'
import { IS_CLAIM_TRIGGER } from './index-sql.ts'

// The query with which the agent (the process that manages a database) polls whether claims need a repair. A claim is a row of
// `meridian.claim` that reserves a unique value, such as a slug, for one tenant in all regions. Claims commit in the home (the
// one database that writes global rows, which belong to no tenant), and can come to differ from the tenants' rows, as after a
// failover.

/**
 * Returns the query, which has one row. Three columns are fingerprints, which the agent compares with those of its last poll:
 *
 * - `schema` changes with the tables (`seen_catalog` is a digest of the catalog), their unique indexes, and the settings of
 *   claims. The agent then decides anew which indexes need claims.
 * - `ownership` changes with the tenants that this database owns (the version of `meridian.fence`), the home's period of
 *   ownership (`term`), the subscription to the home (`stream`), and the key with which values are hashed. Rows or claims may
 *   have been lost in such a change, so the agent repairs all indexes.
 * - `versions` has a text for each claimed index, which changes with the index and its trigger. The agent then repairs that
 *   index. Transactions that were writing before the index was claimed (`since`) may still commit values without claims. So the
 *   text changes once more when they have ended, which causes another repair.
 *
 * The other columns say whether the agent can repair now, and where:
 *
 * - `wasOn`: claims are on, or have been. Otherwise no index needs any.
 * - `isPaused`: a migration has paused the writes, and the agent waits for its end.
 * - `isOwner`: claims are replicated, and this database has ranges of tenants (shards), all of which it may write now. Only then
 *   does the agent repair, because a repair needs the latest rows.
 * - `isHome`: this database is the home, so the agent writes the claims here. Otherwise it connects to the node `home`, from
 *   which this database has a complete copy (`following`) of the global rows: the row of `meridian.copy` with the empty key.
 * - `hasKey`: the key of the hashes is here. The home's agent generates it, and the others wait for it.
 * - `commitObstacle` is the remedy for a server setting that keeps this database or the home from committing claims, or NULL.
 *   The agent keeps polling while there is one.
 *
 * @param written SQL for the column `written`: the names of the indexes that were written without their claims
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
