import { MIGRATION_SQL } from './migration-sql.ts'

/** What a database knows of the versions of its schema. It can be applied again. */
export const SCHEMA_SQL = `
create table if not exists meridian.schema (
  single boolean primary key default true check (single),
  -- The last versions whose steps before the gate have all run, that has passed the gate, and whose other steps have run.
  expanded integer not null default 0,
  active integer not null default 0,
  completed integer not null default 0,
  -- How many changes ran inside a freeze. Rows travel only between databases with the same count.
  freezes integer not null default 0,
  -- The digest of each table when the last version was completed.
  tables json,
  installed_at timestamptz not null default now()
);
insert into meridian.schema default values on conflict do nothing;
create table if not exists meridian.schema_version (
  version integer primary key,
  digest text not null,
  label text not null,
  reverting boolean not null default false,
  begun_at timestamptz not null default now()
);
-- A step is written in the transaction that runs it. Only one that needs no transaction is here before it is done.
create table if not exists meridian.schema_step (
  version integer references meridian.schema_version on delete cascade,
  step integer,
  source text not null,
  done boolean not null,
  undo json not null,
  begun_at timestamptz not null default now(),
  primary key (version, step)
);
-- New columns, and new tables as column 0. No stream carries them yet, and they take no writes.
create table if not exists meridian.hidden (
  relation regclass,
  number smallint,
  tenant_column name,
  primary key (relation, number)
);
-- Until this time, the database is ready to begin a freeze.
create unlogged sequence if not exists meridian.willing_until minvalue 0;

create or replace function meridian.too_early() returns trigger language plpgsql as $$
begin
  raise exception using errcode = '40001', message = 'meridian: SCHEMA_NOT_ACTIVE',
    detail = format('%s of %I belongs to a schema version that is not active yet.', tg_argv[0], tg_table_name),
    hint = 'Wait for the version. See: meridian schema status';
end $$;

-- An owner raises the count in its marks with the change itself. So a stream stops exactly there until its standby has
-- made the change too. A standby that has made it takes nothing but the end of that same freeze.
create or replace function meridian.at_freeze() returns trigger language plpgsql as $$
declare
  own integer := (select freezes from meridian.schema);
begin
  if new.freezes > own then
    -- This waits for a change that is about to commit.
    select freezes into own from meridian.schema for share;
  end if;
  if new.freezes = own or (new.freezes < own and new.barrier = old.barrier) then return new; end if;
  raise exception 'meridian: the stream waits until its owner and this database have the same schema';
end $$;
create or replace trigger at_freeze before insert or update on meridian.mark
  for each row execute function meridian.at_freeze();
alter table meridian.mark enable replica trigger at_freeze;
${MIGRATION_SQL}`
