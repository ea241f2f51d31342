// The records from which Meridian reports which tenants a takeover (a region failover) affected, and how many transactions
// each lost. The lost transactions themselves are in the quarantine, `meridian.lost`, until an operator drops it. A
// generation is a counter that rises when a range of tenant keys gets another owner.

/** How long these records are kept: as long as the cluster's journal keeps a takeover. */
const KEPT_DAYS = 30

export const NOW_MS = 'extract(epoch from clock_timestamp()) * 1000'
export const KEPT_SINCE_MS = `${NOW_MS} - ${KEPT_DAYS} * 86400000.0`

/**
 * A query with one row for each entry of the quarantine and each of its tenants. The tenant is null if it is unknown, as in
 * an entry that only says that the list is incomplete.
 */
export const LOST_TENANTS = `
  select distinct shard, n, generation, superseded_by, id, committed_ms, coalesce("ofTenant", change ->> 'tenant') as tenant
  from meridian.lost cross join json_to_record(document::json) as parts ("ofTenant" text, changes json)
    left join json_array_elements(changes) change on true`

export const OUTAGE_SQL = `
-- Keys that this database opened after a takeover.
create table if not exists meridian.taken (
  generation bigint,
  start_key bytea,
  end_key bytea not null,
  node text not null,
  boot text not null,
  mark_ms double precision not null,
  opened_ms double precision not null,
  primary key (generation, start_key)
);

-- The transactions and tenants of dropped quarantines, without the contents of their rows.
create table if not exists meridian.lost_dropped (
  n bigint generated always as identity primary key,
  generation bigint not null,
  superseded_by bigint not null,
  id text not null,
  committed_ms double precision not null,
  tenant text
);
`
