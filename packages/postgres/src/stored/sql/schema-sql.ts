import { refuseSql } from '../uncatchable.ts'
import { MIGRATION_SQL } from './migration-sql.ts'

// Records how far a rollout of the application's schema has come in this database, so that its agent can resume or undo it.
// Each version first runs its additive steps in all regions, then passes the gate (the commit that makes it active), and
// then runs its remaining steps.
//
// A change that replication cannot bridge runs inside a freeze, a pause of all writes. Otherwise rows of the new shape
// could reach a table of the old one. Each database sends its count of such changes in its marks, the heartbeat rows in the
// subscriptions (streams) of other regions. A mark's barrier identifies the running freeze.

/** What a database knows of the versions of its schema. The script is idempotent. */
export const SCHEMA_SQL = `
create table if not exists meridian.schema (
  single boolean primary key default true check (single),
  -- The last version that has run all its steps before the gate, the last that has passed the gate, and the last that is
  -- complete.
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
-- A step is recorded in the transaction that runs it. Only a step that runs outside a transaction is here before it is
-- done.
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

-- The trigger function that refuses a write to a hidden column or table.
create or replace function meridian.too_early() returns trigger language plpgsql as $$
begin
  ${refuseSql('40001', `'meridian: SCHEMA_NOT_ACTIVE'`)},
    detail = format('%s of %I belongs to a schema version that is not active yet.', tg_argv[0], tg_table_name),
    hint = 'Wait for the version. See: meridian schema status';
end $$;

-- A publisher raises the count in its marks together with the change. So a stream stops exactly there until the subscriber
-- has made the change too. A subscriber that is ahead accepts only the remaining marks of that same freeze.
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
