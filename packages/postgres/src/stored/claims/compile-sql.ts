import { quoteText } from '../../db/quoting.ts'
import { BASE_LOCKS } from '../fence/locks.ts'
import { indexNamed, IS_CLAIM_TRIGGER, runs } from './index-sql.ts'
import { keyOf, SAME_TEXT } from './unique-index-sql.ts'

// Speeds up the trigger that writes claims (`trigger-sql.ts`). A claim is a row of `meridian.claim` that reserves a unique
// value, such as a slug, for one tenant in all regions. The trigger's general code looks at the catalog and plans a query for
// each row. So each table gets generated copies of its two functions, such as `claim_row_3` and `claim_values_3`. The copy of
// `claim_row` returns at once if an UPDATE has left the indexed columns alone, and the copy of `claim_values` computes the
// indexed values with static SQL.
//
// A WHEN clause or a column list on the trigger would make PostgreSQL refuse to drop or retype those columns. PostgreSQL
// records no such dependency for the text of a function, so that text can become outdated. The static SQL therefore has a
// guard, a condition that the index and its columns are still as they were, and otherwise the general code runs. The guard's
// function is declared immutable, so it runs only once for each plan. PostgreSQL plans again when a table changes that a
// constant of the type `regclass` names.

/** The name sorts before the triggers of foreign keys, so a duplicate is reported first, as by the index itself. */
export const CLAIM_TRIGGER = 'Meridian_claim'

/**
 * The parts of CREATE FUNCTION between the name and the body, for the two functions and their copies. `SAME_TEXT` has the SET
 * clauses under which a value has the same text in every session and database.
 */
export const ROW_OPTIONS =
  '() returns trigger language plpgsql security definer set search_path = pg_catalog, pg_temp as'
export const VALUES_OPTIONS = `(root regclass, operation text, old anyelement, new anyelement) returns void language plpgsql
  ${SAME_TEXT} set row_security = off set enable_seqscan = off as`

/** The line in the body of each function that a copy replaces with its static SQL. */
export const COMPILED_MARK = '-- A copy has its compiled part here.'

/** Both keys of the advisory lock that serializes writing the copies. Meridian counts its first keys from `BASE_LOCKS`. */
const COMPILE_LOCK = `${BASE_LOCKS - 6}, 2`

/** A query for the tables with a claimed index whose trigger is missing, or runs no copy. */
export const UNCOMPILED_TABLES = `select nspname as schema, relname as name from pg_class c join pg_namespace n on n.oid = relnamespace
  where c.oid in (select relation from meridian.claimed_index)
    and not exists (select from pg_trigger where tgrelid = c.oid and ${runs('claim_row_')}) order by 1, 2`

/** An always true condition. An expression with it is parsed again when the table changes, so a column may get another type. */
const WATCHES_TABLE = `'%1$s'::regclass is not null`

/**
 * The static SQL of `claim_row`, which returns if an UPDATE has changed no indexed column. It compares bytes, so it needs no operator
 * of the columns' types. The arguments of `format` are: 1 the OID of the table, 2 the guards, 3 the old columns, 4 the new columns,
 * and 5 an expression for the table of the trigger.
 */
const SKIP_UNCHANGED = `if tg_op = 'UPDATE' and %5$s = '%1$s'::regclass %2$s then
    if ${WATCHES_TABLE} and record_image_eq(row(%3$s), row(%4$s)) then return null; end if;
  end if;`

/** A part of {@link INDEX_BRANCH}: it computes the indexed value and the tenant of the row `old` or `new`. */
const readRow = (row: string, columns: string): string =>
  `select %3$s, %4$s into ${row}_value, ${row}_tenant from (select ${columns}) t where ${WATCHES_TABLE};`

/**
 * The static SQL of `claim_values` for one index. After a column has got another type, `value_sql` may fail. So the branch then only
 * leaves a note (`note_unclaimed`), and the agent, the process that manages the database, claims those values later.
 *
 * The arguments of `format` are: 1 the OID of the table, 2 the name of the index, 3 its `value_sql` (an expression for the indexed
 * value as text), 4 the tenant column, 5 the guard, 6 the old columns, 7 the new columns, 8 a condition that their types are
 * unchanged, and 9 whether the index can hold duplicates for a time.
 *
 * The branch stands in the general function's loop over the table's claimed indexes. There, `i` is the row of
 * `meridian.claimed_index`, and `root` is the written table, or the root of its partition tree.
 */
const INDEX_BRANCH = `elsif root = '%1$s'::regclass and i.name = %2$L and i.value_sql = %3$L and %5$s then
      if not (${WATCHES_TABLE} and %8$s) then
        perform meridian.note_unclaimed(root);
        continue;
      end if;
      allows_duplicates := %9$L;
      if operation <> 'INSERT' then ${readRow('old', '%6$s')} end if;
      if operation <> 'DELETE' then ${readRow('new', '%7$s')} end if;
    `

/**
 * SQL for whether the definition of the index `x` names a function, an operator, a type or a collation that can be renamed. No
 * plan notices that, and another role could create an object with the old name. So such a definition is compared for each row.
 */
const NAMES_OTHER_OBJECTS = `exists (select from pg_depend where classid = 'pg_class'::regclass and objid = x.indexrelid
        and refclassid not in ('pg_constraint'::regclass, 'pg_opclass'::regclass) and (refclassid, refobjid) <> (classid, x.indrelid))`

/**
 * A FROM item for the columns of the table `target` whose attribute numbers are in an array. `quoted` always has quotes,
 * because PL/pgSQL reserves more words than SQL.
 */
const columnsOf = (
  numbers: string,
): string => `(select attnum, attname, atttypid, concat('"', replace(attname, '"', '""'), '"') as quoted
        from pg_attribute where attrelid = target and attnum = any(${numbers}) and attnum > 0) a`

/**
 * The functions that generate the copies. The script is idempotent.
 *
 * 1. `claim_branches` fills in the two templates above for one table. Its guards compare `index_shape` with a constant.
 * 2. `outdated_claim_copies` puts that SQL into the source text of the general functions, in place of {@link COMPILED_MARK}.
 * 3. `write_claim_copies` creates those copies whose text has changed.
 *
 * There are two entry points: `create_claim_trigger` for a table that needs the trigger, and `compile_claims` for all tables whenever
 * the list of claimed indexes is refreshed.
 *
 * In `claim_branches`, `numbers` has the attribute numbers on which a claim depends: the tenant column, the key columns, and
 * those in the index's expressions and WHERE clause (`:varattno` in their parse trees). An index `allows_duplicates` for a time
 * if it is deferrable or not yet valid. If any index cannot be compiled (`is_complete` is false), the copy of `claim_row` skips
 * no UPDATE.
 */
export const CLAIM_COMPILE_SQL = `
-- The definition of an index, and the full names of some columns. It reads the present catalog, whatever the snapshot is.
create or replace function meridian.index_shape(target regclass, index_name text, numbers integer[]) returns text language sql immutable ${SAME_TEXT} as $$
  select concat(pg_get_indexdef(${indexNamed('index_name')}), ' ', string_agg(identity, ' ' order by number))
  from unnest(numbers) number, pg_identify_object('pg_class'::regclass, target, number)
$$;

-- The static SQL of one table, for its copies of claim_row and claim_values.
create or replace function meridian.claim_branches(target regclass, out of_row text, out of_values text) language plpgsql stable ${SAME_TEXT} as $$
declare
  tenant integer := (select attnum from meridian.listed_table join pg_attribute on attrelid = relation and attname = tenant_column where relation = target);
  compared integer[] := array[tenant];
  is_complete boolean := true;
  guards text;
  guard text;
  i record;
begin
  if tenant is null then return; end if;
  for i in select c.name, c.definition, c.value_sql, not (indimmediate and indisvalid) as allows_duplicates, ${NAMES_OTHER_OBJECTS} as names_others,
        array(select tenant union select number from unnest(${keyOf('x')}) number where number <> 0
          union select number[1]::integer from regexp_matches(concat(indexprs, indpred), ':varattno (-?[0-9]+)', 'g') number order by 1) as numbers
      from meridian.claimed_index c left join pg_index x on indexrelid = ${indexNamed('c.name')} and indrelid = target
      where c.relation = target order by c.name loop
    -- The index has been dropped, or one of its expressions takes the whole row.
    if i.allows_duplicates is null or i.numbers[1] <= 0 then
      is_complete := false;
      continue;
    end if;
    select format('meridian.index_shape(%L, %L, %L) = %L', target::oid, i.name, i.numbers,
        concat(i.definition, ' ', string_agg(format('%s.%I', target, attname), ' ' order by attnum))) into guard from ${columnsOf('i.numbers')};
    select concat(of_values, format(${quoteText(INDEX_BRANCH)}, target::oid, i.name, i.value_sql, min(quoted) filter (where attnum = tenant),
        guard || case when i.names_others then format(' and pg_get_indexdef(to_regclass(%L)) = %L', ${indexNamed('i.name')}, i.definition) else '' end,
        string_agg(format('old.%1$s as %1$s', quoted), ', ' order by attnum), string_agg(format('new.%1$s as %1$s', quoted), ', ' order by attnum),
        string_agg(format('pg_typeof(new.%s)::text = %L', quoted, atttypid::regtype), ' and ' order by attnum), i.allows_duplicates))
      into of_values from ${columnsOf('i.numbers')};
    guards := concat(guards, ' and ', guard);
    compared := compared || i.numbers;
  end loop;
  if guards is null or not is_complete then return; end if;
  select format(${quoteText(SKIP_UNCHANGED)}, target::oid, guards,
      string_agg('old.' || quoted, ', ' order by attnum), string_agg('new.' || quoted, ', ' order by attnum),
      (select case relkind when 'p' then 'pg_partition_root(tg_relid)' else 'tg_relid' end from pg_class where oid = target))
    into of_row from ${columnsOf('compared')};
end $$;

-- The copies with the number "suffix" that are missing or outdated, and the statements that write them.
create or replace function meridian.outdated_claim_copies(suffix text, target regclass) returns table (copy text, original oid, statement text)
  language sql stable ${SAME_TEXT} as $$
  select name || suffix, o.oid, format('create or replace function meridian.%s%s%s %L', name, suffix, options, body)
  from meridian.claim_branches(target), lateral (values ('claim_values', ${quoteText(VALUES_OPTIONS)}, of_values),
      ('claim_row', ${quoteText(ROW_OPTIONS)}, of_row)) wanted (name, options, branches)
    join pg_proc o on o.proname = name::name and o.pronamespace = 'meridian'::regnamespace,
    replace(replace(o.prosrc, 'meridian.claim_values(', 'meridian.claim_values' || suffix || '('), '${COMPILED_MARK}', concat(branches)) body
  where not exists (select from pg_proc where proname = (name || suffix)::name and pronamespace = o.pronamespace and prosrc = body)
$$;

-- Writes those copies. It locks no table of the application, and writes only if something has changed.
create or replace function meridian.write_claim_copies(suffix text, target regclass) returns void language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  f record;
  is_new boolean;
  role text;
begin
  if not exists (select from meridian.outdated_claim_copies(suffix, target)) then return; end if;
  perform pg_advisory_xact_lock(${COMPILE_LOCK});
  for f in select * from meridian.outdated_claim_copies(suffix, target) loop
    is_new := to_regproc('meridian.' || f.copy) is null;
    execute f.statement;
    continue when not is_new;
    -- A copy gets the owner and the privileges of its original, whoever creates it and whatever the default privileges are.
    execute (select format('alter function meridian.%s owner to %s', f.copy, proowner::regrole) from pg_proc where oid = f.original);
    for role in select distinct case grantee when 0 then 'public' else grantee::regrole::text end
        from pg_proc, aclexplode(coalesce(proacl, acldefault('f', proowner))) where oid = ('meridian.' || f.copy)::regproc and grantee <> proowner loop
      execute format('revoke all on function meridian.%s from %s', f.copy, role);
    end loop;
    if has_function_privilege('public', f.original, 'execute') then execute format('grant execute on function meridian.%s to public', f.copy); end if;
  end loop;
end $$;

-- Brings the copies of all tables up to date. Call it in each transaction that adds to meridian.claimed_index, because a copy
-- of claim_row ignores the updates of other columns than it knows.
create or replace function meridian.compile_claims() returns void language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform meridian.write_claim_copies(suffix, target) from (
    select substring(proname from '_[0-9]+$') as suffix, tgrelid as target from pg_trigger join pg_proc p on p.oid = tgfoid
    where tgrelid in (select relation::oid from meridian.claimed_index) and ${runs('claim_row_')} offset 0) copies;
end $$;

-- Gives a table its trigger, with the first copies that no trigger uses. It replaces a trigger that runs claim_row itself.
create or replace function meridian.create_claim_trigger(target regclass) returns void language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  used oid[];
  n integer := 1;
begin
  perform pg_advisory_xact_lock(${COMPILE_LOCK});
  used := array(select distinct tgfoid from pg_trigger);
  while to_regproc('meridian.claim_row_' || n) = any(used) loop n := n + 1; end loop;
  perform meridian.write_claim_copies('_' || n, target);
  execute format('create or replace trigger %I after insert or update or delete on %s for each row execute function meridian.claim_row_%s()',
    coalesce((select min(tgname::text) from pg_trigger where tgrelid = target and ${IS_CLAIM_TRIGGER}), '${CLAIM_TRIGGER}'), target, n);
end $$;
`
