import type { KeyType } from '../db/keys.ts'
import { quoteText } from '../db/quoting.ts'
import { claimSql } from './claims/claim-sql.ts'
import { claimTriggerSql } from './claims/trigger-sql.ts'
import { deletesSql } from './global/global-triggers.ts'
import { tenantParentsSql } from './global/tenant-parents-sql.ts'
import { mixedCommitSql } from './mixed/commit-sql.ts'
import { GENERATED_SQL } from './mixed/generated-sql.ts'
import { ROW_CHANGES_SQL } from './mixed/row-changes-sql.ts'
import { PRIVILEGES_SQL } from './privileges.ts'
import { APPLIED_MIXED_SQL } from './sql/applied-mixed-sql.ts'
import { COPY_LEASE_SQL } from './sql/copy-lease-sql.ts'
import { COPY_SQL } from './sql/copy-sql.ts'
import { ERASURE_SQL } from './sql/erasure-sql.ts'
import { FILTER_SQL } from './sql/filter-sql.ts'
import { guardSql } from './sql/guard-sql.ts'
import { IDENTITY_SQL } from './sql/identity-sql.ts'
import { MARK_SQL } from './sql/mark-sql.ts'
import { MATERIALIZED_VIEW_SQL } from './sql/materialized-view-sql.ts'
import { OUTAGE_SQL } from './sql/outage-sql.ts'
import { PROOF_SQL } from './sql/proof-sql.ts'
import { PROXY_SQL } from './sql/proxy-sql.ts'
import { DROP_UNREAD_SQL } from './sql/readers-sql.ts'
import { RECEIVER_SQL } from './sql/receiver-sql.ts'
import { REPLAY_SQL } from './sql/replay-sql.ts'
import { ROLE_SQL } from './sql/role-sql.ts'
import { SCHEMA_SQL } from './sql/schema-sql.ts'
import { ONLY_AGENT_SQL } from './table-guards.ts'

// Assembles the part of the schema `meridian` that the agent needs, the process that manages one database and its logical
// replication to and from other regions. `meridian postgres install` runs the script, also to upgrade a live database.

/**
 * The agent's tables and functions. The script is idempotent.
 *
 * It first locks the tables that apply workers write too: `signal` and `mark` have the heartbeats between databases, `copy` has
 * the state of each replicated range of tenants, and `lost` is created below.
 *
 * In `meridian.agent`, `node` is the id of this database's node. `node_epoch` numbers the agent's last registration with its
 * region, `attempt` identifies an unfinished one, and `probed_at` is the time of its last test write.
 *
 * In `meridian.lost`, `shard` is the range of tenants. A range's generation rises with each new owner, so `generation` and
 * `superseded_by` identify the failover that lost the transaction. `closes` has the keys of the tenants that are closed until
 * the home has its rows (`streams/lost/halves.ts`).
 *
 * A standby name with `meridian_` in `synchronous_standby_names` is a subscription of another region.
 *
 * The last line appends the scripts of the other features, such as row filters, schema changes, roles and unique values.
 *
 * @param type the type of the tenant ids
 */
export const agentSql = (type: KeyType): string => `
-- Lock these tables first and together. Otherwise an agent or an apply worker could hold one while it waits for another.
do $$
declare
  tables text := concat_ws(', ', to_regclass('meridian.signal'), to_regclass('meridian.lost'), to_regclass('meridian.copy'), to_regclass('meridian.mark'));
begin
  if tables <> '' then execute 'lock table ' || tables; end if;
end $$;
-- Identifies the agent that manages this database.
create table if not exists meridian.agent (
  single boolean primary key default true check (single),
  node text,
  node_epoch bigint not null default 0,
  attempt text not null default '',
  probed_at timestamptz
);
insert into meridian.agent default values on conflict do nothing;
-- The quarantine: committed transactions that a region failover has lost, listed for an operator to review.
create table if not exists meridian.lost (
  shard text,
  n bigint generated always as identity,
  generation bigint not null,
  superseded_by bigint not null,
  id text not null,
  committed_ms double precision not null,
  document text not null,
  statements text not null,
  primary key (shard, n)
);
alter table meridian.lost add if not exists closes text[];
create index if not exists lost_halves on meridian.lost (n) where closes <> '{}';

create or replace function meridian.timeline() returns text language sql volatile
  return left(pg_walfile_name(pg_current_wal_insert_lsn()), 8);

-- Makes this commit wait for the disk and for synchronous standbys inside the region, but never for another region.
create or replace function meridian.durable() returns text language sql volatile
  return set_config('synchronous_commit',
    case when strpos(current_setting('synchronous_standby_names'), 'meridian_') > 0 then 'local' else 'on' end, true);
${ONLY_AGENT_SQL}${COPY_SQL}${MARK_SQL}${FILTER_SQL}${guardSql(type)}${REPLAY_SQL}${SCHEMA_SQL}${PROOF_SQL}${OUTAGE_SQL}${ERASURE_SQL}${ROLE_SQL}${MATERIALIZED_VIEW_SQL}${RECEIVER_SQL}${APPLIED_MIXED_SQL}${PROXY_SQL}${COPY_LEASE_SQL}${DROP_UNREAD_SQL}${deletesSql(type)}${GENERATED_SQL}${ROW_CHANGES_SQL}${mixedCommitSql(type)}${tenantParentsSql(type)}${claimSql(type)}${claimTriggerSql(type)}${IDENTITY_SQL}`

/**
 * Recreates Meridian's unlogged sequences if they cannot be read. PostgreSQL 15.18 leaves a page of zeros in one that was
 * created shortly before a promotion. A new sequence is empty, as after any promotion, so the fence (the triggers that read
 * the right to write from these sequences) goes on refusing writes.
 */
export const REPAIR_SEQUENCES = `
do $repair$
declare
  s record;
begin
  for s in select oid, oid::regclass::text as name, seqmin, seqstart from pg_class join pg_sequence on seqrelid = oid
      where relnamespace = 'meridian'::regnamespace and relpersistence = 'u' loop
    begin
      perform pg_sequence_last_value(s.oid);
    exception when internal_error then
      execute format('drop sequence %1$s; create unlogged sequence %1$s minvalue %2$s start %3$s', s.name, s.seqmin, s.seqstart);
      execute ${quoteText(PRIVILEGES_SQL)};
    end;
  end loop;
end $repair$`
