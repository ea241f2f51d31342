import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteText } from '../../db/quoting.ts'
import { ROW_TRIGGERS } from '../../stored/fence/fence-sql.ts'
import { raiseSqlWith } from '../../stored/refusals.ts'
import { catchesSql } from '../../stored/uncatchable.ts'
import { ALLOWS_DDL } from '../../stored/setting-values.ts'
import { END_BLOCKER_SQL } from '../../stored/sql/blocker-sql.ts'
import { GUARD_TRIGGERS } from '../../stored/sql/guard-sql.ts'
import type { Step } from './steps.ts'

// The DDL guard: event triggers that refuse DDL on replicated tables in a single region. Logical replication (a "stream")
// carries no DDL, so after ADD COLUMN in one database, the apply workers of the others would fail at the table's next row.
//
// `install` creates the guard. It acts only while the database has streams, and `SET meridian.ddl = on` bypasses it.
// Replicated tables are recognized by the fence: Meridian's triggers that refuse writes to tenants that the database does
// not own.

/** The guard runs for superusers too, so it calls no function that the agent's role could replace. It knows the handlers of DO blocks. */
const raiseSql = raiseSqlWith(catchesSql('pg_catalog.current_query()', `'others|feature_not_supported|0A000'`))

/** The name of a row trigger of the fence, as an SQL literal. PostgreSQL clones that trigger to a new partition at once. */
const FENCE = `'${ROW_TRIGGERS[0]}'`

/** SQL for whether this database has a replication slot or a subscription of Meridian, as recognized by its name. */
const HAS_STREAMS = `exists (
  select from (select slot_name from pg_replication_slots where database = current_database()
               union all select subname from pg_subscription join pg_database d on d.oid = subdbid where datname = current_database()) s
  where slot_name ~ '^meridian_[0-9a-f]{12}_')`

/**
 * SQL for a JSON object with a digest (shape) of each replicated table and partition. The digest covers what both ends of a
 * stream must agree on: the table's name, partition bound, parents, columns, types and constraints. `used` collects the
 * user-defined types (OIDs from 16384) of the columns, also those inside arrays, domains and composite types. The query locks
 * no table.
 */
const SHAPES = `(
  with recursive used (relation, type) as (
    select attrelid, atttypid from pg_trigger join pg_attribute on attrelid = tgrelid and attnum > 0
    where tgname = ${FENCE} and tgparentid = 0 and atttypid >= 16384
    union select relation, inner_type from used join pg_type t on t.oid = type, lateral (
      values (typelem), (typbasetype) union all select atttypid from pg_attribute where attrelid = typrelid) inside (inner_type)
    where inner_type >= 16384
  ), types as (
    select relation, array_agg(row(typnotnull,
      array(select enumlabel from pg_enum where enumtypid = type order by enumsortorder),
      array(select atttypid from pg_attribute where attrelid = typrelid order by attnum),
      array(select oid from pg_constraint where contypid = type order by 1)) order by type) as shape
    from used join pg_type t on t.oid = type group by 1
  )
  select coalesce(jsonb_object_agg(c.oid::regclass::text, hashtextextended(row(relpartbound, types.shape,
      array(select inhparent from pg_inherits where inhrelid = c.oid order by 1),
      array(select inhrelid from pg_inherits where inhparent = c.oid and relkind = 'r' order by 1),
      array(select row(attname, atttypid, atttypmod, attcollation, attnotnull, attgenerated,
              (select oid from pg_attrdef where adrelid = attrelid and adnum = attnum and attgenerated <> '')) from pg_attribute
            where attrelid = c.oid and attnum > 0 and not attisdropped order by attnum),
      array(select oid from pg_constraint where conrelid = c.oid and contype in ('c', 'p', 'u', 'x') order by 1))::text, 0)), '{}')
  from pg_trigger join pg_class c on c.oid = tgrelid left join types on relation = c.oid where tgname = ${FENCE})`

/**
 * A query for the replica identity index of the table `c`. It finds none unless the index includes the tenant column, which the
 * publications' row filters need. That is the column on which the fence's trigger `t` depends.
 */
const IDENTITY = `select indexrelid from pg_index where indrelid = c.oid and indimmediate
  and case c.relreplident when 'd' then indisprimary when 'i' then indisreplident end
  and (indkey::int2[])[0:indnkeyatts - 1] @> array(select refobjsubid::int2 from pg_depend
    where classid = 'pg_trigger'::regclass and objid = t.oid and refobjid = c.oid and refobjsubid > 0)`
/** A FROM clause for each replicated table `c`, with its fence trigger `t`. */
const FENCED = `pg_trigger t join pg_class c on c.oid = tgrelid and tgname = ${FENCE}`
const HAS_IDENTITY = `(c.relreplident = 'f' or exists (${IDENTITY}))`

/**
 * SQL for the state that is saved before a statement, and compared after it: the tables' digests, the tables with a usable
 * replica identity, and the modes of Meridian's triggers that fire for replicated rows.
 */
const BEFORE = `jsonb_build_object('shapes', ${SHAPES},
  'identities', (select coalesce(jsonb_object_agg(c.oid, true), '{}') from ${FENCED} where ${HAS_IDENTITY}),
  'modes', (select coalesce(jsonb_object_agg(t.oid, tgenabled), '{}') from pg_trigger t join pg_proc p on p.oid = tgfoid
            where tgenabled in ('R', 'A') and pronamespace = 'meridian'::regnamespace))`

/** Bits of `pg_event_trigger_table_rewrite_reason()`: SET LOGGED or UNLOGGED (1), a column default (2), and a new type (4). */
const REWRITE = { persistence: 1, newValues: 2 | 4 }

/**
 * The commands for which the state is compared. Others, such as CREATE TABLE of a temporary table, are too frequent for that
 * cost.
 */
const ALTERS = `'ALTER TABLE', 'ALTER TYPE', 'ALTER DOMAIN', 'ALTER SCHEMA', 'DROP INDEX'`

const EVENTS = ['start', 'end', 'drop', 'rewrite']

/**
 * SQL that creates the guard. One function serves four events, and raises an error if it finds a `changed` replicated table:
 * - `ddl_command_start` saves {@link BEFORE} in the setting `meridian.shapes`. It also catches DROP INDEX CONCURRENTLY of a
 *   replica identity, by the text of the query.
 * - `table_rewrite` catches a rewrite that gives rows new values, or makes the table unlogged.
 * - `sql_drop` catches a dropped column, and a dropped trigger of Meridian, as when the table itself is dropped.
 * - `ddl_command_end` catches, after a CREATE, a new partition or inheritance child. After one of {@link ALTERS}, it compares
 *   the saved state with the present one, and restores the modes of Meridian's triggers.
 *
 * The function also runs in superusers' sessions. So it belongs to a superuser, and reads nothing that Meridian's own role
 * could replace.
 */
const guardSql = (keyspace: string): string => `
create function meridian.guard_ddl() returns event_trigger language plpgsql
  set search_path = pg_catalog, pg_temp set jit = off as $guard$
declare
  before jsonb := nullif(current_setting('meridian.shapes', true), '');
  changed text;
  statement text;
begin
  if ${ALLOWS_DDL} then return; end if;
  if tg_event = 'ddl_command_start' then
    if not ${HAS_STREAMS} then return; end if;
    perform set_config('meridian.shapes', ${BEFORE}::text, true);
    -- DROP INDEX CONCURRENTLY commits before any later event fires, and this event does not name the index.
    if tg_tag = 'DROP INDEX' and current_query() ~* 'drop[[:space:]]+index[[:space:]]+concurrently' then
      select min(c.oid::regclass::text) into changed from ${FENCED} join pg_class x on x.oid in (${IDENTITY})
      where strpos(current_query(), '"' || x.relname || '"') > 0 or x.relname = any(regexp_split_to_array(lower(current_query()), '[[:space:].;]+'));
    end if;
  elsif tg_event = 'table_rewrite' then
    select c.oid::regclass into changed from ${FENCED} where c.oid = pg_event_trigger_table_rewrite_oid()
      and pg_event_trigger_table_rewrite_reason() & (${REWRITE.newValues} + ${REWRITE.persistence} * (relpersistence = 'p')::int) <> 0;
  elsif tg_event = 'sql_drop' then
    select address_names[1] || '.' || address_names[2] into changed from pg_event_trigger_dropped_objects()
    where object_type = 'trigger' and address_names[3] in (${[FENCE, ...GUARD_TRIGGERS.map(quoteText)].join(', ')})
       or object_type = 'table column' and exists (select from pg_trigger where tgrelid = objid and tgname = ${FENCE});
  elsif tg_tag not in (${ALTERS}) then
    select object_identity into changed from pg_event_trigger_ddl_commands()
    where object_type in ('table', 'foreign table') and exists (select from pg_trigger where tgname = ${FENCE}
      and tgrelid = any(array(select inhparent from pg_inherits where inhrelid = objid) || objid));
  elsif before is not null then
    perform set_config('meridian.shapes', '', true);
    select min(key) into changed from jsonb_each(before -> 'shapes') a full join jsonb_each(${SHAPES}) b using (key)
    where a.value is distinct from b.value;
    changed := coalesce(changed, (select min(c.oid::regclass::text) from ${FENCED} where before -> 'identities' ? c.oid::text and not ${HAS_IDENTITY}));
    -- DISABLE TRIGGER USER is meant for the triggers of the application, so those for replicated rows are enabled again.
    for statement in select format('alter table %s enable %s trigger %I', tgrelid::regclass, case value when 'R' then 'replica' else 'always' end, tgname)
        from jsonb_each_text(before -> 'modes') join pg_trigger on oid = key::oid where tgenabled::text <> value loop
      perform set_config('meridian.ddl', 'on', true);
      execute statement;
      perform set_config('meridian.ddl', '', true);
    end loop;
  end if;
  if changed is null or not ${HAS_STREAMS} then return; end if;
  ${raiseSql('schema-change-in-one-database', { command: 'tg_tag', object: 'changed', keyspace: quoteText(keyspace) })};
end $guard$;
create event trigger meridian_ddl_start on ddl_command_start when tag in (${ALTERS})
  execute function meridian.guard_ddl();
create event trigger meridian_ddl_end on ddl_command_end when tag in (${ALTERS}, 'CREATE TABLE', 'CREATE FOREIGN TABLE', 'CREATE SCHEMA')
  execute function meridian.guard_ddl();
create event trigger meridian_ddl_drop on sql_drop execute function meridian.guard_ddl();
create event trigger meridian_ddl_rewrite on table_rewrite execute function meridian.guard_ddl();
-- Bulk loads set session_replication_role.
${EVENTS.map((event) => `alter event trigger meridian_ddl_${event} enable always;`).join('\n')}`

/** Drops the guard. The owner of the schema may do so, though a superuser owns the function and its event triggers. */
export const DROP_DDL_GUARD = 'drop function if exists meridian.guard_ddl() cascade;'

/**
 * The step that creates the guard, and `meridian.end_blocker`, which ends a session that blocks a stream. Without the
 * privilege to create event triggers, the step changes nothing.
 */
export const ddlGuardStep = (keyspace: string): Step => ({
  title: 'guard against DDL by hand',
  sql: `do $try$ begin
${DROP_DDL_GUARD}${guardSql(keyspace)}
exception when insufficient_privilege then null;
end $try$;
${END_BLOCKER_SQL}`,
})

export async function hasDdlGuard(db: Database): Promise<boolean> {
  const sql = `select count(*) = ${EVENTS.length} from pg_event_trigger where evtfoid = to_regproc('meridian.guard_ddl') and evtenabled <> 'D'`
  return (await value(db, sql)) === true
}
