/** What shows that a stream has a hole, or that a database went back in time. It can be applied again. */
export const PROOF_SQL = `
-- A row for each start of the server: see Boot in state.ts. The one without an id is the time before the first.
create table if not exists meridian.boot (
  id text primary key,
  standing text not null,
  system text,
  timeline text,
  rejoins boolean not null default false,
  ended_ms bigint,
  ended_lsn numeric
);
insert into meridian.boot (id, standing) values ('', 'resumed') on conflict do nothing;
-- What a standby has found out about its copy of a term: see Mark in state.ts.
create table if not exists meridian.proof (
  term text primary key,
  has_hole boolean not null default false,
  compared text,
  difference text
);
alter table meridian.mark add if not exists boot text not null default '', add if not exists prior_boot text not null default '';
alter table meridian.lost add if not exists saved_at text;
create index if not exists lost_saved on meridian.lost (shard) where saved_at is not null;

create or replace function meridian.stamp_mark() returns trigger language plpgsql as $$
begin
  new.prior_boot := coalesce(old.boot, '');
  new.boot := (select id from meridian.boot where ended_ms is null);
  return new;
end $$;
create or replace trigger stamp_mark before insert or update on meridian.mark
  for each row execute function meridian.stamp_mark();

create or replace function meridian.end_stream(term text) returns void language plpgsql as $$
declare
  subscription name;
begin
  for subscription in select subname from pg_catalog.pg_subscription
      where starts_with(subname, 'meridian_' || term || '_')
        and subdbid = (select oid from pg_catalog.pg_database where datname = current_database()) loop
    execute format('alter subscription %I disable', subscription);
  end loop;
end $$;

-- Each mark follows from the one before. One that does not is refused, so no barrier arrives over a hole.
-- Triggers run in the order of their names, and this one must be the first.
create or replace function meridian.after_hole() returns trigger language plpgsql as $$
begin
  insert into meridian.proof (term, has_hole) values (old.term, true) on conflict (term) do update set has_hole = true;
  perform meridian.end_stream(old.term);
  return null;
end $$;
create or replace trigger after_hole before update on meridian.mark
  for each row when (new.n <> old.n + 1 or new.prior_boot <> old.boot) execute function meridian.after_hole();
alter table meridian.mark enable replica trigger after_hole;
`

/** Stands for this start of the server. A dump that is loaded into a running server changes it too. */
export const BOOT_ID_SQL = `(extract(epoch from pg_postmaster_start_time()) || ' ' || 'meridian.boot'::regclass::oid)`
