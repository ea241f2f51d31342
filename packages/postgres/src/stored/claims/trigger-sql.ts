import type { KeyType } from '../../db/keys.ts'
import { IS_MIGRATING } from '../fence/migrating.ts'
import { IS_TENTATIVE } from '../mixed/protocol.ts'
import { RUNS_IN_EVERY_DATABASE } from '../setting-values.ts'
import { CLAIM_COMPILE_SQL, COMPILED_MARK, ROW_OPTIONS, VALUES_OPTIONS } from './compile-sql.ts'
import { indexNamed } from './index-sql.ts'

// The row trigger that finds the unique values which a write has taken or freed, and updates their claims. A claim is a row of
// `meridian.claim` that reserves a unique value, such as a slug, for one tenant in all regions. The
// trigger `claim_row` calls `claim_values` for the row, which calls `follow_value` for each changed value. `writer` is the
// tenant of the row. Where the trigger cannot claim, `note_unclaimed` asks the agent (the process that manages the database)
// for a repair. `compile-sql.ts` makes faster copies of the first two functions for each table.
//
// AFTER triggers can report the changes of one value out of order. Example: an UPDATE frees the slug `summit`, and a trigger of
// the application gives it to another row. The inner statement ends first, so the claim would be taken and then deleted. Reading
// the index shows who has the value now. But under SERIALIZABLE that read locks an index page, and fails unrelated writers. So
// the trigger reads the index only if the statement has both taken and freed the value, or if the index allows duplicates for a time.

/**
 * A setting with the start time of the client's statement, and an entry for each value that the statement has taken (`t`) or
 * freed (`f`). An entry has the first digits of the value's keyed hash, or `*` for any value.
 */
const CHANGED = 'meridian.changed_values'
/** The setting is searched and copied for each value, so beyond this length its entries are replaced by `*`. */
const CHANGED_LENGTH_MAX = 4_000

/**
 * The trigger's functions, which call each other in the order of this list. The script is idempotent.
 *
 * - `claim_row` is the trigger function. It does nothing in a migration.
 * - `claim_values` computes the old and the new value of the row for each index in `meridian.claimed_index`.
 * - `follow_value` notes a changed value in the setting {@link CHANGED}. Usually it then passes the value straight to `assign_claim`
 *   (`claim-sql.ts`), which writes or deletes the claim.
 * - `settle_claim` is the slow path for the two cases in the header. It first reads the index to find the tenant that has the value.
 *
 * The query of `settle_claim` prefers a row of `writer`. Otherwise it accepts a tenant whose latest rows this database has
 * (`claims_for`), or a row without a tenant if the transaction has written such rows for a two-phase commit (`IS_TENTATIVE`).
 * Other rows are replicas, whose owners maintain their claims.
 *
 * In `claim_values`, `root` is the table, or the partitioned table of a partition. `i.value_sql` computes a row's value, and is
 * NULL if the row cannot conflict. The function asks for a repair instead of claiming if the statement runs in every database, or
 * if the index no longer has its recorded definition. `COMPILED_MARK` is an SQL comment, which the faster copies replace with
 * static SQL.
 */
export const claimTriggerSql = (type: KeyType): string => `
-- Gives the claim of one value to the tenant that has the value now, or deletes it. "image" is a row of "writer" with that value.
create or replace function meridian.settle_claim(i meridian.claimed_index, value text, writer ${type}, image anyelement) returns void language plpgsql as $$
declare
  holder ${type};
  is_held boolean;
begin
  execute format($sql$select tenant, true from (%s offset 0) h
      where tenant::${type} is not distinct from $2 or tenant is null and $3 or meridian.claims_for(tenant::${type})
      order by tenant::${type} is distinct from $2 limit 1$sql$, i.holders_sql)
    into holder, is_held using image, writer, (${IS_TENTATIVE}) is true;
  perform meridian.assign_claim(i, meridian.claim_hash(meridian.claim_key(), i.name, value), writer, is_held is true, holder);
end $$;

-- Changes the claim of a value that the row "image" has taken or freed. With "may_be_held", another row may still have a freed value.
create or replace function meridian.follow_value(i meridian.claimed_index, value text, writer ${type}, image anyelement,
  is_taken boolean, may_be_held boolean) returns void language plpgsql as $$
declare
  hashed uuid := meridian.claim_hash(meridian.claim_key(), i.name, value);
  entry text collate "C" := concat(is_taken, left(hashed::text, 8), ';');
  begun text collate "C" := encode(timestamptz_send(statement_timestamp()), 'hex') || ';';
  changed text collate "C" := current_setting('${CHANGED}', true);
begin
  if starts_with(changed, begun) then
    may_be_held := may_be_held or strpos(changed, concat(';', not is_taken, substr(entry, 2))) > 0 or strpos(changed, concat(not is_taken, '*')) > 0;
    if octet_length(changed) > ${CHANGED_LENGTH_MAX} then
      changed := concat(begun, case when strpos(changed, ';t') > 0 then 't*;' end, case when strpos(changed, ';f') > 0 then 'f*;' end);
    end if;
    changed := set_config('${CHANGED}', changed || case strpos(changed, concat(is_taken, '*')) when 0 then entry else '' end, true);
  else
    changed := set_config('${CHANGED}', begun || entry, true);
  end if;
  if may_be_held then
    perform meridian.settle_claim(i, value, writer, image);
  else
    perform meridian.assign_claim(i, hashed, writer, is_taken, case when is_taken then writer end);
  end if;
end $$;

-- Follows the values of one changed row in each claimed index of its table.
create or replace function meridian.claim_values${VALUES_OPTIONS} $$
#variable_conflict use_column
declare
  i meridian.claimed_index;
  query text;
  -- A deferrable or invalid index can hold a value twice.
  allows_duplicates boolean;
  old_value text collate "C";
  new_value text collate "C";
  old_tenant ${type};
  new_tenant ${type};
begin
  for i in select * from meridian.claimed_index where relation = root and (select complete from meridian.installation) order by name loop
    if ${RUNS_IN_EVERY_DATABASE} then
      perform meridian.note_unclaimed(root);
      continue;
    ${COMPILED_MARK}
    else
      select format('select %s, %I from (select ($1).*) %I', i.value_sql, attname, relname), not (indimmediate and indisvalid)
        into query, allows_duplicates
        from meridian.listed_table join pg_attribute on attrelid = root and attname = tenant_column join pg_class c on c.oid = root
          left join pg_index on indexrelid = ${indexNamed('i.name')}
        where relation = root and pg_get_indexdef(${indexNamed('i.name')}) = i.definition;
      if not found then
        perform meridian.note_unclaimed(root);
        continue;
      end if;
      if operation <> 'INSERT' then execute query into old_value, old_tenant using old; end if;
      if operation <> 'DELETE' then execute query into new_value, new_tenant using new; end if;
    end if;
    continue when (old_value, old_tenant) is not distinct from (new_value, new_tenant);
    if old_value is not null then perform meridian.follow_value(i, old_value, old_tenant, old, false, allows_duplicates is not false); end if;
    if new_value is not null then perform meridian.follow_value(i, new_value, new_tenant, new, true, false); end if;
  end loop;
end $$;

create or replace function meridian.claim_row${ROW_OPTIONS} $$
begin
  ${COMPILED_MARK}
  -- A migration runs in every database, and each may have other rows. The agents repair the claims afterwards.
  if ${IS_MIGRATING} then return null; end if;
  perform meridian.claim_values(coalesce(pg_partition_root(tg_relid), tg_relid)::regclass, tg_op, old, new);
  return null;
end $$;
${CLAIM_COMPILE_SQL}
`
