import { quoteTable, quoteText } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { refuseSql } from '../uncatchable.ts'
import { childCompileSql, COMPILED_MARK, FOLLOW_OPTIONS } from './child-compile-sql.ts'
import { hasSeveralParentsSql, recordedColumn } from './kind-sql.ts'

// Meridian routes and replicates rows by a tenant column. A child table, such as `order_items`, belongs to a tenant only
// through a foreign key column (`via`) to its parent, such as `orders`. `install` adds the tenant column to it, and these
// triggers keep that column equal to the parent's. Otherwise an order could move to another region without its items.
//
// A child may have several possible parents, as an address belongs to a cart or to a bill. The row then has the tenant of those
// of its parents that have one, and they must agree.

/** The comment of a column that `install` has added. It marks the column as ours, also in a dump. */
export const OUR_COLUMN = 'Meridian fills this column with the tenant of the parent row.'
/** The name of a temporary CHECK constraint, with which `install` proves the tenant column NOT NULL. */
export const HAS_TENANT = 'meridian_has_tenant'

/** Triggers fire in name order. `zz_` comes last, because the application's triggers may still set the foreign key. */
export const CHILD_TRIGGERS = ['zz_meridian_via', 'meridian_via'] as const

export const childTriggerSql = (table: QualifiedName): Record<(typeof CHILD_TRIGGERS)[number], string> => ({
  zz_meridian_via: `create trigger zz_meridian_via before insert or update on ${quoteTable(table)}
    for each row execute function meridian.follow_parent()`,
  meridian_via: `create constraint trigger meridian_via after insert or update on ${quoteTable(table)} initially deferred
    for each row when (current_setting('meridian.parent_due', true) = 'on') execute function meridian.follow_parent()`,
})

const CHILDREN = `meridian.child_table c, lateral ${recordedColumn('tenant')} t, lateral ${recordedColumn('via')} v`

const operatorOf = (oid: string): string =>
  `(select format('operator(%s.%s)', oprnamespace::regnamespace, oprname) from pg_operator where oid = ${oid})`

/** Whether `install` has added the column with this number to the table. Then the application does not know it. */
const isOurs = (relation: string, number: string): string =>
  `col_description(${relation}, ${number}) is not distinct from ${quoteText(OUR_COLUMN)}`

const IS_OURS = isOurs('child.relation', 'child.place')

/**
 * Whether the children of a global parent are global too, which proxies rely on. A second parent, or the application in a column
 * of its own, can give them a tenant.
 */
const followsGlobal = (relation: string, number: string): string =>
  `(${isOurs(relation, number)} and not ${hasSeveralParentsSql(relation)})`

/** Whether every database that reads from this one may hold every tenant. */
const ALL_READ_ALL = `not exists (select from meridian.filter group by reader
  having not bool_or(json_array_length(keys) = 1 and keys::text !~ '"(start|end)": *"[^"]'))`

/**
 * The functions that give child rows the tenant of their parents. The script is idempotent.
 *
 * `follow_parent` finds the foreign key in the catalog for each row that its generated fast path does not settle. So no
 * object of Meridian depends on the key or the parent, and migrations can rename or drop them.
 *
 * It looks up all parents of the row. `wanted` is their tenant, and `rival` names a foreign key whose parent has another one.
 * `is_loose` means that the row refers to no parent, and `missing` is a key whose parent does not exist yet. An UPDATE may leave
 * the parents in disagreement until the commit, because the application changes them one after the other.
 *
 * A parent that only another region has counts as found. The row then gets that tenant, and the fence sends the write to its
 * owner or refuses it. Otherwise the foreign key would report that the parent does not exist.
 *
 * The function is SECURITY DEFINER, like the check of a foreign key, because the writer may be unable to see the parent. It
 * therefore acts only for the tables in `meridian.child_table`.
 */
export const CHILD_SQL = `
delete from meridian.child_table where not exists (select from pg_class where oid = relation);

-- The foreign key of a child, with SQL about the parent p. "matches" compares p with the child row that is named, and "is_given" with a parent $1.
create or replace function meridian.parent_link(child record, via smallint, child_row text)
  returns table (name name, parent regclass, tenant name, own_key text, matches text, is_given text) language plpgsql stable as $$
begin
  return query select conname, confrelid::regclass, p.attname, key.*
    from pg_constraint k
      cross join lateral coalesce(pg_partition_root(confrelid), confrelid) root
      join pg_attribute p on p.attrelid = confrelid and p.attname = coalesce(
        (select tenant_column from meridian.listed_table where relation = root), case root when child.parent then child.parent_column end)
      cross join lateral (
        select string_agg(format('%s.%I', child_row, mine), ', '), string_agg(format('p.%I %s %s.%I', theirs, equals, child_row, mine), ' and '),
               string_agg(format('p.%1$I %2$s ($1).%1$I', theirs, same), ' and ') filter (where root = child.parent)
        from generate_subscripts(conkey, 1) n,
          lateral (select (select attname from pg_attribute where attrelid = conrelid and attnum = conkey[n]) as mine,
                          (select attname from pg_attribute where attrelid = confrelid and attnum = confkey[n]) as theirs,
                          ${operatorOf('conpfeqop[n]')} as equals, ${operatorOf('conppeqop[n]')} as same) pair) key
    where conrelid = child.relation and contype = 'f' and conparentid = 0 and via = any(conkey)
    order by root = child.parent desc, cardinality(conkey), conname limit 1;
end $$;

-- Gives the children of one parent its present tenant, as ON UPDATE CASCADE would. Returns whether any row changed. "image"
-- is the parent row or a child row, as "whose" says.
create or replace function meridian.follow(target regclass, image anyelement, whose text) returns boolean language plpgsql
  set search_path = pg_catalog, pg_temp as $$
declare
  statement text;
  changed bigint;
  has_changed boolean := false;
begin
  for statement in select format('update %1$s c set %2$I = p.%3$I from %4$s p where %5$s and %6$s and c.%2$I::text is distinct from p.%3$I::text collate "C"%7$s',
      target, t.attname, link.tenant, link.parent, link.matches, given,
      case when t.attnotnull or whose = 'child' and not ${followsGlobal('target', 't.attnum')} then format(' and p.%I is not null', link.tenant) end)
    from ${CHILDREN},
      meridian.parent_link(c, v.attnum, 'c') link,
      lateral (select case whose when 'parent' then is_given else matches end from meridian.parent_link(c, v.attnum, '($1)')) one (given)
    where c.relation = target and given is not null
      and (whose = 'child' or c.parent = (select coalesce(pg_partition_root(typrelid), typrelid) from pg_type where oid = pg_typeof(image)))
    order by c.position
  loop
    -- The application's triggers run. The statement has only qualified names.
    perform set_config('search_path', meridian.application_path(), true);
    execute statement using image;
    get diagnostics changed = row_count;
    perform pg_catalog.set_config('search_path', 'pg_catalog, pg_temp', true);
    has_changed := has_changed or changed > 0;
  end loop;
  return has_changed;
end $$;
${childCompileSql(CHILDREN)}

create or replace function meridian.follow_parent() ${FOLLOW_OPTIONS} $$
#variable_conflict use_variable
declare
  root oid := coalesce(pg_partition_root(tg_relid), tg_relid);
  child record;
  link record;
  is_kept boolean;
  own text;
  was text;
  wanted text;
  theirs text;
  is_null boolean;
  is_found boolean;
  is_loose boolean := true;
  has_parent boolean := false;
  key name;
  missing name;
  rival name;
  same_parents text;
begin
  ${COMPILED_MARK}
  select c.relation, t.attname as tenant, t.attnum as place, t.attnotnull as is_required,
      string_agg(quote_ident(coalesce(v.attname, c.via_column)), ' or ' order by c.position) as via,
      bool_or(c.is_composite or v.attname is null) as needs_lookup,
      string_agg(format(' and ($1).%1$I::text is not distinct from ($2).%1$I::text collate "C"', coalesce(v.attname, c.via_column)), '') as is_same into child
  from meridian.child_table c cross join lateral ${recordedColumn('tenant')} t left join lateral ${recordedColumn('via')} v on true
  where c.relation = root group by 1, 2, 3, 4;
  if not found then return new; end if;
  execute format('select ($1).%1$I::text, ($2).%1$I::text, ($1).%1$I = ($2).%1$I %2$s', child.tenant,
      case when tg_op = 'UPDATE' and not child.needs_lookup then child.is_same else 'and false' end)
    into own, was, is_kept using new, case tg_op when 'UPDATE' then old else new end;
  if is_kept then return new; end if;

  wanted := null;
  for link in select l.*, c as stored, v.attnum from meridian.child_table c, lateral ${recordedColumn('via')} v,
      meridian.parent_link(c, v.attnum, '($1)') l where c.relation = root order by c.position loop
    -- The lock is that of the foreign key. It waits for a parent that is changing its tenant.
    execute format('select * from (select num_nulls(%s) > 0) loose left join (select true, p.%I::text from %s p where %s for key share) parent on true',
      link.own_key, link.tenant, link.parent, link.matches) into is_null, is_found, theirs using new;
    if wanted is null then key := link.name; end if;
    continue when is_null;
    is_loose := false;
    if is_found is null and tg_when = 'BEFORE' then
      theirs := meridian.tenant_of_absent_parent(root, link.name, tg_op = 'INSERT', old, new);
      is_found := theirs is not null;
    end if;
    if is_found then has_parent := true; else missing := link.name; end if;
    if theirs <> wanted collate "C" then rival := link.name; end if;
    wanted := coalesce(wanted, theirs);
    if tg_when = 'AFTER' and theirs is not null then
      same_parents := concat(same_parents, format(' and exists (select from %s p where %s and %s)', link.parent, link.matches,
        (select matches from meridian.parent_link(link.stored, link.attnum, 'c'))));
    end if;
  end loop;
  -- The key may be deferred, or the application may change the other parent next. The commit then compares the tenants.
  if tg_when = 'BEFORE' and coalesce(missing, rival) is not null then perform set_config('meridian.parent_due', 'on', true); end if;

  if rival is not null then
    if tg_when = 'AFTER' then
      -- The row may have been changed or deleted since.
      execute format('select exists (select from %s c where true %s)', child.relation, same_parents) into is_found using new;
      if not is_found then return null; end if;
    elsif tg_op = 'UPDATE' then
      return new;
    end if;
    ${refuseSql('23503', `format('meridian: the parents of a row of %I belong to different tenants', tg_table_name)`)}, schema = tg_table_schema, table = tg_table_name, constraint = rival,
      detail = format('They are those of %I and %I.', key, rival),
      hint = 'Refer to parents of one tenant, or change the tenants of all of them in one transaction.';
  end if;

  if own is distinct from wanted
    and (wanted is not null or has_parent and not child.is_required and ${followsGlobal('child.relation', 'child.place')}) then
    if tg_when = 'AFTER' then
      -- Both may have changed since. A new row has been written under another tenant, and the streams of that one carry it.
      if not meridian.follow(child.relation, new, 'child') or ${IS_OURS} and (tg_op = 'UPDATE' or ${ALL_READ_ALL}) then return null; end if;
    elsif own is null or tg_op = 'UPDATE' and (own = was or ${IS_OURS}) then
      return jsonb_populate_record(new, jsonb_build_object(child.tenant, wanted));
    elsif tg_op = 'UPDATE' then
      -- The application may give the parent this tenant next.
      perform set_config('meridian.parent_due', 'on', true);
      return new;
    end if;
    ${refuseSql('23503', `format('meridian: a row of %I and its parent belong to different tenants', tg_table_name)`)}, schema = tg_table_schema, table = tg_table_name, constraint = key,
      hint = case when tg_op = 'UPDATE' then 'Change the tenant of the parent: its children follow.'
        when tg_when = 'AFTER' then 'Insert the parent first, or name its tenant with meridian.key.'
        else format('List the columns of the INSERT, and leave out %I.', child.tenant) end;
  end if;
  if tg_when = 'AFTER' or tg_op = 'UPDATE' or own is not null or has_parent and missing is null then return new; end if;

  wanted := coalesce(nullif(current_setting('meridian.key', true), ''),
    (select nullif(current_setting(name, true), '') from meridian.tenant_setting));
  -- Until then, the home has the row.
  if wanted is null and child.is_required and not is_loose and ${IS_OURS} then
    select low into wanted from meridian.shard where start_key = '';
  end if;
  if wanted is null and child.is_required then
    raise exception using errcode = case when is_loose then '23502' else '23503' end,
      schema = tg_table_schema, table = tg_table_name, constraint = coalesce(missing, key, ''),
      message = format('meridian: a row of %I has no parent by %s, so its tenant is unknown', tg_table_name, child.via),
      hint = 'Insert the parent first, or name its tenant with meridian.key.';
  end if;
  if wanted is null then return new; end if;
  return jsonb_populate_record(new, jsonb_build_object(child.tenant, wanted));
end $$;
`
