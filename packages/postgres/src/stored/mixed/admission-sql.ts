import { hasPeriodSql } from '../global/key-sql.ts'
import {
  GENERATED_VALUES_PREFIX,
  HAS_GATE,
  IS_REPLAYED_GLOBAL_WRITE,
  IS_REPLAYED_TO_STAY,
  TOO_MANY_GENERATED,
} from '../setting-values.ts'
import { IS_RELAYED, IS_TENTATIVE, PLAN_ONCE, RECORD_TRIGGER } from './protocol.ts'

// Decides what happens when a transaction writes global rows (such as users) in a database other than the home, which owns
// them. If the transaction also needs a tenant of this database, it is a mixed transaction, and the write is accepted
// tentatively: at the commit it is undone here, and sent through the proxy to the home in a two-phase commit.
// Otherwise the fence (the triggers that refuse writes to tenants that a database does not own) refuses it, and the proxy
// replays the transaction: it runs the statements again at the home.
//
// A gate is an entry of the setting `meridian.gates`, which lists the tenants that the transaction has written. A claim is a
// global row that reserves a unique value.

/**
 * The script is idempotent. It belongs to the fence, whose functions call it (`../fence/global-sql.ts`).
 *
 * - `stays_for_tenant` makes the decision, at the transaction's first write of a global row.
 * - `mixed_obstacle` and `transaction_obstacle` return NULL if a two-phase commit is possible, and otherwise the remedy, for the hint
 *   of an error. A session must be relayed, which means that it comes through a proxy that can pass its changes on.
 * - `replay_value` serves the opposite case: a transaction that has written only global rows turns out to need another region's
 *   tenant. It returns the text with which the proxy replays the transaction there, or NULL if that is not possible. The text has the
 *   ids and times that defaults have generated so far, because the application may have seen them.
 *
 * `stays_for_tenant` says no if no proxy could pass the changes on, if this database is the home (`owns(null)`) and so commits
 * them itself, or if an obstacle rules the two-phase commit out. Otherwise it says yes if the transaction cannot go to the home:
 *
 * - The proxy has replayed it here because it needs a tenant of this database (`IS_REPLAYED_GLOBAL_WRITE`). In this case alone,
 *   the function does not look for an obstacle.
 * - The home has failed to repeat it (`IS_REPLAYED_TO_STAY`).
 * - It has written a tenant (`HAS_GATE`), which only this database may do.
 * - It has locked a tenant's rows, as with SELECT FOR UPDATE. `pg_locks` shows only the table, so this counts only if the tenant
 *   column is NOT NULL. Otherwise the locked rows could be global ones.
 *
 * In `mixed_obstacle`, a standby name with `meridian_` means synchronous mode, in which commits wait for another region. That
 * would deadlock: the commit here would wait for the home's apply worker, and that worker for the transaction that is prepared at
 * the home. Without `RECORD_TRIGGER`, a table's tentative writes would not be recorded.
 *
 * `transaction_obstacle` checks each global table that the transaction has written, whose OIDs are in `meridian.globals`.
 * `replay_value` omits the generated values of the running statement, because the application has not seen them. It recognizes
 * them by the statement's start time, which each entry of `meridian.generated` has at index 2.
 */
export const MIXED_ADMISSION_SQL = `
-- The keys that protect requests on their way through the proxy: see signing-sql.ts. The agent creates and replaces them.
create table if not exists meridian.mixed_secret (single boolean primary key default true check (single), secret bytea not null);

-- What to do about the first thing that keeps this database from committing a mixed transaction that writes this table, or NULL.
-- The home applies rows without triggers, so it cannot check what PostgreSQL leaves to them, except for plain foreign keys.
create or replace function meridian.mixed_obstacle(part regclass) returns text language plpgsql stable
  security definer set search_path = pg_catalog, pg_temp ${PLAN_ONCE} as $$
declare
  root regclass := coalesce(pg_partition_root(part), part);
  -- Claims are never written tentatively (see claims/write-sql.ts), so they also work in synchronous mode, and under SERIALIZABLE.
  is_claim boolean := (part = to_regclass('meridian.claim')) is true;
begin
  return case
    when current_setting('max_prepared_transactions') = '0' then 'Set max_prepared_transactions above 0 in every database, and restart them.'
    when strpos(current_setting('synchronous_standby_names'), 'meridian_') > 0 and not is_claim then 'Switch synchronous mode off.'
    when current_setting('transaction_isolation') = 'serializable' and not is_claim then 'Use a lower isolation level than SERIALIZABLE.'
    when not exists (select from meridian.mixed_secret) then 'Upgrade all agents.'
    when part is null or is_claim then null
    when not exists (select from pg_trigger where tgrelid = part and tgname = '${RECORD_TRIGGER}' and tgenabled = 'O')
      then 'Run meridian postgres install again.'
    when exists (select from pg_index where indrelid = part and not indimmediate)
      then format('Make the unique and exclusion constraints of %s NOT DEFERRABLE.', root)
    when exists (select from pg_trigger join pg_proc p on p.oid = tgfoid
                 where tgrelid in (part, root) and tgenabled in ('A', 'R') and pronamespace <> 'meridian'::regnamespace)
      or exists (select from pg_rewrite where ev_class in (part, root) and ev_enabled in ('A', 'R'))
      then format('Use no ENABLE ALWAYS or ENABLE REPLICA on %s.', root)
    when exists (select from pg_trigger join pg_constraint k on k.oid = tgconstraint and contype = 'f' and conparentid = 0
                 where (tgrelid = part or tgrelid = any(array(select pg_partition_ancestors(part)::oid)))
                   and (tgrelid <> root or ${hasPeriodSql('k')}))
      then format('Use no foreign key with a period, or of a single partition, on %s.', root) end;
end $$;

-- Whether the first global write of this transaction is tentative. A transaction that has neither written nor locked rows
-- of tenants is better off at the home, where it waits for row locks instead of failing at its commit.
create or replace function meridian.stays_for_tenant(part regclass) returns boolean language plpgsql as $$
begin
  if (${IS_RELAYED}) is not true then return false; end if;
  if meridian.owns(null) then return false; end if;
  if ${IS_REPLAYED_GLOBAL_WRITE} then return true; end if;
  if meridian.mixed_obstacle(part) is not null then return false; end if;
  if ${IS_REPLAYED_TO_STAY} then return true; end if;
  if ${HAS_GATE} then return true; end if;
  return exists (select from pg_catalog.pg_locks l join meridian.listed_table t on t.relation = coalesce(pg_partition_root(l.relation), l.relation)
      join pg_catalog.pg_attribute on attrelid = t.relation and attname = tenant_column and attnotnull
    where pid = pg_backend_pid() and mode in ('RowShareLock', 'RowExclusiveLock'));
end $$;

-- What to do about the first thing that keeps this transaction from writing its global rows tentatively, or NULL.
create or replace function meridian.transaction_obstacle() returns text language plpgsql stable as $$
begin
  if (${IS_RELAYED}) is not true then return 'Connect through a proxy of this version.'; end if;
  return (select min(meridian.mixed_obstacle(entry[1]::oid)) from regexp_matches(current_setting('meridian.globals', true), '[0-9]+', 'g') entry);
end $$;

-- See MIXED.replayValueSql. The value has the generated values of finished statements, as JSON in hex after an x.
create or replace function meridian.replay_value() returns text language plpgsql stable as $$
declare
  -- At the home, the global rows have a gate of their own.
  own_gates integer := case when ${IS_TENTATIVE} then 0 else 1 end;
begin
  if regexp_count(current_setting('meridian.gates', true), ';') > own_gates or meridian.transaction_obstacle() is not null then return null; end if;
  return (select ${GENERATED_VALUES_PREFIX} || encode(convert_to(coalesce(jsonb_agg(entry), '[]')::text, 'UTF8'), 'hex')
    from jsonb_array_elements(nullif(nullif(current_setting('meridian.generated', true), ''), ${TOO_MANY_GENERATED})::jsonb) entry
    where entry -> 2 <> to_jsonb(extract(epoch from statement_timestamp())));
end $$;
`
