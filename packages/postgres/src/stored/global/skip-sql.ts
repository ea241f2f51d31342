import { homeTenant } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { quoteText } from '../../db/quoting.ts'
import { exactly } from '../fence/admit-sql.ts'

/**
 * Which rows `UPDATE` and `DELETE` pass over. The setting `meridian.rows` decides:
 *
 * - `all`, or empty: none. The fence refuses the rows of others.
 * - `owned`: the rows of others that a statement names itself. A trigger's write is refused, because it would be lost.
 * - `cascade DEPTH ...`: those that the foreign keys of a deleted global row reach. Its triggers set this.
 * - `unfenced`: none, and a delete leaves no tombstone. For a statement that runs in every database.
 */
export const skipSql = (type: KeyType): string => `
-- A shard counts in any state. So the fence refuses a frozen one, or one without a lease, and nothing is left out silently.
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
    return pg_trigger_depth() = split_part(wanted, ' ', 2)::integer and not meridian.owns(tenant);
  elsif wanted not in ('all', 'unfenced') then
    raise exception using errcode = '22023', message = format('meridian: meridian.rows cannot be %L', wanted),
      hint = 'Set it to ''owned'' or ''all''.';
  end if;
  return false;
end $$;

-- The condition of the trigger. That of 0.5.0 reads the setting itself.
create or replace function meridian.leaves_out(tenant anyelement) returns boolean language plpgsql stable as $$
begin
  if current_setting('meridian.rows', true) <> '' then return meridian.passes_over(tenant::${type}); end if;
  return false;
end $$;
grant execute on function meridian.owns, meridian.passes_over, meridian.leaves_out to public;
`
