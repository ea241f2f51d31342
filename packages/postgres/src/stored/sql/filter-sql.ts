import { BASE_LOCKS } from '../fence/fence-sql.ts'
import { MARKS } from '../names.ts'
import { columnListSql, OUTDATED_PLAN } from './copy-sql.ts'

// Creates and changes the publications from which other regions replicate. A filter is Meridian's record of the ranges of
// tenant keys that a publication's row filter sends to its subscriber (`reader`). Keys are `settled` once every transaction
// from before they were added has ended, because such a transaction may be sent only in part.

/**
 * Takes the lock that serializes changes of publications and of the columns hidden from them. Take it before any table
 * lock.
 */
export const LOCK_PUBLICATIONS = `pg_advisory_xact_lock(${BASE_LOCKS + 3}, 0)`

/** Publications and their filters. Keys are `json`, because `jsonb` refuses a zero byte. */
export const FILTER_SQL = `
create table if not exists meridian.filter (
  name text primary key,
  reader text not null,
  keys json not null,
  settled json not null,
  -- The versions of its last change, and of the last that took keys away.
  version bigint not null,
  narrowed bigint not null default 0
);
-- Fails if a filter has lost keys after the version "seen". A mark (a heartbeat row) that was planned before must not
-- promise them.
create or replace function meridian.assert_filters(seen bigint) returns void language plpgsql as $$
begin
  if exists (select from meridian.filter where narrowed > seen) then
    raise exception using errcode = '${OUTDATED_PLAN}', message = 'meridian: a filter has changed since it was read';
  end if;
end $$;

-- Detects manual changes. "own" is the fingerprint of a publication as Meridian left it, and "other" is the last
-- fingerprint that was found after somebody else had changed it.
create table if not exists meridian.stamp (name text primary key, own text not null, other text not null);

create or replace function meridian.stamp_of(publication text) returns text language sql stable as $$
  select concat(p.xmin, ' ', (select sum(oid::bigint) from pg_publication_rel where prpubid = p.oid))
  from pg_publication p where pubname = publication $$;

-- Creates a publication, or gives it the present tables. The conditions are those of the row filter, by tenant column.
-- It is one statement, so that a caller in another region holds no lock while it is cut off.
create or replace function meridian.publish(publication text, conditions jsonb) returns void language plpgsql as $$
declare
  list text;
  before text;
begin
  -- Longer than deadlock_timeout, after which autovacuum gives way. Reads and writes do not queue behind these locks.
  set local lock_timeout = '3s';
  perform ${LOCK_PUBLICATIONS};
  if not exists (select from pg_publication where pubname = '${MARKS}') then
    create publication ${MARKS} for table meridian.signal with (publish = 'insert');
  end if;
  if exists (select from meridian.listed_table join pg_class on oid = relation where not conditions ? tenant_column) then
    raise exception 'meridian: the sharded tables have changed meanwhile';
  end if;
  select string_agg(format('only %s %s %s', t.relation, ${columnListSql('t.relation')}, 'where ' || (conditions ->> t.tenant_column)), ', ')
    into list from meridian.listed_table t join pg_class c on c.oid = t.relation where t.tenant_column is not null;
  before := meridian.stamp_of(publication);
  execute format(case when before is null then 'create publication %I for table %s with (publish_via_partition_root = true)'
    else 'alter publication %I set table %s' end, publication, list);
  perform meridian.announce(publication, before);
end $$;

-- Makes the WAL senders read the publication again. TRUNCATE is not published, because it ignores the row filter.
create or replace function meridian.announce(publication text, before text) returns void language plpgsql as $$
begin
  execute format('alter publication %I set (publish = ''insert, update, delete'', publish_via_partition_root = true)', publication);
  insert into meridian.stamp values (publication, meridian.stamp_of(publication), '') on conflict (name) do update
    set own = excluded.own, other = case when stamp.own = before then stamp.other else coalesce(before, excluded.own) end;
end $$;
`
