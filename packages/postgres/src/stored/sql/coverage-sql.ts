import {
  CHANGED_KEYS_SQL,
  CHANGES_KEPT,
  IN_INDEX_ORDER,
  lastChangeSql,
  LOG_IDENTITY,
  logTriggersSql,
} from './changed-keys-sql.ts'

// Tells whether this database has all tenants, in the ranges that it owns (shards) or replicates (copies). A statement that may read
// any tenant would otherwise silently miss rows. Proxies ask with each poll, and there can be 32,768 ranges, so a session remembers
// where it has found gaps. Example: all keys are covered, and then a tenant's shard is frozen for a move. The session reads only the
// rows of that tenant, finds a gap, and looks there again after each change until the gap has closed.

/** How many ranges with a gap a session remembers. The last one reaches over all further ones. */
const GAPS_MAX = 8

/** A shard counts if it is open, or has tenants that no shard has taken yet. */
const SHARD_COUNTS = `(id is null or state = 'open')`
/** A copy with a `refusal` has stopped at a row that it cannot apply. */
export const IS_KEPT = `document is not null and document -> 'refusal' is null`
/** A copy counts if it is complete, gets its owner's changes, and is not suspected to differ. */
export const COPY_COUNTS = `${IS_KEPT} and document ->> 'state' = 'following' and document #> '{unproven,difference}' is null`
const STREAM = `coalesce(stream, '')`

const VERSIONS = `jsonb_build_object('log', ${LOG_IDENTITY},
    'shard', ${lastChangeSql(`'shard'`)}, 'copy', ${lastChangeSql(`'copy'`)})`

/** SQL for the rows of a table that can have keys from `first_key` up to `last_end`. The rows of a table do not overlap. */
const rowsBetween = (table: string): string => `meridian.${table} where start_key < last_end
          and start_key >= coalesce((select start_key from meridian.${table} where start_key <= first_key order by 1 desc limit 1), first_key)`

/** SQL for an array of the distinct values of an indexed expression, with one index scan for each. */
const distinctSql = (value: string, rows: string): string => `array(with recursive found (it) as (
        (select ${value} from ${rows} order by 1 limit 1)
        union all select (select ${value} from ${rows} and ${value} > it order by 1 limit 1) from found where it is not null)
      select it from found where it is not null)`

/** The part that locks `meridian.shard`. An upgrade runs it with the fence's script, before {@link COVERAGE_SQL}. */
export const SHARD_COVERAGE_SQL = `${CHANGED_KEYS_SQL}${logTriggersSql('shard')}
create index if not exists shard_lease on meridian.shard (lease) where ${SHARD_COUNTS};`

/**
 * The script is idempotent. `coverage` returns the `state` and `isAllOwned` for `watch_copy`, and the `streams` and `leases` of the
 * ranges that count. The state follows from four questions, each whether certain rows cover all keys:
 *
 * - `owned`: all shards.
 * - `open`: the shards that count.
 * - `counting`: the shards and copies that count.
 * - `kept`: all shards, and the copies that are kept.
 *
 * For each question, `gaps` has ranges that begin with an uncovered key, and together contain all uncovered keys. So the answer is
 * yes if there is none. A key can lose its cover only by a change, which `meridian.changed_keys` lists. `update_coverage` therefore
 * searches the known ranges and the changed ones, each up to its first gap. It is STABLE, so that it reads the log and both tables
 * in one snapshot. Keys are in hex, and `g` is above all.
 */
export const COVERAGE_SQL = `${logTriggersSql('copy')}
create index if not exists copy_stream on meridian.copy (${STREAM}) where ${COPY_COUNTS};

-- The first key from a up to b that the rows of this question do not cover, or NULL.
create or replace function meridian.first_gap(question text, a text, b text) returns text language plpgsql stable ${IN_INDEX_ORDER} as $$
declare
  first_key bytea := decode(a, 'hex');
  last_end bytea := meridian.bound(decode(nullif(b, 'g'), 'hex'));
  reached bytea := first_key;
  part record;
begin
  -- The rows that cover nothing are read too. A filter could pass over thousands of them, although the first shows a gap.
  for part in select * from (
      (select start_key, meridian.bound(end_key) as end_key, question in ('owned', 'kept') or ${SHARD_COUNTS} as covers
        from ${rowsBetween('shard')} order by start_key)
      union all (select start_key, lead(start_key, 1, last_end) over (order by start_key),
          case question when 'counting' then ${COPY_COUNTS} when 'kept' then ${IS_KEPT} end
        from ${rowsBetween('copy')} order by start_key)) parts order by start_key loop
    exit when part.start_key > reached or reached >= last_end;
    if part.covers and part.end_key > reached then reached := part.end_key; end if;
  end loop;
  return case when reached < last_end then encode(reached, 'hex') end;
end $$;

-- The coverage now, from an earlier one or from NULL.
create or replace function meridian.update_coverage(known jsonb) returns jsonb language plpgsql stable ${IN_INDEX_ORDER} as $$
declare
  versions jsonb := ${VERSIONS};
  seen jsonb := known -> 'versions';
  changed jsonb := '[["", "g"]]';
  gaps jsonb := '{}';
  question text;
begin
  if seen ->> 'log' = versions ->> 'log' and (select every((versions -> its)::bigint - (seen -> its)::bigint between 0 and ${CHANGES_KEPT})
      from unnest('{shard, copy}'::text[]) its) then
    changed := to_jsonb(array(select distinct jsonb_build_array(a, b) from meridian.changed_keys
      where source = 'shard' and n > (seen -> 'shard')::bigint or source = 'copy' and n > (seen -> 'copy')::bigint));
  end if;
  foreach question in array '{open, owned, counting, kept}'::text[] loop
    -- The rows of these questions include those of an earlier one.
    if gaps -> 'open' = '[]' or question = 'kept' and '[]' in (gaps -> 'owned', gaps -> 'counting') then
      gaps := gaps || jsonb_build_object(question, '[]'::jsonb);
      continue;
    end if;
    with ranges as (
      select (it ->> 0) collate "C" as a, (it ->> 1) collate "C" as b from jsonb_array_elements(changed || coalesce(known -> 'gaps' -> question, '[]')) it
    ), merged as (
      select min(a) as a, max(b) as b from (select a, b, count(*) filter (where a > reached) over (order by a, b) as run
        from (select a, b, max(b) over (order by a, b rows between unbounded preceding and 1 preceding) as reached from ranges) sorted) runs
      group by run
    ), found as (
      select gap collate "C" as a, b, least(row_number() over (order by b), ${GAPS_MAX}) as place
      from merged, meridian.first_gap(question, a, b) gap where gap is not null
    )
    select gaps || jsonb_build_object(question, array(select jsonb_build_array(min(a), max(b)) from found group by place)) into gaps;
  end loop;
  return jsonb_build_object('versions', versions, 'gaps', gaps, 'isAllOwned', gaps -> 'owned' = '[]',
    'state', case '[]'::jsonb when gaps -> 'open' then 'owner' when gaps -> 'counting' then 'complete' when gaps -> 'kept' then 'coming' else 'absent' end,
    'streams', ${distinctSql(STREAM, `meridian.copy where ${COPY_COUNTS}`)},
    'leases', ${distinctSql('lease', `meridian.shard where ${SHARD_COUNTS}`)});
end $$;

-- What the fence and the copies cover. A session keeps it until one of them changes.
create or replace function meridian.coverage() returns jsonb language plpgsql as $$
declare
  known jsonb := nullif(current_setting('meridian.coverage', true), '');
begin
  if known #>> '{versions,log}' is not null and known -> 'versions' = ${VERSIONS} then return known; end if;
  return set_config('meridian.coverage', meridian.update_coverage(known)::text, false);
end $$;
`
