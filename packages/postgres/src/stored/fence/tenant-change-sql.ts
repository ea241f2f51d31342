import { homeTenant } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { quoteName, quoteTable, quoteText } from '../../db/quoting.ts'
import type { ShardedTable } from '../../db/tables-file.ts'
import { raiseSql } from '../refusals.ts'
import { hasSeveralParentsSql, recordedColumn } from '../sql/kind-sql.ts'
import { exactly, HAS_OLD_SNAPSHOT, tagSql } from './admit-sql.ts'
import { FENCE_LOCKS } from './locks.ts'
import { IS_MIGRATING } from './migrating.ts'

// The triggers for an UPDATE that changes a row's tenant column, at the database that runs it.
//
// Example: an order passes from tenant 1 to tenant 2. If another region owns tenant 2, that region would never get the row, so
// the update is refused. If this database owns both, the update runs, and rows of child tables, whose tenant column is filled
// from a parent row, follow their parent. But a subscriber may replicate only tenant 2, and so lack the old row:
//
// - If its row filter turns the update into an insert, unchanged TOAST values would be missing. So all are written anew.
// - If it gets the update itself, PostgreSQL skips that silently. So the update stands between two signals (replicated inserts
//   into `meridian.signal`). A subscriber that gets no row between them copies tenant 2 again.
//
// A row whose tenant is NULL is a global row, which only the home region writes. `meridian.admit` checks that this database
// owns a tenant, and notes that in the setting `meridian.gates` for a second check at the commit.

const AS_AGENT = 'security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off'
const rootOf = (part: string): string => `coalesce(pg_partition_root(${part}), ${part})`
/** SQL: the functions for child tables (`../sql/child-sql.ts`) are installed. A database without such tables may lack them. */
const HAS_CHILD_TABLES = `to_regproc('meridian.follow') is not null`

/**
 * The script of these triggers' functions. A row that changes its tenant is a write to both tenants, so one database must own
 * them. In the SQL, `was` and `becomes` are the old and the new tenant, with NULL for a global row, and `part` is the table or
 * partition. The setting `meridian.changed` has the transaction's last admitted change, so that further such rows skip the
 * check. For a row whose tenant changes, the functions run in this order:
 *
 * 1. `will_change`, the WHEN condition of the BEFORE trigger, calls `admit_change`, which checks that both tenants are owned here.
 * 2. `write_whole`, the BEFORE trigger, sends the first signal, and makes PostgreSQL write all TOAST values of the row anew.
 * 3. `has_changed`, the WHEN condition of the AFTER trigger, checks the final tenants again, and sends the second signal.
 * 4. `lead_children`, the AFTER trigger, passes the new tenant on to the rows of child tables.
 *
 * A global row to which any tenant may refer can get a tenant only if this database owns all tenants. Otherwise rows in other
 * regions could lose the row that they refer to. `holds_all` checks that, and keeps it true until the commit, by a shared lock
 * on all shards (`FENCE_LOCKS`), which each move waits for. It refuses if a move may have begun already: a shard is not open,
 * or the sequence `narrowed` shows that one was closed after the transaction's snapshot. A shard without an `opening` has
 * tenants that were never assigned, and is always writable.
 *
 * A move that separates the two tenants would make such updates fail. To warn the operator before that move, they are logged in
 * `meridian.tenant_change`, and counted by the agent, the process that manages the database. `holds_all` logs to
 * `meridian.mixed_write` for the same purpose, with `/*;` for all tenants.
 *
 * The SQL uses these names from other scripts:
 *
 * - `owns` tells whether a tenant is in a range (shard) of this database. If neither tenant is, or if one is negative, `admit`
 *   raises the usual error. `admit_global` is `admit` for global rows, which count as rows of the lowest tenant (`home`).
 * - `meridian.child_table` lists the child tables. `via` is a child's foreign key column to its parent, and `follow` gives the
 *   children of a parent row its tenant.
 *
 * A signal is deleted at once, because only its insert in the WAL matters.
 */
export const tenantChangeSql = (type: KeyType): string => {
  const home = `${quoteText(homeTenant(type))}::${type}`
  const isKept =
    type === 'text' ? 'was::text collate "C" is not distinct from becomes::text' : 'was is not distinct from becomes'
  const admitChange = `if (${IS_MIGRATING}) is not true then perform meridian.admit_change(part, was::${type}, becomes::${type}); end if;`
  return `
-- The transactions that changed the tenant of a row, which the agent sums into tenant_change_count. A text tenant is in
-- hex, as in meridian.gates, and a count is kept under each of the two tenants.
create unlogged table if not exists meridian.tenant_change (xid xid8 not null, at_ms bigint not null, relation oid not null,
  tags text not null) with (vacuum_truncate = false);
create unlogged table if not exists meridian.tenant_change_count (
  tenant text collate "C",
  other text collate "C",
  relation oid,
  transactions bigint not null,
  first_ms bigint not null,
  last_ms bigint not null,
  primary key (tenant, other, relation)
);
-- The bounds begin and end in turn the ranges of tenants that have a residency rule. The agent keeps them. They are in one
-- row, whose xmax tells an old snapshot that they have changed.
create table if not exists meridian.restricted (single boolean primary key default true check (single), bounds ${type}[]${exactly(type)} not null);
insert into meridian.restricted (bounds) select '{}' where not exists (select from meridian.restricted);
-- This trigger checks at the commit that the database still owns the tenants that admit_change has admitted.
do $$ begin
  if not exists (select from pg_trigger where tgrelid = 'meridian.tenant_change'::regclass) then
    create constraint trigger at_commit after insert on meridian.tenant_change initially deferred
      for each row execute function meridian.at_global_commit();
  end if;
end $$;

-- Whether this database owns every tenant. If so, no range can move before the transaction ends, and the transaction is
-- counted as a write of the global rows of this table and of unspecified tenants.
create or replace function meridian.holds_all(part regclass) returns boolean language plpgsql as $$
declare
  entry text := concat(' ', part::oid, ';');
  s record;
begin
  if strpos(current_setting('meridian.holds_all', true), entry) > 0 then return true; end if;
  perform pg_advisory_xact_lock_shared(${FENCE_LOCKS}, version) from meridian.fence;
  select bool_and(start_key = below) and bool_or(end_key = '') as is_whole, bool_and(opening is null or state = 'open') as is_open,
      (select version from meridian.fence) as seen into s
    from (select *, lag(end_key, 1, '') over (order by start_key) as below from meridian.shard) shards;
  if s.is_whole is not true then return false; end if;
  if not s.is_open or pg_sequence_last_value('meridian.narrowed') > s.seen then
    perform meridian.refuse('RANGE_FROZEN', 'This write concerns all tenants, and a range is not open.');
  end if;
  insert into meridian.mixed_write values (pg_current_xact_id(), meridian.now_ms(), '/*;', entry, '');
  perform set_config('meridian.holds_all', concat(current_setting('meridian.holds_all', true), entry), true);
  return true;
end $$;

-- A foreign key by which any tenant can refer to a global row of the table. Children with one parent are left out: they follow it.
create or replace function meridian.key_of_any_tenant(part regclass) returns name language plpgsql stable ${AS_AGENT} as $$
declare
  k record;
begin
  for k in select conname, conrelid, conkey from pg_trigger join pg_constraint c on c.oid = tgconstraint
        join meridian.listed_table t on t.relation = ${rootOf('conrelid')} and t.tenant_column <> ''
      where tgrelid in (part, pg_partition_root(part)) and confrelid = tgrelid and conparentid = 0
        and not exists (select from pg_attribute where attrelid = conrelid and attnum = any(conkey) and attname = t.tenant_column) loop
    if not ${HAS_CHILD_TABLES} then return k.conname; end if;
    perform from meridian.child_table c, lateral ${recordedColumn('via')} v where relation = k.conrelid and attnum = any(k.conkey)
      and not ${hasSeveralParentsSql('k.conrelid')};
    if not found then return k.conname; end if;
  end loop;
  return null;
end $$;

-- Admits the transaction to both tenants and records the change, or fails if they have different owners, or if a
-- restricted row would become global.
create or replace function meridian.admit_change(part regclass, was ${type}, becomes ${type}) returns void language plpgsql as $$
declare
  root regclass := ${rootOf('part')};
  tenant ${type};
  tags text collate "C" := '';
  change text collate "C" := format('%s %L %L', root::oid, was, becomes);
  owned ${type}[] := '{}';
  reference name;
begin
  if current_setting('meridian.changed', true) = change then return; end if;
  foreach tenant in array array[coalesce(was, ${home}), coalesce(becomes, ${home})] loop
    tags := tags || ${tagSql(type)};
    ${type === 'bigint' ? 'if tenant < 0 then perform meridian.admit(tenant); end if;' : ''}
    if meridian.owns(tenant) then owned := owned || tenant; end if;
  end loop;
  if cardinality(owned) < 2 and (meridian.lacks(was) or meridian.lacks(becomes)) then perform meridian.hush(); end if;
  if cardinality(owned) = 1 then
    -- If this database has lost that tenant too, it knows nothing about the owners, and admit raises the right error.
    perform meridian.admit(owned[1]);
    ${raiseSql('tenant-change', {
      table: 'root',
      from: `coalesce('tenant ' || was, 'the global rows')`,
      to: `coalesce('tenant ' || becomes, 'the global rows')`,
      remedy: `case when was is null or becomes is null then 'Move the tenant to the home.' else 'Move both tenants to one region.' end`,
    })}, table = root::text;
  end if;
  foreach tenant in array array[becomes, was] loop
    if tenant is null then perform meridian.admit_global(part); else perform meridian.admit(tenant); end if;
  end loop;
  if becomes is null and was <> ${home} then
    if exists (select from meridian.restricted where width_bucket(was, bounds) % 2 = 1) then
      ${raiseSql('restricted-row-to-global', { table: 'root', from: 'was' })}, table = root::text;
    elsif ${HAS_OLD_SNAPSHOT} and exists (select from meridian.restricted where xmax <> '0') then
      perform meridian.refuse('TOKEN_MISMATCH', 'The residency rules have changed since this transaction began.');
    end if;
  end if;
  if was is null then reference := meridian.key_of_any_tenant(part); end if;
  if reference is not null and not meridian.holds_all(part) then
    ${raiseSql('global-row-to-tenant', { table: 'root', constraint: 'quote_ident(reference)' })}, table = root::text, constraint = reference;
  end if;
  insert into meridian.tenant_change values (pg_current_xact_id(), meridian.now_ms(), root, tags);
  perform set_config('meridian.changed', change, true);
end $$;

-- Up to release 0.7.0, every role could send both signals through these functions.
drop function if exists meridian.changes_tenant, meridian.tell_change(text, regclass, tid, ${type}, ${type});

-- Sends the signal right before a row is written, or the one right after it: see changedTenantSql.
create or replace function meridian.signal_change(moment text, root regclass, was text, becomes text) returns void language plpgsql as $$
declare
  sent tid;
begin
  if ${IS_MIGRATING} then return; end if;
  insert into meridian.signal values ('{}', jsonb_build_object('change', moment, 'table', root::text, 'was', was, 'becomes', becomes))
    returning ctid into sent;
  delete from meridian.signal where ctid = sent;
end $$;

-- Sends the second signal, and returns whether the table has children. Only the WHEN condition of a trigger runs right after the
-- write, so every role may call this. A false signal would make a standby copy a tenant again, so the caller must have updated
-- the table. A lock would not prove that, because PREPARE takes it without any privilege.
create or replace function meridian.tell_change(part regclass, was ${type}, becomes ${type}) returns boolean language plpgsql ${AS_AGENT} as $$
declare
  root regclass := ${rootOf('part')};
begin
  if pg_current_xact_id_if_assigned() is not null and exists (select from meridian.listed_table where relation = root and tenant_column <> '')
    and (pg_stat_get_xact_tuples_updated(part) + pg_stat_get_xact_tuples_deleted(part) > 0 or current_setting('track_counts') = 'off') then
    perform meridian.signal_change('after', root, was::text, becomes::text);
  end if;
  if not ${HAS_CHILD_TABLES} then return false; end if;
  return exists (select from meridian.child_table where parent = root);
end $$;

-- The WHEN conditions of the BEFORE trigger and of the AFTER trigger. A row that goes to another partition fires only the first,
-- and a tenant that a later trigger changes is seen only by the second.
create or replace function meridian.will_change(part oid, place tid, was anyelement, becomes anyelement) returns boolean language plpgsql as $$
begin
  if ${isKept} then return false; end if;
  ${admitChange}
  return true;
end $$;

create or replace function meridian.has_changed(part oid, was anyelement, becomes anyelement) returns boolean language plpgsql as $$
begin
  if ${isKept} then return false; end if;
  ${admitChange}
  return meridian.tell_change(part, was::${type}, becomes::${type});
end $$;

-- The BEFORE trigger. It sends the first signal.
create or replace function meridian.write_whole() returns trigger language plpgsql ${AS_AGENT} as $$
declare
  root regclass := ${rootOf('tg_relid')};
  tenant name := (select attname from meridian.listed_table join pg_attribute on attrelid = relation and attname = tenant_column where relation = root);
begin
  -- Lock the parent as a change of its key would. So the writer of a new child has committed, or waits and reads the new tenant.
  if ${HAS_CHILD_TABLES} then
    if exists (select from meridian.child_table where parent = root) then
      execute format('select from only %s where ctid = $1 for update', tg_relid::regclass) using old.ctid;
    end if;
  end if;
  -- Anybody can put this trigger on a table of their own.
  if tenant is null then return new; end if;
  execute format('select meridian.signal_change(''before'', $1, ($2).%1$I::text, ($3).%1$I::text)', tenant) using root, old, new;
  -- A row filter can turn the update into an insert, in which an unchanged TOAST value would arrive as NULL. Copying the row
  -- makes PostgreSQL write all its values anew.
  execute 'select ($1).*' into new using new;
  return new;
end $$;

create or replace function meridian.lead_children() returns trigger language plpgsql ${AS_AGENT} as $$
begin
  perform meridian.follow(relation, new, 'parent')
    from (select distinct relation from meridian.child_table where parent = ${rootOf('tg_relid')}) children;
  return null;
end $$;
`
}

/**
 * The AFTER and the BEFORE trigger of each table with a tenant column. Triggers fire in name order, so the prefix `zz_` lets the
 * BEFORE trigger see what all others have set.
 */
export const TENANT_TRIGGERS = ['meridian_tenant', 'zz_meridian_whole'] as const

type TenantTrigger = (typeof TENANT_TRIGGERS)[number]

/** What follows CREATE in the statement for one of {@link TENANT_TRIGGERS}. The table and its tenant column are quoted. */
export function tenantTriggerDefinition(
  name: TenantTrigger,
  table: string,
  column: string,
  events = 'update',
  args = '',
): string {
  const tenants = `old.${column}, new.${column}`
  return name === 'meridian_tenant'
    ? `trigger ${name} after ${events} on ${table} for each row
       when (meridian.has_changed(old.tableoid, ${tenants})) execute function meridian.lead_children(${args})`
    : `trigger ${name} before ${events} on ${table} for each row
       when (meridian.will_change(old.tableoid, old.ctid, ${tenants})) execute function meridian.write_whole(${args})`
}

/**
 * Creates {@link TENANT_TRIGGERS} for every UPDATE, which is safe on any table. They later become the cheaper `UPDATE OF`
 * triggers, unless a BEFORE trigger of the application could assign the tenant column.
 */
export function tenantTriggerSql(table: ShardedTable, command = 'create'): Record<TenantTrigger, string> {
  const create = (name: TenantTrigger): string =>
    `${command} ${tenantTriggerDefinition(name, quoteTable(table), quoteName(table.column))}`
  return { meridian_tenant: create('meridian_tenant'), zz_meridian_whole: create('zz_meridian_whole') }
}
