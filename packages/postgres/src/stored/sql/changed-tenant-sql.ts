import { homeTenant, keySql } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { quoteText } from '../../db/quoting.ts'
import { homeKeys } from '../home-keys.ts'
import { BY_INDEX } from './copy-sql.ts'
import { COPIES_CHANNEL } from './receiver-sql.ts'

// The subscriber's side of an UPDATE that changes a row's tenant column. A stream is a subscription to another region. The
// guard, a replica trigger, admits each tenant's rows from only one stream, as recorded in `meridian.copy`, and skips all
// others. A signal is a replicated insert into `meridian.signal`, which triggers act on and discard.

/**
 * How a stream applies a row that has changed its tenant. If the row filter has only one of the two, PostgreSQL sends a
 * delete or an insert. But the filter may have both while the guard admits one, as during a first copy:
 *
 * - It admits the old tenant: the row is deleted. The new one gets it by its own stream.
 * - It admits the new tenant: the row may be missing, and PostgreSQL then skips the update without any trigger. So the owner
 *   sends a signal before it and one after it. If no row was inserted between them, that tenant is copied again.
 */
export const changedTenantSql = (type: KeyType): string => `
-- Fires if the guard does not admit the new row. An update gets here only if the old row was admitted, so that row is
-- deleted.
create or replace function meridian.drop_row() returns trigger language plpgsql as $$
begin
  if tg_op = 'UPDATE' and exists (select from pg_trigger where tgrelid = tg_relid and tgname = 'meridian_guard_delete' and tgenabled in ('R', 'A')) then
    execute format('delete from only %s where ctid = $1', tg_relid::regclass) using old.ctid;
  end if;
  return null;
end $$;

-- Detaches the copy of one tenant from its stream and flags it as doubted, so that the agent copies it again. An initial
-- copy is left alone, because it is compared with the owner afterwards.
create or replace function meridian.give_up_tenant(own text, tenant text) returns void language plpgsql ${BY_INDEX} as $$
declare
  is_home boolean := coalesce(tenant = ${quoteText(homeTenant(type))}, true);
  a bytea := case when is_home then '' else ${keySql(type, 'tenant')} end;
  b bytea := case when is_home then convert_to(${quoteText(homeKeys(type).end)}, 'UTF8') else a || decode('01', 'hex') end;
  next bigint := meridian.next_version();
begin
  perform meridian.put_copy(part.start_key, part.end_key, part.document - 'stream' - 'source' || jsonb_build_object('state', 'sealed', 'position',
      part.document -> 'position' || jsonb_strip_nulls(jsonb_build_object('n', m.n, 'wallMs', m.wall_ms, 'boot', m.boot, 'lsn', m.lsn, 'doubted', true))), next)
    from meridian.copies_in(a, b) part left join meridian.mark m on m.shard = '' and m.term = split_part(own, '_', 2)
    where part.document ->> 'state' = 'following' and part.document ->> 'stream' = own;
  if found then perform set_config('meridian.accepted', '', true), pg_notify('${COPIES_CHANNEL}', ''); end if;
end $$;

-- Handles the two signals around the update. It counts the inserts between them, if only the new tenant is admitted.
create or replace function meridian.at_change() returns trigger language plpgsql as $$
declare
  target regclass := to_regclass(new.news ->> 'table');
  before bigint := nullif(current_setting('meridian.inserted', true), '');
  inserted bigint;
begin
  if not meridian.skips(new.news ->> 'was') or meridian.skips(new.news ->> 'becomes') then return null; end if;
  select sum(pg_stat_get_xact_tuples_inserted(part)) into inserted from (select target union select relid from pg_partition_tree(target)) parts (part);
  perform set_config('meridian.inserted', case new.news ->> 'change' when 'before' then concat(inserted) else '' end, true);
  if new.news ->> 'change' = 'after' and (inserted > before) is not true then
    perform meridian.give_up_tenant(meridian.own_stream(), new.news ->> 'becomes');
  end if;
  return null;
end $$;
-- Triggers fire in the order of their names, so this one fires before at_signal discards the row.
create or replace trigger at_change before insert on meridian.signal
  for each row when (new.news ? 'change') execute function meridian.at_change();
alter table meridian.signal enable replica trigger at_change;
`
