import type { KeyType } from '../keys.ts'
import { quoteName, quoteTable } from '../quoting.ts'
import type { QualifiedName } from '../quoting.ts'
import type { ShardedTable } from '../tables-file.ts'

/** First keys of our advisory locks. The second key is the number of a gate, a layout, or an opening. */
export const GATE_LOCKS = 1_296_388_676
export const LAYOUT_LOCKS = GATE_LOCKS + 1
export const READ_LOCKS = GATE_LOCKS - 1

/** No region owns such a tenant, so its writer must not try again. */
const NEGATIVE = `
    if tenant < 0 then
      raise exception using errcode = '23514', message = format('meridian: the tenant %s is negative', tenant);
    end if;`

/**
 * The schema of the fence. It can be applied again.
 *
 * A row of `meridian.shard` has a gate: an advisory lock, and the sequences `open_N` and `until_N`. No snapshot hides the
 * value of a sequence, so every isolation level sees a freeze at once. They are unlogged, so a crash or a promotion
 * closes every gate. `open_N` is the row's `opening` while it admits writes, its negative while frozen, and else 0.
 * Openings are never reused, so a row from an old snapshot admits nothing. `until_N` is the end of the lease, in
 * milliseconds of the database's clock.
 *
 * A row without an id holds keys of an adopted database that no shard has claimed yet. They need no lease. Each claim
 * rewrites these rows with the next layout. Transactions that see an older layout go on until a freeze raises
 * `layout_floor` and waits for them.
 */
export function fenceSql(type: KeyType): string {
  const exact = type === 'text' ? ' collate "C"' : ''
  const holds = (tenant: string): string => `low <= ${tenant}${exact} and (high is null or ${tenant}${exact} < high)`
  return `
create schema if not exists meridian;
create table if not exists meridian.installation (
  single boolean primary key default true check (single),
  version integer not null,
  keyspace text not null,
  key_type text not null,
  layout integer not null default 1,
  complete boolean not null default false
);
create table if not exists meridian.listed_table (relation regclass primary key, tenant_column name);
create table if not exists meridian.shard (
  id text unique,
  start_key bytea primary key,
  end_key bytea not null,
  low ${type},
  high ${type},
  gate integer unique,
  opening bigint,
  token text,
  layout integer
);
create sequence if not exists meridian.openings;
create unlogged sequence if not exists meridian.layout_floor;
-- Until this time, the shards are frozen for a change of the schema, or about to be.
create unlogged sequence if not exists meridian.paused_until minvalue 0;
grant usage on schema meridian to public;
grant select on meridian.installation, meridian.shard, meridian.layout_floor, meridian.paused_until to public;

create or replace function meridian.now_ms() returns bigint language sql volatile
  return (date_part('epoch', clock_timestamp()) * 1000)::bigint;

create or replace function meridian.gauge(kind text, gate integer) returns bigint language sql volatile
  return coalesce(pg_sequence_last_value(textcat(kind, gate::text)::regclass), 0);

create or replace function meridian.refuse(code text, detail text) returns void language plpgsql as $$
begin
  raise exception using errcode = '40001', message = 'meridian: ' || code, detail = detail,
    hint = 'Run the transaction again, in the region that owns the tenant.';
end $$;

-- Returns whether the transaction needs one more check at its commit.
create or replace function meridian.admit(tenant ${type}) returns boolean language plpgsql as $$
declare
  s record;
  state bigint;
  asked text;
  gates text;
  is_new boolean;
begin
  if current_setting('meridian.admitted', true) = ('=' || tenant::text) collate "C" then return false; end if;
  asked := current_setting('meridian.token', true);
  gates := coalesce(current_setting('meridian.gates', true), '');
  select gate, opening, token, layout into s from meridian.shard
    where ${holds('tenant')};
  if not found then${type === 'bigint' ? NEGATIVE : ''}
    perform meridian.refuse('NOT_LEADER', format('This database does not own tenant %s.', tenant));
  elsif s.gate is null then
    if not pg_try_advisory_xact_lock_shared(${LAYOUT_LOCKS}, s.layout) then
      perform meridian.refuse('RANGE_FROZEN', format('The range of tenant %s is frozen.', tenant));
    elsif s.layout < pg_sequence_last_value('meridian.layout_floor') then
      perform meridian.refuse('TOKEN_MISMATCH', 'The ranges have changed since this transaction began.');
    end if;
  elsif asked <> '' and asked <> s.token then
    perform meridian.refuse('TOKEN_MISMATCH', format('Tenant %s has token %s, not %s.', tenant, s.token, asked));
  elsif strpos(gates || ' ', ' ' || s.gate || ':' || s.opening || ' ') = 0 then
    -- Lock first, then read. A freeze writes first, then waits for the lock.
    if not pg_try_advisory_xact_lock_shared(${GATE_LOCKS}, s.gate) then
      perform meridian.refuse('RANGE_FROZEN', format('The range of tenant %s is frozen.', tenant));
    end if;
    state := meridian.gauge('meridian.open_', s.gate);
    if state = -s.opening then
      perform meridian.refuse('RANGE_FROZEN', format('The range of tenant %s is frozen.', tenant));
    elsif state <> s.opening then
      perform meridian.refuse('NOT_LEADER', format('This database does not own tenant %s.', tenant));
    elsif meridian.gauge('meridian.until_', s.gate) <= meridian.now_ms() then
      perform meridian.refuse('NO_REGION_LEASE', format('The lease for tenant %s has ended.', tenant));
    end if;
    gates := set_config('meridian.gates', gates || ' ' || s.gate || ':' || s.opening, true);
    is_new := true;
  end if;
  -- These settings end with the transaction or its savepoint, as the lock does. An ended one reads as ''.
  gates := set_config('meridian.admitted', '=' || tenant::text, true);
  return is_new is true;
end $$;

create or replace function meridian.at_commit() returns trigger language plpgsql as $$
declare
  entry text;
  gate integer;
begin
  foreach entry in array string_to_array(ltrim(current_setting('meridian.gates')), ' ') loop
    gate := split_part(entry, ':', 1);
    if meridian.gauge('meridian.open_', gate) = 0 then
      perform meridian.refuse('NOT_LEADER', 'This database lost the range before the commit.');
    elsif meridian.gauge('meridian.until_', gate) <= meridian.now_ms() then
      perform meridian.refuse('NO_REGION_LEASE', 'The lease ended before the commit.');
    end if;
  end loop;
  return null;
end $$;

create or replace function meridian.forbid() returns trigger language plpgsql as $$
begin
  raise exception using errcode = '0A000', hint = tg_argv[1],
    message = format('meridian: %s is not allowed on the sharded table %I', tg_argv[0], tg_table_name);
end $$;

-- The token under which writes of a tenant are admitted now, or NULL.
-- It finds sequences by name at run time: a dependency would keep the agent from making them again after a promotion.
create or replace function meridian.open_token(tenant text) returns text language sql volatile
  return (select case when meridian.gauge('meridian.open_', gate) = opening
                       and meridian.gauge('meridian.until_', gate) > meridian.now_ms()
                       and coalesce(pg_sequence_last_value('meridian.paused_until'::text::regclass), 0) <= meridian.now_ms() then token end
          from meridian.shard where gate is not null and ${holds(`tenant::${type}`)});

grant execute on function meridian.now_ms, meridian.gauge, meridian.refuse, meridian.admit, meridian.open_token to public;
`
}

/** Makes the triggers admit everything, without a lock on any table. {@link fenceSql} undoes it. */
export const openFenceSql = (type: KeyType): string => `
create or replace function meridian.admit(tenant ${type}) returns boolean language plpgsql as $$ begin return false; end $$;
create or replace function meridian.at_commit() returns trigger language plpgsql as $$ begin return null; end $$;`

/** The row triggers of a sharded table. PostgreSQL copies them to its partitions. */
export const ROW_TRIGGERS = ['meridian_write', 'meridian_delete', 'meridian_tenant'] as const
export const TRUNCATE_TRIGGER = 'meridian_truncate'

/**
 * The statement for each of {@link ROW_TRIGGERS}. `WHEN` runs at once for each row, even in a deferred trigger. It is
 * short, because PostgreSQL compiles it again for each statement.
 */
export function rowTriggerSql(type: KeyType, table: ShardedTable): Record<(typeof ROW_TRIGGERS)[number], string> {
  const tenant = (row: string): string => `${row}.${quoteName(table.column)}`
  const admits = (name: string, events: string, row: string): string =>
    `create constraint trigger ${name} after ${events} on ${quoteTable(table)} initially deferred for each row
       when (meridian.admit(${tenant(row)}::${type}))
       execute function meridian.at_commit()`
  const exact = type === 'text' ? ' collate "C"' : ''
  return {
    meridian_write: admits('meridian_write', 'insert or update', 'new'),
    meridian_delete: admits('meridian_delete', 'delete', 'old'),
    // Not `update of`: that misses a change by another trigger.
    meridian_tenant: `create trigger meridian_tenant after update on ${quoteTable(table)} for each row
       when (${tenant('old')}${exact} <> ${tenant('new')}${exact})
       execute function meridian.forbid('a change of the tenant', 'Insert a new row, and delete the old one.')`,
  }
}

/** Each partition needs its own. */
export function truncateTriggerSql(table: QualifiedName): string {
  return `create trigger ${TRUNCATE_TRIGGER} before truncate on ${quoteTable(table)}
    execute function meridian.forbid('TRUNCATE', 'Use DELETE.')`
}
