import type { KeyType } from '../../db/keys.ts'
import { IS_MIGRATING } from '../fence/migrating.ts'
import { IS_TENTATIVE } from '../mixed/protocol.ts'
import { indexNamed } from './index-sql.ts'
import { SAME_TEXT } from './unique-index-sql.ts'

// The trigger that finds the unique values which a row has taken or freed. `claim-sql.ts` explains their claims.

/** The name sorts before the triggers of foreign keys, so a duplicate is reported first, as by the index itself. */
export const CLAIM_TRIGGER = 'Meridian_claim'

/** The script is idempotent. */
export const claimTriggerSql = (type: KeyType): string => `
-- The statement for each table with a claimed index that still lacks its trigger.
create or replace function meridian.missing_claim_triggers() returns table (schema name, name name, statement text) language plpgsql ${SAME_TEXT} as $$
#variable_conflict use_column
begin
  return query select nspname, relname, format('create or replace trigger "${CLAIM_TRIGGER}" after insert or update or delete on %s
      for each row execute function meridian.claim_row()', c.oid::regclass)
    from pg_class c join pg_namespace n on n.oid = relnamespace where c.oid in (select relation from meridian.claimed_index)
      and not exists (select from pg_trigger where tgrelid = c.oid and tgfoid = 'meridian.claim_row'::regproc) order by 1, 2;
end $$;

-- Gives the claim of one value to the tenant that has the value now, or deletes it. It reads the table, because nested triggers
-- and deferrable constraints can report the changes of a value out of order. "image" is a row of "writer" with that value.
create or replace function meridian.settle_claim(i meridian.claimed_index, value text, writer ${type}, image anyelement) returns void language plpgsql as $$
declare
  holder ${type};
  is_held boolean;
begin
  execute format($sql$select tenant, true from (%s offset 0) h
      where tenant::${type} is not distinct from $2 or tenant is null and $3 or meridian.claims_for(tenant::${type})
      order by tenant::${type} is distinct from $2 limit 1$sql$, i.holders_sql)
    into holder, is_held using image, writer, (${IS_TENTATIVE}) is true;
  perform meridian.assign_claim(i, value, writer, is_held is true, holder);
end $$;

create or replace function meridian.claim_row() returns trigger language plpgsql security definer ${SAME_TEXT}
  set row_security = off set enable_seqscan = off as $$
declare
  root regclass := coalesce(pg_partition_root(tg_relid), tg_relid);
  i meridian.claimed_index;
  query text;
  old_value text collate "C";
  new_value text collate "C";
  old_tenant ${type};
  new_tenant ${type};
begin
  -- A migration runs in every database, and each may have other rows. The agents repair the claims afterwards.
  if ${IS_MIGRATING} then return null; end if;
  for i in select c.* from meridian.claimed_index c, meridian.installation where relation = root and complete order by name loop
    select format('select %s, %I from (select ($1).*) %I', i.value_sql, attname, relname) into query
      from meridian.listed_table join pg_attribute on attrelid = root and attname = tenant_column join pg_class c on c.oid = root
      where relation = root and pg_get_indexdef(${indexNamed('i.name')}) = i.definition;
    if not found or current_setting('meridian.rows', true) = 'unfenced' then
      perform meridian.note_unclaimed(root);
      continue;
    end if;
    if tg_op <> 'INSERT' then execute query into old_value, old_tenant using old; end if;
    if tg_op <> 'DELETE' then execute query into new_value, new_tenant using new; end if;
    continue when (old_value, old_tenant) is not distinct from (new_value, new_tenant);
    if old_value is not null then perform meridian.settle_claim(i, old_value, old_tenant, old); end if;
    if new_value is not null then perform meridian.settle_claim(i, new_value, new_tenant, new); end if;
  end loop;
  return null;
end $$;
`
