import { OLD_REQUEST_FUNCTIONS } from './old-requests.ts'

// Keeps the subscriptions (streams) of release 0.4.0 working during a rolling upgrade, and removes their objects
// afterwards.
//
// In 0.4.0, each term (one database's ownership of a range of tenants) had its own publication and its own heartbeat row
// (mark) in `meridian.mark`, whose updates were replicated. Now a database sends one mark for all ranges, as an insert into
// `meridian.signal`. A barrier in a mark says that the owner has stopped writing the range.

/** Tables and functions that only an upgraded database has. */
export const OLD_OBJECTS: ReadonlySet<string> = new Set([
  'term',
  'publication',
  'at_barrier',
  'old_term',
  'mirror_mark',
  'as_mirrored',
  'changes_tenant',
  ...OLD_REQUEST_FUNCTIONS,
])

/** Only the publications of 0.4.0 have the table of the marks. */
export const OLD_PUBLICATIONS = `pg_publication_rel join pg_publication on pg_publication.oid = prpubid
  where prrelid = 'meridian.mark'::regclass and pubname ~ '^meridian_[0-9a-f]{12}$'`

/** A select list item that computes `Mark.oldTerm` from a row of `meridian.mark`. */
export const OLD_TERM = `case when shard <> '' then json_build_object('epoch', epoch, 'ended', ended) end as "oldTerm"`

/**
 * Limits old publications to the old columns of `meridian.mark`. Those that `install` adds would stop a standby that lacks
 * them.
 */
export const PIN_OLD_MARKS = `
do $$
declare
  p record;
begin
  for p in select pubname, pg_get_expr(prqual, prrelid) as filter from ${OLD_PUBLICATIONS} and prattrs is null loop
    execute format('alter publication %1$I drop table meridian.mark; alter publication %1$I add table meridian.mark
      (shard, term, generation, epoch, n, wall_ms, barrier, ended, tables, columns, synchronous, timeline, level, freezes, frozen_at)
      where (%2$s)', p.pubname, p.filter);
  end loop;
end $$;
`

/**
 * Mirrored marks are backdated by this much, so that no range moves to a standby that still runs 0.4.0: it would have no
 * standby afterwards. A move waits while its target lags by over a second, and nothing else holds one back under servers of
 * 0.4.0.
 */
const ADDED_LAG_MS = 1_250

/**
 * Repeats each mark in the streams of 0.4.0, in the same commit. A term's last mark has a barrier and `ended`, and
 * `at_barrier` stops its stream there. The column `timeline` carries what only a converted standby reads.
 */
export const MIRROR_SQL = `
create table meridian.old_term (id text primary key, start_key bytea not null, end_key bytea not null);

create function meridian.mirror_mark() returns trigger language plpgsql set jit = off as $$
begin
  update meridian.mark m set n = own.n, wall_ms = own.wall_ms - ${ADDED_LAG_MS},
    tables = own.tables, columns = own.columns, level = own.level, freezes = own.freezes,
    synchronous = case when strpos(current_setting('synchronous_standby_names'), t.id) > 0 then own.synchronous end,
    timeline = jsonb_build_object('wall_ms', own.wall_ms, 'handover', own.handover),
    epoch = coalesce(parts.epoch, m.epoch), ended = not parts.runs,
    barrier = coalesce(parts.barrier, case when not parts.runs then 'end-' || t.id end)
  from jsonb_populate_record(null::meridian.mark, new.mark) own, meridian.old_term t, lateral (
    select bool_and(place is not null and document ->> 'state' = 'leading') as runs, max((place ->> 'epoch')::bigint) as epoch,
      case when count(distinct coalesce(place ->> 'barrier', '')) = 1 then min(place ->> 'barrier') end as barrier
    from meridian.copies_in(t.start_key, t.end_key),
      lateral (select case when document #>> '{position,term}' = t.id then document -> 'position' end) given (place)) parts
  where m.term = t.id and not m.ended;
  return null;
end $$;
create trigger mirror_mark after insert on meridian.signal for each row when (new.mark <> '{}') execute function meridian.mirror_mark();

-- Triggers run in the order of their names. This one must come before at_barrier and at_handover.
create function meridian.as_mirrored() returns trigger language plpgsql as $$
begin
  return jsonb_populate_record(new, new.timeline::jsonb);
end $$;
create trigger as_mirrored before update on meridian.mark
  for each row when (starts_with(new.timeline, '{')) execute function meridian.as_mirrored();
alter table meridian.mark enable replica trigger as_mirrored;
`

/** Drops the old publications and the mirroring, once no stream of 0.4.0 is left. */
export const DROP_OLD = `
do $$
declare
  publication name;
begin
  for publication in select pubname from ${OLD_PUBLICATIONS} loop
    execute format('drop publication %I', publication);
  end loop;
end $$;
lock table meridian.mark, meridian.signal;
drop function if exists meridian.mirror_mark, meridian.as_mirrored, meridian.at_barrier cascade;
drop table meridian.old_term;
delete from meridian.mark where shard <> ''`
