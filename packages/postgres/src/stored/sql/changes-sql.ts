import { quoteText } from '../../db/quoting.ts'
import {
  breachSql,
  CHANGES,
  DATABASE_ASSUMPTIONS,
  IS_OUR_TRIGGER,
  PARTS,
  shownName,
  TABLE_ASSUMPTIONS,
} from '../assumptions.ts'
import type { TableAssumption } from '../assumptions.ts'
import { CLAIM_TRIGGER } from '../claims/compile-sql.ts'
import { TRUNCATE_TRIGGER } from '../fence/fence-sql.ts'
import { TRIGGER_VERSION } from '../fence/update-of-sql.ts'
import { PARENT_TRIGGERS } from '../global/tenant-parents-sql.ts'
import { SCHEMA_VERSION } from '../installation.ts'
import { SEARCHED_INDEX, TRUSTS_ANY_INDEX } from '../row-search.ts'
import { PULSE_SQL } from './pulse-sql.ts'
import { SEQUENCE_SQL } from './sequence-sql.ts'
import { versionsOf } from './versions-sql.ts'

// Detects manual changes that make regions differ without any replication error. Example: ALTER COLUMN ... TYPE ... USING
// rewrites all rows of a table at the owner, logical replication sends nothing, and a failover would bring the old values
// back.
//
// So each database compares its catalog with the last check whenever it sends a mark, a heartbeat row that goes to its subscribers
// several times a second. A change puts copies (replicated ranges of tenants) in doubt: a standby cannot take over with such a copy
// until its rows have been compared with the owner's. A breach is a lasting violation of what Meridian assumes, such as an unlogged
// table, and causes a doubt for as long as it exists. A stream is a subscription between two regions.

/**
 * Accepts the present state of the tables. A migration runs this last: it has changed every region alike, so causes no
 * doubt.
 */
export const ACCEPT_CHANGES = 'insert into meridian.seen (relation, state) select * from meridian.table_states()'

/** Fails while a table lacks the guard, the replica triggers that skip rows from a database that does not own them. */
export const ASSERT_GUARDED = 'select meridian.assert_guarded()'

/**
 * How many rows are read to distinguish VACUUM FULL from a rewrite. After VACUUM FULL, one of them is older than the last
 * check, unless all change many times a second.
 */
const ROWS_READ = 10_000
/** Transactions that began after ours have a negative age. One below this is that of a row that was frozen long ago. */
const AGE_MIN = -100_000_000

const SETTINGS = 'set search_path = pg_catalog, pg_temp set enable_seqscan = on set jit = off'

/** SQL for the message about a breach of this assumption by the table `c`. */
const breach = ({ message }: TableAssumption): string =>
  `case when c.oid is null then 'a listed table ' else format('the table %s ', ${shownName('c')}) end
     || format(${quoteText(message)}, c.oid::regclass)`

/** The assumptions about tables whose breach can make copies differ. `isBroken` is the SQL condition for a breach. */
const ENDANGERING = Object.values<TableAssumption>(TABLE_ASSUMPTIONS).filter((each) => each.endangersCopies)

/**
 * A cheap digest that changes with any catalog row that the full check reads. Temporary tables do not count, and OIDs up to 16383
 * are PostgreSQL's own. It also includes the subscriptions that are told to skip a transaction (ALTER SUBSCRIPTION ... SKIP).
 */
const CATALOG = `${versionsOf(
  `pg_class where oid > 16383 and relkind in ('r', 'p', 'f') and relpersistence <> 't'`,
  'pg_attribute where attnum > 0 and attrelid in (select relation::oid from meridian.listed_table)',
  'pg_trigger where not tgisinternal',
  `pg_index where ${TRUSTS_ANY_INDEX} and indrelid in (select oid from pg_class where oid > 16383 and relpersistence = 'p')`,
  ...['inherits', 'enum', 'publication', 'publication_rel'].map((name) => `pg_${name}`),
  ...['listed_table', 'stamp', 'seen'].map((name) => `meridian.${name}`),
)} # (select count(*) from pg_subscription where subskiplsn <> '0/0')`

/** SQL for the message about a change of this kind. `name` is SQL for the name of the changed object. */
const change = (kind: keyof typeof CHANGES, name = 'title'): string => `format(${quoteText(CHANGES[kind])}, ${name})`

/**
 * The script of the check, which is idempotent. The function that sends a mark calls `look_for_changes`, which takes these steps:
 *
 * 1. It returns at once if a cheap digest of the catalog is the same as at the last check that found nothing.
 * 2. It looks for a breach (`lasting`).
 * 3. It compares `table_states` with the states in `meridian.seen`, and stores the new ones. `change_of` judges each difference. If a
 *    table has a new file, the age of its rows tells a rewrite from a harmless VACUUM FULL. A locked table is left to the next check.
 * 4. It stores a doubt in the field `unproven` of this database's rows of `meridian.copy`, and returns it. The mark of the same
 *    transaction carries it to the databases that replicate from this one.
 *
 * `table_states` records what a manual change would alter: a table's columns and enum labels, and for the table and each
 * partition (`PARTS`), its file, its tablespace and Meridian's triggers. A trigger counts by its `xmin`, so that even disabling
 * and enabling it shows. `TRIGGER_VERSION` keeps the old value if Meridian itself has altered the trigger. On the versions of
 * PostgreSQL that `row-search.ts` concerns, it also records the index that an apply worker searches.
 *
 * Its last row is for the publications, which Meridian alters too. So that only manual changes show, a publication that is as
 * Meridian left it (`own`) keeps the state of the last manual change (`other`). Any other has its fingerprint (`found_as`).
 *
 * `change_of` must tell three harmless commands from dangerous ones that look alike:
 *
 * - VACUUM FULL gives a table a new file, as a rewrite does, but keeps each row's `xmin`. So one row that is older than the last
 *   check (`horizon`) rules a rewrite out.
 * - VACUUM FULL of an empty table leaves an empty new file, as TRUNCATE does. But only TRUNCATE makes `reltuples` negative.
 * - CREATE TABLE ... PARTITION OF adds a partition, as ATTACH does, but brings no rows that were never replicated. It shows in
 *   that one command has written the partition's columns and its system column `ctid` (`attnum` -1).
 *
 * `doubt` also marks copies without a stream, because an owner may continue from their rows: those that no longer change
 * (`sealed`), and this owner's own (`leading`) if its writes have stopped at a `barrier`, as for a move. Each doubt gets a new
 * `since`, so that a comparison that was already running cannot clear it.
 *
 * `SEQUENCE_SQL` and `PULSE_SQL` are separate scripts. They track the application's sequences, and compute digests for other
 * checks.
 */
export const CHANGES_SQL = `
-- The state of each table at the last check, or as a migration has left it. Two values of relation are placeholders:
-- meridian.stamp for the state of the publications, and meridian.seen for a lasting breach.
create table if not exists meridian.seen (n bigint generated always as identity primary key, relation regclass not null, state jsonb not null);
-- All transactions before this ID had ended at the last check that found nothing new.
create unlogged sequence if not exists meridian.seen_before minvalue 0;
-- A digest of the catalog at that check, if there was no breach.
create unlogged sequence if not exists meridian.seen_catalog minvalue ${-(2n ** 63n)};
${SEQUENCE_SQL}
-- The present state of each table. Any change of a trigger gives its row another xmin. The triggers that are left out
-- come and go with partitions, migrations, unique indexes and foreign keys.
create or replace function meridian.table_states() returns table (relation regclass, state jsonb) language plpgsql stable ${SETTINGS} as $$
#variable_conflict use_column
begin
  return query select root, jsonb_build_object('parts', parts, 'indexes', indexes,
    'columns', (select sum(hashtext(concat(attnum, ' ', atttypid, ' ', attname))) from pg_attribute where attrelid = root and attnum > 0 and not attisdropped),
    'labels', (select coalesce(jsonb_object_agg(e.oid, enumlabel), '{}') from pg_enum e
               where enumtypid = any(array(select atttypid from pg_attribute where attrelid = root and atttypid > 16383))))
  from (select root, jsonb_object_agg(c.oid, jsonb_build_object('file', c.relfilenode, 'place', c.reltablespace, 'triggers', (
      select sum(hashtext(concat(oid, ' ', ${TRIGGER_VERSION}))) from pg_trigger where tgrelid = c.oid and ${IS_OUR_TRIGGER}
        and tgname <> all('{${[TRUNCATE_TRIGGER, CLAIM_TRIGGER, ...Object.values(PARENT_TRIGGERS)].join()}}')
        and tgfoid <> 'meridian.too_early'::regproc))) as parts,
      jsonb_object_agg(c.oid, coalesce(${SEARCHED_INDEX}, 0)) filter (where c.relkind = 'r' and ${TRUSTS_ANY_INDEX}) as indexes
    from ${PARTS} where c.oid is not null group by root) tables
  union all select 'meridian.stamp'::regclass, coalesce(jsonb_object_agg(name, case own when found_as then other else coalesce(found_as, '') end), '{}')
  from meridian.stamp, meridian.stamp_of(name) found_as;
end $$;

-- What has happened to a table between two states, if that can make copies differ. It fails while the table is locked.
create or replace function meridian.change_of(root regclass, old jsonb, new jsonb) returns text language plpgsql
  ${SETTINGS} set synchronize_seqscans = off as $$
declare
  title text := (select ${shownName('c')} from pg_class c where oid = root);
  horizon integer := age((pg_sequence_last_value('meridian.seen_before') % ${2 ** 32})::text::xid);
  part record;
  found_rows record;
begin
  if root = 'meridian.seen'::regclass then
    return case when old <> 'null' then 'a table or a stream was not as Meridian needs it' end;
  elsif root = 'meridian.stamp'::regclass then
    return (select min(${change('publication', 'key')}) from jsonb_each(old) where value <> new -> key);
  end if;
  if old -> 'columns' <> new -> 'columns' then return ${change('columns')}; end if;
  if not new -> 'labels' @> (old -> 'labels') then return ${change('labels')}; end if;
  -- A build or a drop may have begun and ended between two checks. It matters if the former index is gone, or the new one is no key.
  if jsonb_typeof(old -> 'indexes') = 'object' and exists (select from jsonb_each_text(old -> 'indexes') was, cast(new -> 'indexes' ->> key as oid) now
      where now <> value::oid and (value <> '0' and not exists (select from pg_index where indexrelid = value::oid)
        or exists (select from pg_index where indexrelid = now and not indisprimary and not indisreplident))) then
    return ${change('index')};
  end if;
  for part in select key::oid::regclass as name, was.value as was, now.value as now, (select reltuples from pg_class where oid = key::oid)
      from jsonb_each(old -> 'parts') was full join jsonb_each(new -> 'parts') now using (key) where was.value is distinct from now.value loop
    if part.now is null then return ${change('partitions')}; end if;
    if part.was -> 'triggers' <> part.now -> 'triggers' then return ${change('triggers')}; end if;
    -- ATTACH changes each column. CREATE TABLE ... PARTITION OF does not, and the rows of that one are all streamed.
    continue when part.was is null and exists (select from pg_attribute a join pg_attribute made using (attrelid)
      where attrelid = part.name and a.attnum > 0 and made.attnum = -1 and a.xmin = made.xmin and a.cmin = made.cmin and not a.attisdropped);
    execute format('lock table only %s in access share mode nowait', part.name);
    execute format('select count(*) > 0 as has_any, bool_or(age(xmin) not between ${AGE_MIN} and $1) as has_old
      from (select xmin from only %s limit ${ROWS_READ}) first', part.name) into found_rows using horizon;
    if part.was is null then
      if found_rows.has_any then return ${change('partitions')}; end if;
    -- VACUUM FULL, CLUSTER and SET TABLESPACE keep the rows as they are, and the first two count them. A rewrite makes all anew.
    elsif found_rows.has_old is not true and (found_rows.has_any or part.reltuples < 0 and part.was -> 'place' = part.now -> 'place') then
      return ${change('rows')};
    end if;
  end loop;
  return null;
exception when insufficient_privilege or undefined_table or syntax_error then
  return ${change('rows')};
end $$;

-- Records a doubt on the copies of the stream "own", or for NULL, on all copies that this database does not write. A
-- lasting doubt concerns only copies with a stream, and an ordinary doubt replaces it when its cause has gone.
create or replace function meridian.doubt(own text, doubt jsonb) returns void language plpgsql ${SETTINGS} as $$
declare
  source jsonb := (select document -> 'source' from meridian.stream where name = own);
  lasts boolean := doubt ? 'lasts';
  next bigint;
begin
  if lasts and not exists (select from meridian.copy where stream = coalesce(own, stream) and document #> '{unproven,lasts}' is null) then return; end if;
  next := meridian.next_version();
  update meridian.copy set version = next,
    document = (document::jsonb || jsonb_build_object('unproven', doubt || jsonb_build_object('since', next)))::json
  where stream = coalesce(own, stream) or not lasts and case document ->> 'state'
    when 'sealed' then own is null or (document #> '{position,node}')::jsonb = source
    when 'leading' then own is null and document #> '{position,barrier}' is not null end;
end $$;

-- A cheap digest that changes with any catalog row that look_for_changes reads.
create or replace function meridian.catalog_digest() returns bigint language plpgsql ${SETTINGS} set synchronize_seqscans = off as $$
begin
  return ${CATALOG};
end $$;
${PULSE_SQL}
-- Runs the check, and returns the doubt that the mark of this transaction must report. The row lock on the mark serializes
-- calls.
create or replace function meridian.look_for_changes() returns jsonb language plpgsql ${SETTINGS} as $$
declare
  horizon bigint := pg_snapshot_xmin(pg_current_snapshot())::text::bigint;
  -- The setting passes the digest on to meridian.pulse.
  digest bigint := set_config('meridian.catalog_digest', meridian.catalog_digest()::text, true);
  is_calm boolean := true;
  changed record;
  what text;
  lasting text;
  place text;
  doubt jsonb;
begin
  -- An upgrade and uninstall change the triggers.
  if not exists (select from meridian.installation where complete and version >= ${SCHEMA_VERSION}) then
    delete from meridian.seen;
    return '{}';
  end if;
  if digest = pg_sequence_last_value('meridian.seen_catalog') then
    perform setval('meridian.seen_before', horizon);
    return '{}';
  end if;
  place := (select 'in the database of ' || node || ', ' from meridian.agent);
  lasting := coalesce((
    select min(case ${ENDANGERING.map((each) => `when ${each.isBroken} then ${breach(each)}`).join('\n      ')} end) from ${PARTS}),
    ${DATABASE_ASSUMPTIONS.filter((each) => each.endangersCopies)
      .map(breachSql)
      .join(', ')});
  for changed in select relation, now.state, states, last
      from (select * from meridian.table_states() union all select 'meridian.seen', coalesce(to_jsonb(lasting), 'null')) now
      full join (select relation, array_agg(state order by n desc) as states, max(n) as last from meridian.seen group by 1) was using (relation)
      where states is distinct from array[now.state] loop
    is_calm := false;
    if what is null and changed.state <> all(changed.states) then
      begin
        what := meridian.change_of(changed.relation, changed.states[1], changed.state);
      exception when lock_not_available then continue;
      end;
    end if;
    delete from meridian.seen where relation = changed.relation and n <= changed.last;
    insert into meridian.seen (relation, state) select changed.relation, changed.state where changed.state is not null;
  end loop;
  if what is not null then raise log 'meridian: the copies are in doubt, because %', what; end if;
  -- A rollback would not undo setval, so it runs only if nothing had to be recorded.
  if is_calm then perform setval('meridian.seen_before', horizon); end if;
  if is_calm and lasting is null then perform setval('meridian.seen_catalog', digest); end if;
  if lasting is not null then
    doubt := jsonb_build_object('difference', concat(place, lasting, '. Until then, this copy cannot take over'), 'lasts', true);
  elsif what is not null then
    doubt := jsonb_build_object('difference', concat(place, what, '. This copy cannot take over until it has been compared'));
  else
    return '{}';
  end if;
  perform meridian.doubt(null, doubt);
  return jsonb_build_object('doubt', doubt);
end $$;

create or replace function meridian.assert_guarded() returns void language plpgsql ${SETTINGS} as $$
declare
  what text := (select min(${breach(TABLE_ASSUMPTIONS.guarded)}) from ${PARTS} where ${TABLE_ASSUMPTIONS.guarded.isBroken});
begin
  if what is not null then raise exception 'meridian: %', what; end if;
end $$;
`
