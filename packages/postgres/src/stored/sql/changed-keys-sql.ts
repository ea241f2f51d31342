import { BY_INDEX } from './copy-sql.ts'

// A log of the keys whose rows have changed in `meridian.shard` (the ranges of tenants that this database owns) and in
// `meridian.copy` (those that it replicates). With it, `meridian.coverage` reads only those rows again. Triggers write the log,
// so a snapshot has an entry exactly if it has the change, whichever program or release has made that.

/** How many entries each table keeps. A session that is further behind reads all rows again. */
export const CHANGES_KEPT = 100

/**
 * Function options that make ORDER BY with LIMIT read only the first entries of an index, even in a plan that was made for a tiny
 * table. Such a plan for `min` or `max` may read the whole index.
 */
export const IN_INDEX_ORDER = `${BY_INDEX} set enable_sort = off set plan_cache_mode = force_generic_plan`

/** A trigger with a transition table can have only one event. Each calls its rows `changed`, so that they can share a function. */
const TRIGGERS = Object.entries({
  log_insert: ['insert', 'referencing new table as changed'],
  log_update_old: ['update', 'referencing old table as changed'],
  log_update_new: ['update', 'referencing new table as changed'],
  log_delete: ['delete', 'referencing old table as changed'],
  log_truncate: ['truncate', ''],
})

/** SQL for a key as text that sorts like it. */
const hexOf = (key: string): string => `encode(${key}, 'hex') collate "C"`
/** The same for the end of a range. The letter `g` sorts after all hex digits, and stands for no upper bound. */
const endOf = (key: string): string => `coalesce(nullif(${hexOf(key)}, ''), 'g')`

/** SQL for the number of a table's last entry. */
export const lastChangeSql = (table: string): string =>
  `coalesce((select n from meridian.changed_keys where source = ${table} order by 1 desc limit 1), 0)`

/**
 * SQL for a text that stays the same for as long as the log misses no change. It is NULL while a trigger is disabled or missing,
 * as in the middle of a restore, and has another value afterwards.
 */
export const LOG_IDENTITY = `(select string_agg(xmin::text, ' ' order by oid) from pg_trigger
  where tgrelid in ('meridian.shard'::regclass, 'meridian.copy'::regclass) and tgfoid = 'meridian.log_changed_keys'::regproc
    and tgenabled = 'A' having count(*) = ${2 * TRIGGERS.length})`

/**
 * The log and its trigger function. The script is idempotent. Each statement adds one entry, from its lowest key `a` up to its
 * highest end `b`, so a change of thousands of rows costs little more than without the log.
 *
 * The entries of a table are numbered without gaps, in the order of their commits. That needs no further lock, because the writers
 * of a table already wait for each other: for `COPY_LOCK`, or for the row of `meridian.fence`. If two did not, the primary key would
 * fail one of them. The writers of different tables share no row, so a freeze never waits for an apply worker.
 */
export const CHANGED_KEYS_SQL = `
create table if not exists meridian.changed_keys (source text, n bigint, a text collate "C", b text collate "C", primary key (source, n));

create or replace function meridian.log_changed_keys() returns trigger language plpgsql ${IN_INDEX_ORDER} as $$
declare
  its_source text collate "default" := tg_table_name;
  next bigint := ${lastChangeSql('its_source')} + 1;
  first_key text := '';
  last_end text := 'g';
begin
  if tg_op <> 'TRUNCATE' and its_source = 'shard' then
    select min(${hexOf('start_key')}), max(${endOf('end_key')}) into first_key, last_end from changed;
  elsif tg_op <> 'TRUNCATE' then
    -- A copy reaches up to the next row.
    select min(${hexOf('start_key')}), max(${hexOf('start_key')}) into first_key, last_end from changed;
    last_end := ${endOf(`(select start_key from meridian.copy where start_key > decode(last_end, 'hex') order by 1 limit 1)`)};
  end if;
  if first_key is null then return null; end if;
  insert into meridian.changed_keys values (its_source, next, first_key, last_end);
  delete from meridian.changed_keys where source = its_source and n = next - ${CHANGES_KEPT};
  return null;
end $$;`

/** Creates the triggers of one table. They also fire in apply workers. */
export const logTriggersSql = (table: 'shard' | 'copy'): string =>
  TRIGGERS.map(
    ([name, [event, rows]]) => `
create or replace trigger ${name} after ${event} on meridian.${table} ${rows} execute function meridian.log_changed_keys();
alter table meridian.${table} enable always trigger ${name};`,
  ).join('')
