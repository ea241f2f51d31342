import { raiseSql } from '../refusals.ts'
import { WITHDRAWN } from '../setting-values.ts'
import { refuseSql } from '../uncatchable.ts'
import { FIXED_SETTINGS, RELATION_OF_CHANGE, TENTATIVE } from './protocol.ts'

// Records the changes that a mixed transaction makes to global rows, and applies them. Global rows, such as users, belong to no tenant.
// Only one database, the home, may commit them, and every other database has a replica. A mixed transaction runs in such another
// database, its origin, and writes both a tenant and global rows. Its writes to the replica are tentative: they serve its own reads
// and foreign keys, but never commit there. The functions run in this order:
//
// 1. For each written global row, the trigger `record_tentative` stores the old and the new version in `meridian.tentative_image`.
// 2. At COMMIT, `commit_mixed` (`commit-sql.ts`) calls `net_changes`, which reduces these versions to one change for each row.
// 3. `apply_changes` runs these changes backwards at the origin, which undoes the tentative writes.
// 4. `apply_changes` runs them forwards at the home, in a two-phase commit. It fails with SQLSTATE 40001 if an old row differs there.
//
// An image is a version of a row as a JSON object, with each value as text. A change has `schema`, `table`, and the images `old` and
// `new`, of which an insert or a delete has only one. Example: a transaction renames user 7 from A to B, and then to C.
//
//     recorded:  -1 {id: 7, name: A}   +1 {id: 7, name: B}   -1 {id: 7, name: B}   +1 {id: 7, name: C}
//     change:    old {id: 7, name: A}, new {id: 7, name: C}

/**
 * The script is idempotent. Images must have the same text in every session, so the functions need `FIXED_SETTINGS` (time zone,
 * date style and the like), which their callers set. `root` is a table, or the partitioned table of a partition.
 *
 * - `record_tentative` ignores rows that have a tenant. Its insert into `meridian.commit_turn` queues the deferred trigger that calls
 *   `commit_mixed`. After that call, only a cursor WITH HOLD can still write, which is refused. `note_duplicate_handling` records
 *   whether the write might have survived a duplicate, as with ON CONFLICT, which decides the error if the home finds one.
 * - `net_changes` adds up the signs of equal images, so that intermediate versions cancel out (`summed`). It then pairs the removed and
 *   the added image of each key (`paired`). In a table without a key, each remaining image is a delete or an insert of its own. If all
 *   images of a key cancel out and the row exists, the result is an update that changes nothing.
 * - `removed_keys` runs at the home, which then looks for rows that still refer to these keys (`meridian.referrers`).
 * - `apply_changes` calls the row before a change `was`, and the row after it `becomes`. It finds and locks a row by its key and its
 *   whole image, and writes only the columns that differ. Changes of claims, the global rows that reserve unique values, go to
 *   functions of their own (`../claims/`). Only they can have `writers`, the tenants that have written the value.
 *
 * The commit sets `TENTATIVE` to `WITHDRAWN` when it undoes the writes. `meridian.listed_table` has the tenant column of each
 * replicated table, which is '' if all its rows are global, so that no image has such a field. The fence is the set of triggers
 * that check the ownership of written rows. In `key_condition`, strategy 3 of a B-tree operator family is its equality.
 */
export const ROW_CHANGES_SQL = `
-- The images that running transactions have removed (-1) or added (1). No row is ever committed.
create unlogged table if not exists meridian.tentative_image (relation regclass not null, image jsonb not null, sign integer not null)
  with (vacuum_truncate = false);

-- An expression for the image of the row with this alias.
create or replace function meridian.image_sql(root regclass, alias text) returns text language plpgsql stable as $$
begin
  return (select format('jsonb_object(%L::text[], array[%s])', array_agg(attname),
      string_agg(format('case when num_nulls(%1$s.%2$I) = 0 then concat(%1$s.%2$I) collate "C" end', alias, attname), ', '))
    from pg_attribute where attrelid = root and attnum > 0 and not attisdropped and attgenerated <> 'v');
end $$;

-- A condition that finds the row r by the key in its image, with the operators of the key's index. NULL for a table without a key.
create or replace function meridian.key_condition(root regclass, image jsonb) returns text language plpgsql stable as $$
begin
  return (select string_agg(format('r.%I operator(%s.%s) %L::%s', attname, oprnamespace::regnamespace, oprname, image ->> attname,
      format_type(atttypid, atttypmod)), ' and ' order by n)
    from (select indkey, indclass from pg_index where indrelid = root and (indisprimary or indisreplident) and not indisexclusion
          order by indisprimary desc limit 1) i
      cross join unnest(indkey::int2[], indclass::oid[]) with ordinality k (number, class, n)
      join pg_attribute on attrelid = root and attnum = number join pg_opclass c on c.oid = class
      join pg_amop on (amopfamily, amoplefttype, amoprighttype, amopstrategy) = (opcfamily, opcintype, opcintype, 3)
      join pg_operator o on o.oid = amopopr);
end $$;

create or replace function meridian.record_tentative() returns trigger language plpgsql security definer ${FIXED_SETTINGS} as $$
declare
  root regclass := coalesce(pg_partition_root(tg_relid), tg_relid);
  tenant_column name := (select t.tenant_column from meridian.listed_table t where relation = root);
  old_image jsonb;
  new_image jsonb;
  writer xid;
begin
  -- Anybody can put this trigger on a table of their own.
  if tenant_column is null or tg_when <> 'AFTER' then return null; end if;
  if tg_op <> 'INSERT' then execute 'select ' || meridian.image_sql(root, '($1)') into old_image using old; end if;
  if tg_op <> 'DELETE' then execute 'select ' || meridian.image_sql(root, '($1)') into new_image using new; end if;
  -- The fence lets no row pass between a tenant and the global rows here, so one image with a tenant means a tenant's row.
  if coalesce(old_image ->> tenant_column, new_image ->> tenant_column) is not null then return null; end if;
  if current_setting('${TENTATIVE}') = ${WITHDRAWN} then
    ${raiseSql('held-cursor-writes', { rows: `'global rows in a transaction that writes a tenant'` })};
  end if;
  if old_image is not null then insert into meridian.tentative_image values (root, old_image, -1); end if;
  if new_image is not null then
    insert into meridian.tentative_image values (root, new_image, 1) returning xmin into writer;
    perform meridian.note_duplicate_handling(writer);
  end if;
  if not exists (select from meridian.commit_turn) then insert into meridian.commit_turn values (null); end if;
  return null;
end $$;

-- Removes the images of this transaction, and returns its net changes: deletes, then updates, then inserts. AFTER triggers of nested
-- statements fire out of order, so images are summed up rather than replayed. An update that has changed nothing stays, so that the
-- home checks its row.
create or replace function meridian.net_changes() returns jsonb language plpgsql as $$
declare
  r record;
  changes jsonb[] := '{}';
begin
  if not exists (select from meridian.tentative_image) then return '[]'; end if;
  for r in
    with summed as (
      select relation, image, sum(sign) as net, max(cmin::text::bigint) as command, meridian.key_condition(relation, image) as key
      from meridian.tentative_image group by 1, 2
    ), paired as (
      select relation, key, jsonb_agg(image) filter (where net < 0) -> 0 as old_image, jsonb_agg(image) filter (where net > 0) -> 0 as new_image,
        max(command) as command from summed where key is not null group by 1, 2
      union all select relation, key, case when net < 0 then image end, case when net > 0 then image end, command
        from summed, generate_series(1, abs(net)) where key is null
    )
    select paired.*, nspname, relname from paired join pg_class c on c.oid = relation join pg_namespace n on n.oid = relnamespace
    order by new_image is not null, old_image is null, command
  loop
    if coalesce(r.old_image, r.new_image) is null then
      execute format('select %s from %s r where %s', meridian.image_sql(r.relation, 'r'), r.relation, r.key) into r.old_image;
      continue when r.old_image is null or r.old_image ->> (select tenant_column from meridian.listed_table where relation = r.relation) is not null;
      r.new_image := r.old_image;
    end if;
    changes := changes || jsonb_build_object('schema', r.nspname, 'table', r.relname, 'old', r.old_image, 'new', r.new_image);
  end loop;
  delete from meridian.tentative_image;
  return to_jsonb(changes);
end $$;

-- The old rows of these changes that have given up a referenced key, in the form that meridian.referrers takes.
create or replace function meridian.removed_keys(changes jsonb) returns jsonb language plpgsql stable as $$
begin
  return (select jsonb_agg(jsonb_build_object('relation', ${RELATION_OF_CHANGE}::text, 'key', change -> 'old'))
    from jsonb_array_elements(changes) change where change -> 'old' <> 'null' and exists (
      select from pg_constraint join pg_attribute on attrelid = confrelid and attnum = any(confkey)
      where confrelid = ${RELATION_OF_CHANGE} and change -> 'new' -> attname is distinct from change -> 'old' -> attname));
end $$;

-- Fails a mixed transaction in a way that asks the application to repeat it.
create or replace function meridian.raise_conflict(what text) returns void language plpgsql as $$
begin
  ${refuseSql('40001', `format('meridian: another transaction has changed %s in the meantime', what)`)}, hint = 'Run the transaction again.';
end $$;

-- Applies changes without firing ordinary triggers, whose effects are among the changes. Each old row must be there unchanged.
create or replace function meridian.apply_changes(changes jsonb, is_backwards boolean) returns void language plpgsql as $$
declare
  former_role text := current_setting('session_replication_role');
  has_rows boolean := jsonb_path_exists(changes, '$[*] ? (@.schema != "meridian" || @.table != "claim")');
  c record;
  target record;
  list record;
begin
  -- A change of this setting discards all plans of the session. Claims have no ordinary triggers, and so do not need it.
  if has_rows then set local session_replication_role = replica; end if;
  for c in select ${RELATION_OF_CHANGE} as root, change -> 'writers' as writers,
        nullif(change -> case when is_backwards then 'new' else 'old' end, 'null') as was,
        nullif(change -> case when is_backwards then 'old' else 'new' end, 'null') as becomes
      from jsonb_array_elements(changes) with ordinality e (change, n) order by case when is_backwards then -n else n end loop
    if c.root = 'meridian.claim'::regclass then
      if c.writers is not null then perform meridian.merge_claim(c.was, c.becomes, c.writers);
      elsif c.was is null then perform meridian.insert_claim(c.becomes);
      else perform meridian.replace_claim(c.was, c.becomes); end if;
      continue;
    end if;
    select string_agg(quote_ident(key), ', ') as columns, string_agg(quote_nullable(value), ', ') as constants into list
      from jsonb_each_text(c.becomes) where c.becomes -> key is distinct from c.was -> key
        and not exists (select from pg_attribute where attrelid = c.root and attname = key::name and attgenerated <> '');
    if c.was is null then
      execute format('insert into %s (%s) overriding system value values (%s)', c.root, list.columns, list.constants);
      continue;
    end if;
    execute format('select tableoid as part, ctid as place from %s r where %s and %s = $1 limit 1 for no key update',
      c.root, coalesce(meridian.key_condition(c.root, c.was), 'true'), meridian.image_sql(c.root, 'r')) into target using c.was;
    if target.place is null then perform meridian.raise_conflict(format('a global row of %s', c.root)); end if;
    continue when c.becomes is not null and list.columns is null;
    execute case when c.becomes is null then format('delete from %s', c.root)
      else format('update %s set (%s) = row(%s)', c.root, list.columns, list.constants) end
      || ' where tableoid = $1 and ctid = $2' using target.part, target.place;
  end loop;
  if has_rows then execute format('set local session_replication_role = %L', former_role); end if;
end $$;
`
