import { keySql } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { quoteName, quoteTable, quoteText } from '../../db/quoting.ts'
import type { ShardedTable } from '../../db/tables-file.ts'
import { refuseSql } from '../uncatchable.ts'
import { exactly, tagSql } from './admit-sql.ts'
import { IS_MIGRATING } from './migrating.ts'

// Keeps a refused row out of a database that has no copy of its tenant, because a residency rule may be the reason.
//
// Example: a session in us-east inserts a row of a tenant that is restricted to Europe. The fence's AFTER trigger would refuse
// the row when it is already in the table's file and in the WAL, and the server would log the statement. So a BEFORE trigger
// raises the same error earlier, and keeps it out of the log.

/** Triggers fire in name order, so this one sees the tenant that the others have set. `check` names any that comes later. */
export const WITHHOLD_TRIGGER = 'zzzz_meridian_withhold'

/** The trigger's condition raises the error, so its function never runs. */
export const withholdTriggerSql = (table: ShardedTable): string =>
  `create trigger ${WITHHOLD_TRIGGER} before insert on ${quoteTable(table)} for each row
     when (meridian.will_insert(new.${quoteName(table.column)})) execute function meridian.skip()`

/**
 * The trigger's condition.
 *
 * @param passes an SQL condition on `tenant` that is cheaper than a query, and true only if this database owns the tenant
 */
export const willInsertSql = (type: KeyType, passes = 'false'): string => {
  const body = `
declare
  tenant ${type}${exactly(type)} := given::${type};
begin
  if ${passes} then return false; end if;
  return meridian.withhold(tenant);
end`
  return `create or replace function meridian.will_insert(given anyelement) returns boolean language plpgsql stable as ${quoteText(body)}`
}

const AS_AGENT = 'security definer set search_path = pg_catalog, pg_temp'

export const withholdSql = (type: KeyType): string => `
-- Keeps the errors of this transaction out of the server's log, if a superuser has installed the function for that.
create or replace function meridian.hush() returns void language plpgsql ${AS_AGENT} as $$
begin
  if has_function_privilege(to_regproc('meridian.hide_errors'), 'execute') then perform meridian.hide_errors(); end if;
end $$;

-- Whether this database neither owns the tenant nor has a copy of it. Every database may store global rows.
create or replace function meridian.lacks(tenant ${type}) returns boolean language plpgsql stable ${AS_AGENT} as $$
begin
  if tenant is null or ${type === 'bigint' ? 'tenant < 0 or ' : ''}meridian.owns(tenant) then return false; end if;
  return (select document is not null from meridian.copy where start_key <= ${keySql(type, 'tenant::text')} order by start_key desc limit 1) is not true;
end $$;

create or replace function meridian.withhold(tenant ${type}) returns boolean language plpgsql as $$
begin
  if strpos(current_setting('meridian.gates', true) collate "C", ${tagSql(type)}) > 0 or not meridian.lacks(tenant) then return false; end if;
  perform meridian.hush();
  if ${IS_MIGRATING} then
    ${refuseSql('55000', `'meridian: a database would get rows of a tenant that it does not hold'`)},
      hint = 'Insert them through the proxy.';
  end if;
  perform meridian.refuse_tenant('NOT_LEADER', tenant::text, (current_setting('meridian.gates', true) <> '') is true);
  return false;
end $$;
${willInsertSql(type)};`
