import { homeTenant } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { quoteText } from '../../db/quoting.ts'
import { exactly } from '../fence/admit-sql.ts'
import { refuseSql } from '../uncatchable.ts'

// A database holds both its own tenants and replicas of tenants that other regions own. The fence, Meridian's write check,
// fails a statement that touches a replica, such as a DELETE of all expired rows. With these functions, a BEFORE trigger
// can skip those rows instead. A global row has no tenant, and counts as a row of the lowest tenant.

/**
 * The functions that decide which rows `UPDATE` and `DELETE` skip, by the setting `meridian.rows`:
 *
 * - `all`, or empty: no rows. The fence refuses the rows of other regions.
 * - `owned`: the rows of other regions that the statement itself reaches. A trigger's write is refused, because it would be
 *   lost.
 * - `cascade DEPTH ...`: the rows of other regions that the foreign keys of a deleted global row reach. Its triggers set
 *   this.
 * - `unfenced`: no rows, and a delete leaves no tombstone for other regions to act on. For a statement that runs in every
 *   database.
 */
export const skipSql = (type: KeyType): string => `
-- Whether the tenant is in a shard (an owned range) of this database, in any state. So the rows of a shard that cannot be
-- written just now are refused, and never skipped silently.
create or replace function meridian.owns(tenant ${type}) returns boolean language plpgsql stable as $$
begin
  tenant := coalesce(tenant, ${quoteText(homeTenant(type))});
  return coalesce((select high is null or tenant < high${exactly(type)} from meridian.shard
                   where low${exactly(type)} <= tenant order by low${exactly(type)} desc limit 1), false);
end $$;

create or replace function meridian.passes_over(tenant ${type}) returns boolean language plpgsql as $$
declare
  wanted text := current_setting('meridian.rows');
begin
  if wanted = 'owned' then
    return pg_trigger_depth() = 0 and not meridian.owns(tenant);
  elsif starts_with(wanted, 'cascade ') then
    -- A transaction that may delete one global row may write the others too, if only tentatively.
    return pg_trigger_depth() = split_part(wanted, ' ', 2)::integer and tenant is not null and not meridian.owns(tenant);
  elsif wanted not in ('all', 'unfenced') then
    ${refuseSql('22023', `format('meridian: meridian.rows cannot be %L', wanted)`)},
      hint = 'Set it to ''owned'' or ''all''.';
  end if;
  return false;
end $$;

-- The WHEN condition of the skip trigger.
create or replace function meridian.leaves_out(tenant anyelement) returns boolean language plpgsql stable as $$
begin
  if current_setting('meridian.rows', true) <> '' then return meridian.passes_over(tenant::${type}); end if;
  return false;
end $$;
`
