// Cases for `assumptions/drift.int.test.ts`. Meridian compares the system catalogs of the regions' databases, and
// reports what differs. Here is a schema with an object in every compared catalog, and changes that must be reported.

/** A superuser creates this. Some expressions are printed differently after a restore, or by another major version. */
export const SCHEMA = `
  create extension citext;
  create type mood as enum ('ok', 'sad');
  create type pair as (a int, b text);
  create type span as range (subtype = int);
  create domain positive as int not null check (value > 0);
  create collation plain (locale = 'C');
  create sequence tickets;
  create table tasks (tenant bigint, id serial, state text default 'new', at timestamptz default now(), primary key (tenant, id));
  create table events (tenant bigint, id int, kind varchar(9) check (kind in ('a', 'b')), "json" json, "system_user" citext,
    twice int generated always as (2 * id) stored, primary key (tenant, id), foreign key (tenant, id) references tasks,
    check (id between 1 and 99 and tenant > 0)) partition by range (id);
  create table events1 partition of events for values from (1) to (50);
  create unique index kinds on events (tenant, id, lower(kind)) where kind not in ('c', 'd');
  create table jobs (id int, name text) partition by list (name);
  create function same() returns trigger language plpgsql as 'begin return new; end';
  create function rate() returns int language sql return 19;
  create function "json_value"(n int default 1) returns bigint
    begin atomic select count(*) from events where id between 1 and n and kind in ('a', 'b'); end;
  create function quiet() returns event_trigger language plpgsql as 'begin end';
  create aggregate total(int) (sfunc = int4pl, stype = int, initcond = 0);
  create operator family ints using btree;
  create policy mine on tasks using (tenant > 0);
  create trigger changed before update of kind on events for each row when (new.kind in ('a', 'b')) execute function same();
  create view open_tasks as select id from tasks where state = 'new';
  create view report as
    select id, 'task' as origin, at at time zone 'UTC' as at, current_date, extract(year from at) from tasks
    union all select id, 'event', null, null, 1 from events e where exists (select 1 from tasks where id = e.id and kind in ('a', 'b'));
  create materialized view counts as select "system_user", count(*) from events group by 1 order by 2 desc, 1 limit 5;
  create text search configuration words (copy = simple);
  create foreign data wrapper wrapper;
  create server remote foreign data wrapper wrapper;
  create foreign table prices (id int) server remote options (name 'a');
  grant all on tasks, tasks_id_seq to app;
  alter table tasks owner to meridian; alter table events owner to meridian; alter table events1 owner to meridian`

/** A change to one database, the SQL that undoes it, and the difference that is reported. */
type Change = readonly [change: string, undo: string, what: string]

export const COMMON_CHANGES: readonly Change[] = [
  [
    `alter table tasks alter state set default 'queued'`,
    `alter table tasks alter state set default 'new'`,
    'the default of tasks.state',
  ],
  [
    'alter table tasks alter at drop default',
    'alter table tasks alter at set default now()',
    'the default of tasks.at',
  ],
  ['revoke delete on tasks from app', 'grant delete on tasks to app', 'the rights of app on tasks'],
  [
    'grant select (state) on tasks to public',
    'revoke select (state) on tasks from public',
    'the rights of PUBLIC on tasks',
  ],
  [
    `alter role app in database other set timezone = 'Asia/Tokyo'`,
    'alter role app in database other reset all',
    'the setting timezone of app',
  ],
  [`alter database other set app.secret = 'x'`, 'alter database other reset all', 'the setting app.secret of app'],
  [
    'alter table tasks enable row level security',
    'alter table tasks disable row level security',
    'the row security of tasks',
  ],
  [
    'alter policy mine on tasks using (true)',
    'alter policy mine on tasks using (tenant > 0)',
    'the policy mine on tasks',
  ],
  [
    'create trigger same before insert on tasks execute function same()',
    'drop trigger same on tasks',
    'the trigger same on tasks',
  ],
  [
    'create or replace function rate() returns int return 7',
    'create or replace function rate() returns int return 19',
    'the function rate()',
  ],
]

export const OTHER_CHANGES: readonly Change[] = [
  [`create function only_here() returns int return 1`, `drop function only_here`, 'the function only_here()'],
  [`alter function rate set timezone = 'Asia/Tokyo'`, `alter function rate reset all`, 'the function rate()'],
  [
    `revoke execute on function rate from public`,
    `grant execute on function rate to public`,
    'the rights of PUBLIC on the function rate()',
  ],
  [
    `create or replace aggregate total(int) (sfunc = int4pl, stype = int, initcond = 1)`,
    `create or replace aggregate total(int) (sfunc = int4pl, stype = int, initcond = 0)`,
    'the function total(integer)',
  ],
  [
    `create or replace view open_tasks as select id from tasks where state <> 'new'`,
    `create or replace view open_tasks as select id from tasks where state = 'new'`,
    'the query of open_tasks',
  ],
  [
    `alter view open_tasks set (security_invoker)`,
    `alter view open_tasks reset (security_invoker)`,
    'the view open_tasks',
  ],
  [`create materialized view later as table tasks`, `drop materialized view later`, 'the materialized view later'],
  [`create rule keep as on delete to tasks do instead nothing`, `drop rule keep on tasks`, 'the rule keep on tasks'],
  [
    `alter table tasks add constraint small check (id < 9)`,
    `alter table tasks drop constraint small`,
    'the constraint small on tasks',
  ],
  [`create unique index states on tasks (state)`, `drop index states`, 'the unique index states on tasks'],
  [`alter table jobs add note text`, `alter table jobs drop note`, 'the columns of jobs'],
  [`create table events2 partition of events default`, `drop table events2`, 'the partition events2'],
  [
    `alter table tasks disable trigger all`,
    `alter table tasks enable trigger all`,
    'the disabled foreign keys of tasks',
  ],
  [`alter sequence tickets cycle`, `alter sequence tickets no cycle`, 'the type of the sequence tickets'],
  [`grant usage on tickets to app`, `revoke usage on tickets from app`, 'the rights of app on tickets'],
  [`alter type mood rename value 'ok' to 'fine'`, `alter type mood rename value 'fine' to 'ok'`, 'the type mood'],
  [`alter type pair add attribute c int`, `alter type pair drop attribute c`, 'the type pair'],
  [
    `alter domain positive add constraint small check (value < 9)`,
    `alter domain positive drop constraint small`,
    'the type positive',
  ],
  [
    `drop type span; create type span as range (subtype = bigint)`,
    `drop type span; create type span as range (subtype = int)`,
    'the type span',
  ],
  [`create cast (text as mood) with inout`, `drop cast (text as mood)`, 'the cast (text AS mood)'],
  [`create collation other (locale = 'C')`, `drop collation other`, 'the collation other'],
  [
    `create conversion latin for 'LATIN1' to 'UTF8' from iso8859_1_to_utf8`,
    `drop conversion latin`,
    'the conversion latin',
  ],
  [
    `create operator === (leftarg = int, rightarg = int, function = int4eq)`,
    `drop operator === (int, int)`,
    'the operator ===(integer,integer)',
  ],
  [
    `alter operator family ints using btree add operator 1 < (int, int)`,
    `alter operator family ints using btree drop operator 1 (int, int)`,
    'the operator family ints USING btree',
  ],
  [
    `alter operator family ints using btree add function 1 btint4cmp(int, int)`,
    `alter operator family ints using btree drop function 1 (int, int)`,
    'the operator family ints USING btree',
  ],
  [
    `create operator class ints for type int using btree family ints as storage int`,
    `drop operator class ints using btree`,
    'the operator class ints USING btree',
  ],
  [
    `create access method heap2 type table handler heap_tableam_handler`,
    `drop access method heap2`,
    'the access method heap2',
  ],
  [`create language other handler plpgsql_call_handler`, `drop language other`, 'the language other'],
  [
    `create transform for int language sql (to sql with function int4recv(internal))`,
    `drop transform for int language sql`,
    'the transform for integer language sql',
  ],
  [
    `create event trigger quiet on sql_drop execute function quiet()`,
    `drop event trigger quiet`,
    'the event trigger quiet',
  ],
  [`create extension hstore`, `drop extension hstore`, 'the extension hstore'],
  [`create foreign data wrapper other`, `drop foreign data wrapper other`, 'the foreign-data wrapper other'],
  [`create server other foreign data wrapper wrapper`, `drop server other`, 'the server other'],
  [
    `alter foreign table prices options (set name 'b')`,
    `alter foreign table prices options (set name 'a')`,
    'the source of prices',
  ],
  [
    `create text search configuration other (copy = simple)`,
    `drop text search configuration other`,
    'the text search configuration other',
  ],
  [
    `alter text search configuration english alter mapping for word with simple`,
    `alter text search configuration english alter mapping for word with english_stem`,
    'the mappings of the text search configuration english',
  ],
  [
    `create text search dictionary other (template = simple)`,
    `drop text search dictionary other`,
    'the text search dictionary other',
  ],
  [
    `create text search template other (lexize = dsimple_lexize)`,
    `drop text search template other`,
    'the text search template other',
  ],
  [
    `create text search parser other (start = prsd_start, gettoken = prsd_nexttoken, end = prsd_end, lextypes = prsd_lextype)`,
    `drop text search parser other`,
    'the text search parser other',
  ],
  [
    `insert into pg_seclabel values ('tasks'::regclass, 'pg_class'::regclass, 3, 'anon', 'masked')`,
    `delete from pg_seclabel`,
    'the security label of the table column tasks.state',
  ],
  [
    `revoke usage on schema public from public`,
    `grant usage on schema public to public`,
    'the rights of PUBLIC on the schema public',
  ],
  [
    `alter default privileges grant select on tables to app`,
    `alter default privileges revoke select on tables from app`,
    'the rights of app on new objects',
  ],
  [
    `revoke connect on database other from public`,
    `grant connect on database other to public`,
    'the rights of app on the database',
  ],
  [`alter role app nologin`, `alter role app login`, 'LOGIN of app'],
  [`grant pg_read_all_data to app`, `revoke pg_read_all_data from app`, 'the membership of app in pg_read_all_data'],
]
