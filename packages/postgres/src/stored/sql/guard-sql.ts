import { homeTenant, keySql, NO_TENANT } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { quoteName, quoteTable, quoteText } from '../../db/quoting.ts'
import type { ShardedTable } from '../../db/tables-file.ts'
import { BASE_LOCKS } from '../fence/fence-sql.ts'
import { STREAM_NAME_PATTERN } from '../names.ts'
import { changedTenantSql } from './changed-tenant-sql.ts'
import { BY_INDEX } from './copy-sql.ts'
import { replicaWriteSql } from './replica-write-sql.ts'
import { HAS_SOURCE_LIST, IS_SOURCE, isInSourceList, SOURCE_LIST_SQL } from './source-list-sql.ts'
import { NOTE_RESTART, WORKER_RESTART_SQL } from './worker-restart-sql.ts'

// Defines the guard, a pair of replica triggers on each replicated table. It applies a tenant's rows only from one subscription
// (stream): the one that the table `meridian.copy` names for the tenant's range. Example: after a failover, the former owner comes
// back and sends its last writes, which would overwrite the new owner's rows. The guard skips them.
//
// The triggers' WHEN condition is `meridian.skips`. If it is true, the trigger function returns NULL, which drops the change. The
// agent is the process that manages the database, and `meridian postgres install` creates the triggers.

/**
 * The advisory lock of one subscription. Its apply worker holds the lock in shared mode from a transaction's first row
 * until the commit. The agent takes it exclusively to change `meridian.copy` between two replicated transactions.
 */
export const streamLock = (stream: string): string => `${BASE_LOCKS + 21}, hashtext(${stream})`

/**
 * The guard's functions. `own` is the name of the subscription whose worker runs them. A row without a tenant counts as one of
 * `homeTenant`, the lowest tenant. `skips` takes the first of these cases that fits:
 *
 * 1. The tenant is the last one that this transaction has accepted. The prefix `=` in `meridian.accepted` tells an empty tenant
 *    from an empty setting. `set_config(...) is null` stores the setting, and is always false, so the row is applied.
 * 2. The session is in replica mode, but is no worker of Meridian (`own` is a dash). `admit_replica` runs the ordinary check that
 *    this database owns the tenant.
 * 3. The source list, the worker's cache of the ranges that its stream writes, is still valid and has the tenant. The row is
 *    applied.
 * 4. Otherwise `is_source` reads `meridian.copy`, and renews the list if it is outdated (`list_sources`).
 *
 * `NOTE_RESTART` records where a restarted worker has resumed, so that a failover can list any transactions that it has skipped.
 * `own_stream` detects a promotion or a restore by comparing the server's WAL timeline with the one on which the stream got its
 * slot. The included scripts define these helpers, and `drop_row`.
 */
export const guardSql = (type: KeyType): string => `${WORKER_RESTART_SQL}${SOURCE_LIST_SQL}
-- The name of the subscription that this process works for, if Meridian has created it. Otherwise a dash.
-- After a promotion, the slot may have passed changes that this server lacks. So the worker applies nothing until the agent
-- has replaced the slot: see steps/rewind-stream.ts.
create or replace function meridian.own_stream() returns text language plpgsql as $$
declare
  own text;
begin
  if current_setting('meridian.stream', true) <> '' then return current_setting('meridian.stream'); end if;
  select subname into own from pg_catalog.pg_stat_subscription where pid = pg_backend_pid() and subname ~ '${STREAM_NAME_PATTERN}';
  if own is not null then
    if exists (select from meridian.stream where name = own and document ->> 'timeline' <> meridian.timeline()) then
      raise exception using errcode = '55000',
        message = 'meridian: this server was promoted or restored, so the stream waits for the agent of this database';
    end if;
  end if;
  return set_config('meridian.stream', coalesce(own, '-'), false);
end $$;

-- Whether the tenant is replicated by the stream "own".
create or replace function meridian.is_source(own text, tenant text) returns boolean language plpgsql ${BY_INDEX} as $$
declare
  -- Unlike PERFORM, an assignment does not start the executor. The query below takes its snapshot after this lock.
  is_locked boolean := pg_advisory_xact_lock_shared(${streamLock('own')}) is not null;
  key bytea := ${keySql(type, 'tenant')};
  is_own boolean;
begin
  ${NOTE_RESTART}
  if (${HAS_SOURCE_LIST}) is not true then perform meridian.list_sources(own); end if;
  select ${IS_SOURCE} into is_own from meridian.copy where start_key <= key order by start_key desc limit 1;
  return is_own is true;
end $$;

-- The WHEN condition of the triggers. The setting meridian.accepted caches the last accepted tenant of the transaction.
create or replace function meridian.skips(tenant text) returns boolean language plpgsql as $$
declare
  own text;
begin
  if current_setting('meridian.accepted', true) = ('=' || coalesce(tenant, ${quoteText(homeTenant(type))})) collate "C" then return false; end if;
  tenant := coalesce(tenant, ${quoteText(homeTenant(type))});
  own := coalesce(nullif(current_setting('meridian.stream', true), ''), meridian.own_stream());
  if own = '-' then
    perform meridian.admit_replica(tenant);
    return false;
  end if;
  -- The lock comes first, because the agent may change meridian.copy until it is granted.
  if pg_advisory_xact_lock_shared(${streamLock('own')}) is not null and ${HAS_SOURCE_LIST}
    and ${isInSourceList(keySql(type, 'tenant'))} then
    return set_config('meridian.accepted', '=' || tenant, true) is null;
  end if;
  return not meridian.is_source(own, tenant) or set_config('meridian.accepted', '=' || tenant, true) is null;
end $$;

create or replace function meridian.skip() returns trigger language plpgsql as $$ begin return null; end $$;
${replicaWriteSql(type)}${changedTenantSql(type)}`

/** The names of the guard's triggers. PostgreSQL copies them to the partitions of their table. */
export const GUARD_TRIGGERS = ['meridian_guard_write', 'meridian_guard_delete'] as const

/**
 * The statement for each of {@link GUARD_TRIGGERS}. `drop_row` skips like `skip`. If an update gives a row to a tenant that this stream
 * may not write, it also deletes the old row.
 */
export function guardTriggerSql(table: ShardedTable): Record<(typeof GUARD_TRIGGERS)[number], string> {
  const isGlobal = table.column === NO_TENANT
  const tenant = (row: string): string => (isGlobal ? 'null' : `${row}.${quoteName(table.column)}`)
  const guards = (name: string, events: string, row: string, action = 'skip'): string =>
    `create trigger ${name} before ${events} on ${quoteTable(table)} for each row
       when (meridian.skips(${tenant(row)}::text)) execute function meridian.${action}();
     alter table ${quoteTable(table)} enable replica trigger ${name}`
  return {
    meridian_guard_write: guards('meridian_guard_write', 'insert or update', 'new', isGlobal ? 'skip' : 'drop_row'),
    // This trigger fires first, by its name. It also checks the old row of an update, which may change the tenant.
    meridian_guard_delete: guards('meridian_guard_delete', isGlobal ? 'delete' : 'update or delete', 'old'),
  }
}
