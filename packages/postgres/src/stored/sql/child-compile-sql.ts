import { quoteTable, quoteText } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { BASE_LOCKS } from '../fence/locks.ts'
import { recordedColumn } from './kind-sql.ts'

// Speeds up writes to child tables, whose tenant column is filled from the parent row that a foreign key column (`via`)
// refers to. The generic trigger function, `meridian.follow_parent`, finds that key in the catalog and plans a query for
// each row. In this file, a copy is a clone of that function with a static lookup for one table, and the guard is the
// condition that the lookup still fits the schema.
//
// To compile a child is to write its copy, such as `follow_parent_3`. The installation and changes of the schema do that through the
// statements at the end of this file. `child_branch` generates the static SQL, and `compile_children` stores it in the copies.

/** Both keys of the advisory lock that serializes writing copies of `meridian.follow_parent`. */
const COMPILE_LOCK = `${BASE_LOCKS - 6}, 1`

/** The part of CREATE FUNCTION between the name and the body, for `meridian.follow_parent` and its copies. */
export const FOLLOW_OPTIONS = `returns trigger language plpgsql
  security definer set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan set enable_seqscan = off set jit = off as`

/** The line in the body of `meridian.follow_parent` that a copy replaces with its static SQL. */
export const COMPILED_MARK = '-- A copy has its compiled part here.'

/**
 * SQL for the name of a row of `pg_proc`. For a numbered copy, it is that of the original function, such as `follow_parent`. The
 * triggers that reserve unique values (`claim_row`, `claim_values`) have such copies too.
 */
export const ORIGINAL_NAME = `regexp_replace(proname, '(?<=^follow_parent|^claim_row|^claim_values)_[0-9]+$', '')`

/** SQL: the table's trigger that fills the tenant column, `zz_meridian_via`, runs a copy. */
export const hasCopySql = (table: string): string =>
  `exists (select from pg_trigger join pg_proc f on f.oid = tgfoid where tgrelid = ${table} and tgname = 'zz_meridian_via' and ${IS_COPY})`

const IS_COPY = `pronamespace = to_regnamespace('meridian') and proname ~ '^follow_parent_[0-9]+$'`
const ORIGINAL = `pg_proc where oid = to_regproc('meridian.follow_parent')::oid`
const SAME_NAMES = 'set search_path = pg_catalog, pg_temp set quote_all_identifiers = off'

/**
 * An always true condition that makes an expression depend on the child table. PostgreSQL then parses the expression again when
 * that table changes, so the expression still works after a column has got another type.
 */
const WATCHES_CHILD = `'%1$s'::regclass is not null`

/**
 * The static SQL of a copy. It returns the row if its tenant is right or can be filled in, and otherwise falls through to the generic
 * code. `root` is the written table, `own` is the tenant that the row has, and `wanted` is that of its parent. An UPDATE that
 * changes neither the tenant nor the `via` column needs no lookup, unless the foreign key has further columns that may have
 * changed. A child with several parents gets this SQL once for each, and it serves the rows that refer to that parent alone.
 *
 * The arguments of `format` are: 1 the OID of the child, 2 that of the parent, 3 the guard, 4 the tenant column, 5 the `via` column,
 * 6 the lookup, 7 whether the key has one column, and 8 the condition that the row's other `via` columns are NULL before and
 * after an UPDATE. `pg_relation_is_updatable` locks the parent for a moment, which makes the
 * session notice a change of the parent table that was committed during its transaction.
 */
const BRANCH = `if root = '%1$s' then
    if tg_op = 'UPDATE' and %7$L and %3$s then
      if ${WATCHES_CHILD} and new.%4$s = old.%4$s and new.%5$s::text = old.%5$s::text collate "C"%8$s then return new; end if;
    end if;
    if pg_relation_is_updatable('%2$s', false) > 0 then
      if %3$s then
        %6$s
        if own is null and wanted is not null then
          new.%4$s := case when ${WATCHES_CHILD} then wanted end;
          return new;
        end if;
        if own = wanted then return new; end if;
      end if;
    end if;
  end if;`

/** PL/pgSQL reserves words that `quote_ident` leaves bare. */
const quoted = (name: string): string => `concat('"', replace(${name}, '"', '""'), '"')`

/**
 * Gives each child a copy of `meridian.follow_parent` that begins with static SQL, which spares the usual row the catalog
 * and a plan. One function for all children would fill the memory: a session keeps it once for each trigger.
 *
 * The static SQL is only a cache. It refuses no row, and is used only while the foreign key exists and nothing in it has been renamed.
 *
 * The guard calls `names_of`, which is declared immutable, so it runs once for each plan. PostgreSQL plans again when a
 * table changes that a constant of the type `regclass` names. The result outlasts the transaction, so it must not come
 * from a snapshot: `pg_identify_object` reads the present catalog.
 *
 * In `child_branch`, `parent_link` describes the child's foreign key: its `name`, the `parent` table, the parent's `tenant`
 * column, and the condition `matches`, which finds the parent row `p`. `is_split` means that the parent is partitioned, and the
 * lookup then runs by EXECUTE. `objects` lists what the static SQL names: the foreign key, its operators, and the columns of both
 * tables. `others` has the `via` columns of the child's other parents.
 *
 * @param children for `from`: each row `c` of `meridian.child_table`, with its tenant column `t` and its `via` column `v`
 */
export const childCompileSql = (children: string): string => `
-- A digest of the names of objects, each given as in pg_depend.
create or replace function meridian.names_of(child regclass, parent regclass, objects oid[]) returns bigint language sql immutable ${SAME_NAMES} as $$
  select hashtextextended(array_agg(identity order by n)::text, 0)
  from generate_subscripts(objects, 1) n, pg_identify_object(objects[n][1], objects[n][2], objects[n][3]::integer)
$$;

create or replace function meridian.child_branch(target regclass) returns text language plpgsql stable ${SAME_NAMES}
  set plan_cache_mode = force_generic_plan set jit = off as $$
begin
  return (select string_agg(format(${quoteText(BRANCH)}, conrelid, confrelid, guard, ${quoted('t.attname')}, ${quoted('v.attname')},
        case when others.numbers is null then statement
          else format('if %s and new.%s is not null and num_nonnulls(%s) = 0 then %s end if;', watches, ${quoted('v.attname')}, others.in_new, statement) end,
        not c.is_composite, ' and num_nonnulls(' || others.in_new || ', ' || others.in_old || ') = 0'), ' ' order by c.position)
    from ${children},
      lateral (select array_agg(w.attnum) as numbers, string_agg('new.' || ${quoted('w.attname')}, ', ' order by o.position) as in_new,
          string_agg('old.' || ${quoted('w.attname')}, ', ' order by o.position) as in_old
        from meridian.child_table o, lateral ${recordedColumn('via', 'o')} w where o.relation = c.relation and o.position <> c.position) others,
      format(${quoteText(WATCHES_CHILD)}, c.relation::oid) watches,
      -- A plan that is kept would lock every partition of the parent.
      lateral (select relkind = 'p' as is_split, case relkind when 'p' then '($1)' else '(new)' end as child_row
        from meridian.parent_link(c, v.attnum, '') l, lateral (select relkind from pg_class where oid = l.parent limit 1) r) kind,
      meridian.parent_link(c, v.attnum, child_row) link,
      lateral (select * from pg_constraint where conrelid = c.relation and conname = link.name) k,
      lateral (select array(
        select array['pg_constraint'::regclass::oid, k.oid, 0]
        union select array['pg_operator'::regclass::oid, unnest(conpfeqop), 0]
        union select array['pg_class'::regclass::oid, conrelid, unnest(conkey || t.attnum || others.numbers)::oid]
        union select array['pg_class'::regclass::oid, confrelid, attnum::oid] from pg_attribute
          where attrelid = confrelid and (attnum = any(confkey) or attname = link.tenant) order by 1) as objects) named,
      format('meridian.names_of(%L, %L, %L) = %L', conrelid, confrelid, objects, meridian.names_of(conrelid, confrelid, objects)) guard,
      -- The guard again, because the statement may wait for a change of the parent.
      format('select %s.%I::text, p.%I::text from %s p where %s and %s for key share', child_row, t.attname, link.tenant, link.parent,
        link.matches, case when is_split then 'true' else guard end) lookup,
      concat(case when is_split then format('execute %L using new', lookup) else lookup end, ' into own, wanted;') statement
    where c.relation = target);
end $$;

-- The copies whose body has to change: that of one table, or all.
create or replace function meridian.outdated_copies(target regclass) returns table (copy name, body text) language plpgsql stable set jit = off as $$
begin
  return query with used as materialized (
      select tgfoid, string_agg(meridian.child_branch(tgrelid), ' ' order by tgrelid) as branches from pg_trigger
      where tgname = 'zz_meridian_via' and tgparentid = 0 and (target is null or tgfoid in (select tgfoid from pg_trigger where tgrelid = target))
      group by 1)
    select proname, wanted from pg_proc f left join used on tgfoid = f.oid,
      replace((select prosrc from ${ORIGINAL}), '${COMPILED_MARK}', coalesce(branches, '')) wanted
    where ${IS_COPY} and (target is null or tgfoid is not null) and prosrc <> wanted;
end $$;

-- Rewrites the outdated copies. It locks no table of the application, and writes only if something has changed.
create or replace function meridian.compile_children(target regclass default null) returns void language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  f record;
begin
  -- Until two readings agree: during a renaming, one may have the old names in its SQL and the new ones in its guard.
  for attempt in 1..10 loop
    exit when not exists (select from meridian.outdated_copies(target));
    perform pg_advisory_xact_lock(${COMPILE_LOCK});
    for f in select * from meridian.outdated_copies(target) loop
      execute format('create or replace function meridian.%I() ${FOLLOW_OPTIONS} %L', f.copy, f.body);
    end loop;
  end loop;
end $$;

-- Compiles one child. If it has no copy, it gets the first that no trigger uses, and only then is the table locked.
create or replace function meridian.compile_child(target regclass) returns void language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  used oid[];
  n integer := 1;
begin
  if not ${hasCopySql('target')} then
    perform pg_advisory_xact_lock(${COMPILE_LOCK});
    used := array(select distinct tgfoid from pg_trigger);
    while to_regproc('meridian.follow_parent_' || n) = any(used) loop n := n + 1; end loop;
    -- The copy is SECURITY DEFINER, so it gets the owner of the original, and not an administrator who runs the
    -- installation.
    execute (select format('create or replace function %1$s ${FOLLOW_OPTIONS} %2$L; alter function %1$s owner to %3$s;
        create or replace trigger zz_meridian_via before insert or update on %4$s for each row execute function %1$s',
      format('meridian.follow_parent_%s()', n), prosrc, proowner::regrole, target) from ${ORIGINAL});
  end if;
  perform meridian.compile_children(target);
end $$;`

/** The functions are missing without child tables, and in the schema of 0.5.0. */
const ifInstalled = (call: string, condition = 'true'): string =>
  `do ${quoteText(`begin if to_regproc('meridian.compile_children') is not null and ${condition} then perform meridian.${call}; end if; end`)}`

/** Compiles one child. Run it after creating the child's triggers, or its row of `meridian.child_table`. */
export const compileChildSql = (table: QualifiedName): string =>
  ifInstalled(`compile_child(${quoteText(quoteTable(table))})`)

/** Recompiles all children. Run it after a change of the schema, or of the list of tables. */
export const COMPILE_CHILDREN = ifInstalled('compile_children()')

/** Like {@link COMPILE_CHILDREN}, but does nothing while another transaction, such as a migration, holds the lock. */
export const TRY_COMPILE_CHILDREN = ifInstalled('compile_children()', `pg_try_advisory_xact_lock(${COMPILE_LOCK})`)
