import { homeTenant, keySql, NO_TENANT } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { quoteName, quoteTable, quoteText } from '../../db/quoting.ts'
import type { ShardedTable } from '../../db/tables-file.ts'
import { BASE_LOCKS } from '../fence/fence-sql.ts'
import { changedTenantSql } from './changed-tenant-sql.ts'
import { BY_INDEX } from './copy-sql.ts'
import { replicaWriteSql } from './replica-write-sql.ts'

/** A worker shares it from the first row of a transaction. Who has it alone is between two transactions of that stream. */
export const streamLock = (stream: string): string => `${BASE_LOCKS + 21}, hashtext(${stream})`

/** The guard skips a copied row unless its stream is that of its tenant's copy. Other sessions go through the fence. */
export const guardSql = (type: KeyType): string => `
-- The subscription of this process, if it is one of the agent's. Else a dash.
create or replace function meridian.own_stream() returns text language plpgsql as $$
begin
  if current_setting('meridian.stream', true) <> '' then return current_setting('meridian.stream'); end if;
  return set_config('meridian.stream', coalesce((select subname::text from pg_catalog.pg_stat_subscription
    where pid = pg_backend_pid() and subname ~ '^meridian_[0-9a-f]{12}_[0-9a-f]{12}$'), '-'), false);
end $$;

-- A copy without a version is kept by an agent of 0.4.0, whose streams need no guard.
create or replace function meridian.is_source(own text, tenant text) returns boolean language plpgsql ${BY_INDEX} as $$
begin
  perform pg_advisory_xact_lock_shared(${streamLock('own')});
  return coalesce((select stream = own or version is null from meridian.copy
    where start_key <= ${keySql(type, 'tenant')} order by start_key desc limit 1), false);
end $$;

create or replace function meridian.skips(tenant text) returns boolean language plpgsql as $$
declare
  own text;
begin
  tenant := coalesce(tenant, ${quoteText(homeTenant(type))});
  if current_setting('meridian.accepted', true) = ('=' || tenant) collate "C" then return false; end if;
  own := meridian.own_stream();
  if own = '-' then
    perform meridian.admit_replica(tenant);
    return false;
  end if;
  return not meridian.is_source(own, tenant) or set_config('meridian.accepted', '=' || tenant, true) is null;
end $$;

create or replace function meridian.skip() returns trigger language plpgsql as $$ begin return null; end $$;
grant execute on function meridian.own_stream, meridian.skips to public;
${replicaWriteSql(type)}${changedTenantSql(type)}`

/** PostgreSQL copies them to the partitions of their table. */
export const GUARD_TRIGGERS = ['meridian_guard_write', 'meridian_guard_delete'] as const

export function guardTriggerSql(table: ShardedTable): Record<(typeof GUARD_TRIGGERS)[number], string> {
  const isGlobal = table.column === NO_TENANT
  const tenant = (row: string): string => (isGlobal ? 'null' : `${row}.${quoteName(table.column)}`)
  const guards = (name: string, events: string, row: string, action = 'skip'): string =>
    `create trigger ${name} before ${events} on ${quoteTable(table)} for each row
       when (meridian.skips(${tenant(row)}::text)) execute function meridian.${action}();
     alter table ${quoteTable(table)} enable replica trigger ${name}`
  return {
    meridian_guard_write: guards('meridian_guard_write', 'insert or update', 'new', isGlobal ? 'skip' : 'drop_row'),
    // It runs first. An update may change the tenant.
    meridian_guard_delete: guards('meridian_guard_delete', isGlobal ? 'delete' : 'update or delete', 'old'),
  }
}
