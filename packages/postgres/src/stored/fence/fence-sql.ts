import { NO_TENANT } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { quoteName, quoteTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import type { ShardedTable } from '../../db/tables-file.ts'
import { raiseSql, raiseSqlWith } from '../refusals.ts'
import { SHARD_COVERAGE_SQL } from '../sql/coverage-sql.ts'
import { KIND_SQL } from '../sql/kind-sql.ts'
import { READERS_SQL } from '../sql/readers-sql.ts'
import { refuseSql, uncatchableSql } from '../uncatchable.ts'
import { admitCopiesSql, entrancesSql, exactly, lookUpSql } from './admit-sql.ts'
import { endsSql, NOTE_START } from './endless.ts'
import { FORCED_SQL, hintSql } from './forced-sql.ts'
import { globalSql } from './global-sql.ts'
import { EARLIEST, LEASES } from './lease-groups.ts'
import { CHANGE_LOCK } from './locks.ts'
import { IS_MIGRATING } from './migrating.ts'
import { CHANGES_SQL } from './mirror.ts'
import { WATCH_SQL } from './read-lease.ts'
import { TENANT_TRIGGERS, tenantChangeSql, tenantTriggerSql } from './tenant-change-sql.ts'
import { UPDATE_OF_SQL } from './update-of-sql.ts'
import { willInsertSql, WITHHOLD_TRIGGER, withholdSql, withholdTriggerSql } from './withhold-sql.ts'

// The tables and triggers of the fence, which `meridian postgres install` creates. The fence keeps two databases from
// writing the same tenant. Example: a region is cut off, and another takes over its tenants. The first database's lease
// (its time-limited right to write) has ended by then, so its triggers refuse every write, even if no Meridian process runs
// there.
//
// The WHEN condition of each row trigger calls `meridian.admit` (`admit-sql.ts`), which refuses the write or locks the tenant.
// If it returns true, the deferred trigger checks the ownership again at the commit.
//
// The agent is the process that manages a database, and keeps the fence's rows and leases current. A global table has rows that belong
// to no tenant, and one region writes them. Shared and local tables are not replicated.

export { BASE_LOCKS } from './locks.ts'

/**
 * The schema of the fence. The script is idempotent. The number of its sequences and locks does not grow with the shards.
 *
 * A shard is a range of tenants. Its row in `meridian.shard` has a state (open, frozen or closed), an opening (a number
 * that is never reused), a fencing token, and the number of a sequence `lease_N`. That sequence holds the end of the lease,
 * in milliseconds of the database's clock. It is unlogged, so a crash or a promotion closes every shard.
 *
 * A writer's snapshot may show an outdated row of a shard, but it never hides the value of a sequence. So each change of these
 * rows raises the fence's version, and a change that matters to writers also stores that version in a sequence:
 *
 * - `narrowed`: new writers of a shard are refused.
 * - `revoked`: running writers may not commit either.
 * - `replaced`: a shard's row has given way to one with another opening.
 * - `regrouped`: a shard has got another lease sequence. This matters only while some lease has ended.
 *
 * Example: a REPEATABLE READ transaction sees version 12, in which its shard is open, and version 13 freezes that shard. At its
 * first write, the transaction finds 13 in `narrowed`, and a nonzero `xmax` in the shard's row, so it is refused. If version 13
 * had only split the shard, `narrowed` would not have risen, and the write would pass. To spare the usual write these checks, the
 * sequence `calm` combines the version and the earliest end of a lease in one number.
 *
 * A row without an id holds tenants that belong to no shard yet, in a database that was adopted with its data. They need no
 * lease, and their writers lock only the row's `layout` number, which rises whenever a shard takes some of these tenants. A
 * writer of an older layout may therefore have written any shard, so every freeze (the pause of new writes before a move) waits
 * for it.
 *
 * The remaining objects are these:
 *
 * - In `meridian.shard`, `start_key` and `end_key` are the bounds as Meridian's keys, and `low` and `high` are the same bounds as
 *   values of the tenant column. `gate` identifies the shard to the function `meridian.gauge`, which returns its opening (negated
 *   while it is frozen) or the end of its lease.
 * - The sequence `lease_0` (`EARLIEST`) has the earliest end of all leases. `recalls` numbers the notifications that proxies
 *   confirm.
 * - `lease_end` reads a lease sequence. `endsSql` turns the special value for a lease without an end into a time in the year
 *   9999.
 * - `open_token` tells a proxy whether a tenant may be written now.
 * - The included scripts add the table of `force-open`, by which an operator grants a lease (`FORCED_SQL`), the checks for
 *   tenants, global rows and changes of a row's tenant (`lookUpSql` to `UPDATE_OF_SQL`), and the functions that poll the shards
 *   (`CHANGES_SQL`, `WATCH_SQL`).
 * - `entrancesSql` defines the general `admit`, which replaces a version that was generated for the present shards
 *   (`is_compiled`).
 */
export function fenceSql(type: KeyType): string {
  const exact = exactly(type)
  return `
select pg_advisory_xact_lock(${CHANGE_LOCK});
create schema if not exists meridian;
create table if not exists meridian.installation (
  single boolean primary key default true check (single),
  version integer not null,
  keyspace text not null,
  key_type text not null,
  layout integer not null default 1,
  complete boolean not null default false
);
-- The tenant column of a global table is empty, and that of a shared one NULL.
create table if not exists meridian.listed_table (relation regclass primary key, tenant_column name);
create table if not exists meridian.local_table (relation regclass primary key);${KIND_SQL}
-- The application's own name for meridian.key, if it has one.
create table if not exists meridian.tenant_setting (name text primary key);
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
create table if not exists meridian.fence (
  single boolean primary key default true check (single),
  version integer not null default 1,
  changed_ms bigint not null default 0,
  is_compiled boolean not null default false
);
create table if not exists meridian.removed_shards (version integer primary key, openings bigint[] not null);
do $$ begin
  if exists (select from meridian.fence) then return; end if;
  insert into meridian.fence default values;
  -- version is the fence version that last changed the row, and shut is the one at which it stopped being open.
  alter table meridian.shard add state text not null default 'closed', add lease integer, add version integer, add shut integer;
  create index on meridian.shard (low${exact});
  create index on meridian.shard (opening);
  create index on meridian.shard (version);
  for n in 1..${LEASES} loop
    execute format('create unlogged sequence meridian.lease_%1$s minvalue 0', n);
  end loop;
end $$;${SHARD_COVERAGE_SQL}
create unlogged sequence if not exists meridian.calm minvalue ${-(2n ** 63n)};
create unlogged sequence if not exists meridian.narrowed;
create unlogged sequence if not exists meridian.revoked;
create unlogged sequence if not exists meridian.replaced;
create unlogged sequence if not exists meridian.regrouped;
create unlogged sequence if not exists meridian.lease_${EARLIEST} minvalue 0;
-- Identifies the run of the server in which the leases were set.
create unlogged sequence if not exists meridian.leased_in;
${NOTE_START} where pg_sequence_last_value('meridian.leased_in') is null;
create unlogged sequence if not exists meridian.recalls;
-- Until this time, the shards are frozen for a change of the schema, or about to be.
create unlogged sequence if not exists meridian.paused_until minvalue 0;${FORCED_SQL}

create or replace function meridian.now_ms() returns bigint language sql volatile
  return (date_part('epoch', clock_timestamp()) * 1000)::bigint;

create or replace function meridian.lease_end(lease integer) returns bigint language sql volatile
  return (${endsSql(`array[pg_sequence_last_value(textcat('meridian.lease_', lease::text)::regclass)]`)})[1];
${uncatchableSql(raiseSqlWith('false')('handler-catches-refusal', { handler: 'handler.name' }))}

create or replace function meridian.refuse(code text, detail text) returns void language plpgsql as $$
begin
  ${refuseSql('40001', `'meridian: ' || code`)}, detail = detail,
    hint = ${hintSql('code')};
end $$;
${lookUpSql(type)}
${READERS_SQL}${globalSql(type)}
${tenantChangeSql(type)}${withholdSql(type)}${UPDATE_OF_SQL}
${CHANGES_SQL}
${WATCH_SQL}

update meridian.fence set is_compiled = false;
${entrancesSql(type)}
${admitCopiesSql(type)}

create or replace function meridian.forbid() returns trigger language plpgsql as $$
begin
  if ${IS_MIGRATING} then return null; end if;
  ${raiseSql('truncate', { action: 'tg_argv[0]', table: 'quote_ident(tg_table_name)', remedy: 'tg_argv[1]' })};
end $$;

-- The token under which writes of a tenant are admitted now, or NULL.
-- It finds sequences by name at run time: a dependency would keep the agent from making them again after a promotion.
create or replace function meridian.open_token(tenant text) returns text language sql volatile
  return (select case when meridian.gauge('meridian.open_', gate) = opening
                       and meridian.gauge('meridian.until_', gate) > meridian.now_ms()
                       and coalesce(pg_sequence_last_value('meridian.paused_until'::text::regclass), 0) <= meridian.now_ms() then token end
          from (select gate, opening, token, high from meridian.shard
                where low${exact} <= tenant::${type} order by low${exact} desc limit 1) below
          where gate is not null and (high is null or tenant::${type} < high${exact}));

`
}

/** Makes the triggers admit everything, without a lock on any table. {@link fenceSql} undoes it. */
export const openFenceSql = (type: KeyType): string => `
select pg_advisory_xact_lock(${CHANGE_LOCK});
create or replace function meridian.admit(tenant ${type}) returns boolean language plpgsql as $$ begin return false; end $$;${admitCopiesSql(type)}
${willInsertSql(type, 'true')};
create or replace function meridian.at_commit() returns trigger language plpgsql as $$ begin return null; end $$;
create or replace function meridian.at_late_check() returns trigger language plpgsql as $$ begin return null; end $$;
create or replace function meridian.at_global_commit() returns trigger language plpgsql as $$ begin return null; end $$;`

/** The row triggers that a global table lacks. `TENANT_TRIGGERS` check a change of tenant. */
export const ONLY_WITH_TENANT = [...TENANT_TRIGGERS, WITHHOLD_TRIGGER] as const
/** The row triggers of a sharded table, which PostgreSQL copies to its partitions. */
export const ROW_TRIGGERS = ['meridian_write', 'meridian_delete', ...ONLY_WITH_TENANT] as const
export const TRUNCATE_TRIGGER = 'meridian_truncate'

/**
 * The statement for each of {@link ROW_TRIGGERS} that the table needs. `WHEN` runs at once for each row, even in a deferred
 * trigger. It is short, because PostgreSQL compiles it again for each statement: each column, constant or cast in it
 * costs more than the call of a function.
 *
 * @param isNullable whether the tenant column may be NULL. Without this, the triggers refuse such a row
 * @param isInteger whether the tenant column has the type `integer`
 */
export function rowTriggerSql(
  type: KeyType,
  table: ShardedTable,
  isNullable = false,
  isInteger = false,
): Partial<Record<(typeof ROW_TRIGGERS)[number], string>> {
  const isGlobal = table.column === NO_TENANT
  const tenant = (row: string): string => `${row}.${quoteName(table.column)}`
  // `admit_global` checks that this database may write global rows. `admit_row` calls it for a NULL tenant, and otherwise
  // `admit`. `admit_integer` is `admit` without the cost of a cast.
  const admission = (row: string): string => {
    if (isGlobal) return `meridian.admit_global(${row}.tableoid)`
    if (isNullable) return `meridian.admit_row(${row}.tableoid, ${tenant(row)})`
    return isInteger ? `meridian.admit_integer(${tenant(row)})` : `meridian.admit(${tenant(row)}::${type})`
  }
  const admits = (name: string, events: string, row: string): string =>
    `create constraint trigger ${name} after ${events} on ${quoteTable(table)} initially deferred for each row
       when (${admission(row)})
       execute function meridian.${isGlobal || isNullable ? 'at_global_commit' : 'at_commit'}()`
  const fence = {
    meridian_write: admits('meridian_write', 'insert or update', 'new'),
    meridian_delete: admits('meridian_delete', 'delete', 'old'),
  }
  return isGlobal ? fence : { ...fence, ...tenantTriggerSql(table), [WITHHOLD_TRIGGER]: withholdTriggerSql(table) }
}

/** Creates the trigger that refuses TRUNCATE. Partitions do not inherit it, so each needs its own. */
export function truncateTriggerSql(table: QualifiedName): string {
  return `create trigger ${TRUNCATE_TRIGGER} before truncate on ${quoteTable(table)}
    execute function meridian.forbid('TRUNCATE', 'Use DELETE.')`
}
