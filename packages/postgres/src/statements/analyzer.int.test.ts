import { seededRandom, seedOf } from '@meridian/testkit'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { findPostgres } from '../db/local/programs.ts'
import { tablesFile } from '../db/tables-file.ts'
import { install } from '../setup/install/install.ts'
import { startPostgres } from '../testing/index.ts'
import type { PostgresServer } from '../testing/index.ts'
import { randomStatement } from '../testing/random-statements.ts'
import { classOfFunction, SYSTEM_COLUMNS } from './allow-list.ts'
import { Analyzer } from './analyzer.ts'
import { CATALOG_SQL, CATALOG_FINGERPRINT_SQL } from './catalog-sql.ts'
import { parseCatalog } from './catalog.ts'
import type { Catalog } from './catalog.ts'
import { needsOf } from '../forecast/need.ts'
import { Probing } from './probe.ts'
import { SeenStatements } from '../forecast/seen.ts'
import { namedBy, settingQueries } from './values.ts'
import type { Bound } from './values.ts'

const TENANT = 'id serial primary key, t int not null, x int, unique (t, id)'
const SCHEMA = `
  create table a (${TENANT}, p int);
  create table b (${TENANT}, p int references a on delete cascade);
  create table c (${TENANT}, p int, code uuid unique, name text unique);
  create table g (id int primary key, t int, x int, p int);
  create table watched (${TENANT}); create table guarded (${TENANT}); create table queued (${TENANT}); create table twice (${TENANT});
  create table secured (${TENANT}); create table counting (${TENANT}, p int not null references c);
  create table mixed (id serial primary key, t int); alter table mixed replica identity full;
  create table of_mixed (${TENANT}, p int references mixed);
  create table child (id serial primary key, p int not null references c);
  create table of_two (id serial primary key, p int references mixed, q int references a);
  create table tenants (t serial primary key, name text); create table jobs (id int);
  ${['a', 'b', 'c', 'watched', 'guarded', 'queued', 'twice', 'of_mixed', 'secured', 'counting'].map((name) => `alter table ${name} replica identity using index ${name}_t_id_key`).join(';')};
  insert into g select i, 1 + i % 3, 1 + i * i % 3, 7 - i from generate_series(1, 6) i;
  insert into a select i, 1 + i % 3, 1 + i / 2 % 3, 7 - i from generate_series(1, 6) i;
  insert into b select i, 1 + i % 3, 1 + i / 3 % 3, case when i <> 6 then 1 + (i + 2) % 6 end from generate_series(1, 6) i;
  insert into c select i, 1 + (i + 1) % 3, nullif(i % 4, 0), i from generate_series(1, 6) i`
const CODE = `
  create view v as select * from a; create view of_view as select x from v; create view of_global as select * from g;
  create schema other; create table other.twice (t int);
  create function f() returns bigint language sql return (select count(*) from a);
  create function calls_f() returns bigint language plpgsql as $$ begin return F(); end $$;
  create function pure(int) returns int language plpgsql as $$ begin raise notice 'from a'; return pure($1 - 1); end $$;
  create function dynamic(q text) returns void language plpgsql as $$ begin execute q; end $$;
  create function total(c) returns bigint language sql as 'select count(*) from public."b"';
  create function lies() returns bigint immutable language sql as 'select count(*) from a';
  create function step(bigint, int) returns bigint language sql as 'select f()';
  create aggregate folded(int) (sfunc = step, stype = bigint);
  create function peek() returns trigger language plpgsql as $$ begin perform from a; return new; end $$;
  create function enqueue() returns trigger language plpgsql as $$ begin insert into jobs values (new.a); return new; end $$;
  create trigger peek before update on watched for each row execute function peek();
  create trigger peek before delete on b for each row execute function peek();
  create trigger enqueue before insert on queued for each row execute function enqueue();
  alter table guarded enable row level security; create policy mine on guarded using (x in (select x from a));
  create operator ### (function = step, leftarg = bigint, rightarg = int);
  create function by_operator() returns bigint language sql as 'select 1###2';
  create table compared (n bigint default 1 ### 2);
  create table counted (n bigint default f());
  create view first_rows as select * from a order by id limit 2; create view ranked as select t, rank() over (order by x) from a;
  create view sums as select t, sum(x) from a group by t; create view versions as select t, xmin as version from a;
  create view held as select * from a for update;
  create materialized view totals as select sum(x) as totals from a; create materialized view of_jobs as table jobs;
  create function take(who int, what int default 1) returns int language plpgsql as $$ declare n int; begin
    select x into strict n from a where t = who and id = what for update;
    if not found then insert into a (t, id) values (who, what); end if; return n; end $$;
  create function calls_take(int) returns int language sql begin atomic select take($1); end;
  create function hidden(x int) returns bigint language sql as 'select count(*) from a where t = x';
  ${[
    'who := 2;',
    'if true then who = 2; end if;',
    '$1 := 2;',
    'select 1, 2 into n, who;',
    'get diagnostics who = row_count;',
    'for n, who in select 1, 2 loop end loop;',
    'declare other alias for who; begin other := 2; end;',
    'declare n int; who int := 2; begin perform from a where t = who; end;',
  ]
    .map(
      (change, at) =>
        `create function changes${at}(who int) returns void language plpgsql as $$ declare n int; begin ${change} perform from a where t = who; end $$`,
    )
    .join(';')};
  create function lock_all() returns void language plpgsql as $$ begin lock a; end $$;
  create function report(q text) returns void stable language plpgsql as $$ begin execute q; end $$;
  create function locks_dynamic() returns void language plpgsql as $$ begin execute 'select from a for update'; end $$;
  create function count_up() returns trigger language plpgsql as $$ begin new.x := txid_current();
    perform from c where id = new.p for update; update a set x = x + 1 where t = new.t; return new; end $$;
  create trigger count_up before insert on counting for each row execute function count_up();
  create function lock_other() returns trigger language plpgsql as $$ begin perform from a where t = new.x for update; return new; end $$;
  create trigger lock_other before update on counting for each row execute function lock_other();
  create function lock_global() returns trigger language plpgsql as $$ begin perform from g for update; return old; end $$;
  create trigger lock_global before delete on counting for each row execute function lock_global();
  create table ruled (n int); create rule locks as on insert to ruled do instead select take(1);
  create table announced (n int); create rule announce as on insert to announced do also notify news;
  create function returns_take(who int) returns int language plpgsql as $$ declare r a%rowtype; n public.a.x%type := take(who);
    begin if take(who) > 0 then n := 1 + take(who); end if; return take(who); end $$;
  create function takes_next(who int) returns int language plpgsql as $$ begin who := abs(who + 1); return take(who); end $$;
  create function takes_both(int, int) returns boolean language sql return take($1) > take($2);
  create table defaulted (n int default take(1));
  create operator !!! (function = calls_take, rightarg = int);
  create function current_tenant() returns int stable language sql return nullif(current_setting('app.tenant', true), '')::int;
  create role auditor; alter table secured enable row level security;
  create policy mine on secured using (t = (select current_tenant()) and x > 0); create policy audit on secured to auditor using (true);
  create function named() returns int stable language sql set application_name = 8 return current_setting('application_name')::int;
  create function of_named() returns bigint language sql set application_name = 8
    return (select count(*) from a where t = current_setting('Application_Name')::int);
  create function of_eight() returns bigint language sql set app.tenant = 8 return (select count(*) from secured);
  create function as_auditor() returns bigint language sql set role = auditor return (select count(*) from secured);
  create function tuned() returns bigint language sql set search_path = public set work_mem = 999 return (select count(*) from secured);
  create function renames() returns void language plpgsql as $$ begin
    update pg_settings set setting = '8' where name = 'application_name'; end $$;
  create function lock_by_xml() returns xml language sql return query_to_xml('select pg_advisory_lock(1)', false, true, '');
  create view as_owner as table secured; create view as_reader with (security_invoker) as table secured;
  create function as_definer() returns bigint security definer language sql as 'select count(*) from secured'`
const EXTENSIONS =
  'citext hstore ltree pg_trgm btree_gist pgcrypto uuid-ossp unaccent intarray moddatetime insert_username'
const ORDINARY_SCHEMA = `
  ${EXTENSIONS.split(' ')
    .map((name) => `create extension "${name}"`)
    .join(';')};
  create domain address as citext check (value ~ '@');
  alter table c add email address, add tags hstore, add path ltree, add changed timestamptz default now(), add words tsvector,
    add token bytea default gen_random_bytes(8), alter code set default uuid_generate_v4(), add exclude using gist (t with =, id with =);
  create view contacts as select t, email, unaccent(name) from c;
  create trigger changed before update on c for each row execute function moddatetime(changed);
  create trigger author before insert on c for each row execute function insert_username(name);
  create trigger words before insert on c for each row execute function tsvector_update_trigger(words, 'pg_catalog.simple', name);
  create function audit() returns trigger language plpgsql as $$ declare parent a%rowtype; begin
    select * into parent from a where t = coalesce(new.t, old.t) for share;
    if hstore(new) - hstore(old) <> '' then insert into b (t, x) values (new.t, txid_current()); end if;
    return coalesce(new, old); end $$;
  create trigger audit after insert or update or delete on c for each row execute function audit()`
/** Creates a function that returns the rows of a query, or those that a random write has made. It undoes the write. */
const ANSWER = `
  create temp sequence new_ids start 100; alter table c alter id set default nextval('new_ids');
  create function pg_temp.answer(q text) returns text language plpgsql as $$ declare answer text; begin
    if q ~ '^(insert|update|merge)' then
      execute q;
      q := 'select ''wrote tenant '' || t, least(id, 100), x from c where x = 9 or id >= 100';
    end if;
    execute format('select string_agg(z::text, '''' order by z::text) from (%s) z', q) into answer;
    raise 'undo';
  exception when raise_exception then return answer;
    when cardinality_violation or not_null_violation then return 'failed';
  end $$`
const TABLES = tablesFile.parse({
  keyspace: 'shop',
  column: 't',
  tables: [
    ...'a b c watched guarded queued twice mixed of_mixed tenants secured counting'.split(' '),
    { name: 'child', via: 'p' },
    { name: 'of_two', via: 'p' },
  ],
  global: ['g'],
  local: ['jobs'],
})
const UUID = '0b9c6d1e-0000-4000-8000-000000000001'

/** Each statement is followed by its reach (see `Reach`), and by the tenants or the row keys that it names. */
const CASES = String.raw`
  select * from a where t = 1 => pinned 1
  select * from a where t = 1 or x = 2 => open
  select * from a where not t = 1 => open
  select * from a where t in (1, 3) and x = 2 => pinned 1 3
  select * from a where t in (1, x) => open
  select * from a where (t, id) = (1, 2) => pinned 1
  select * from a where (id, t) in ((1, 2), (1, 3)) => pinned 2 3
  select * from a, (select) e where (e.*, t, x) = (2, 1) => open
  select * from a where (t, id) > (1, 2) => open
  select * from a where t not in (1) => open
  select * from a where t = all('{}') => open
  select * from a where t = any(array[1, 2]) => pinned 1 2
  select * from a where t = any('{1, "2",NULL}'::int8[]) => pinned 1 2
  select * from a where t is not distinct from 1 => open
  select "public"."a"."x" from "public"."a" where "public"."a"."t" = 4 => pinned 4
  select * from a where t = 1 and x = (select max(x) from a) => open
  select * from a where x in (select x from c where t = 1) => open
  select * from b where p in (select id from a where t = 1) => pinned 1
  select * from b where p not in (select id from a where t = 1) => open
  select * from b where p in (select id from a where t = 1 union select 2) => keyed 1 a.id=2
  select * from b where p in (select id from a where t = 1 union select x from g) => open
  select * from a where t = 1 union select * from b => open
  select * from a where t = 1 union select * from b where t = 2 => pinned 1 2
  select * from (select * from a limit 1) a where t = 1 => open
  with a as (select * from a) select * from a where t = 1 => open
  with a as (select 1 t) select * from a => none
  with d as (delete from child where t = 1 returning p) insert into child (p) select p from d on conflict do nothing => pinned 1
  with u as (update c set x = 2 where t = 1 and x = 1 returning x) select from u join a on a.t = u.x => open
  with w as (select id from a where t = 1) select from w join b on b.p = w.id => pinned 1
  with w as (select x as id from a where t = 1) select from w join b on b.p = w.id => open
  with w (x, id) as (select id, x from a where t = 1) select from w join b on b.p = w.id => open
  with w as (select id, x from a where t = 1) select from w v (x, id) join b on b.p = v.id => open
  with w as (select t from a limit 1) select from w where t = 1 => open
  with a as (select 1 t) select * from public.a => open
  with a as (select 1 t) delete from a => open
  with x as (select from a), a as (select 1) select from x => open
  with d as (delete from c returning 1) select * from a where t = 1 => open
  select * from a where exists (select from g where t = 1) => open
  select * from a where exists (select from g where a.t = 1) => pinned 1
  select * from a where t = 1 and exists (select from c where c.t = a.t) => pinned 1
  select * from a where t = 1 and exists (select from c, generate_series(1, 2) a (t) where c.t = a.t) => open
  select * from a where t = 1 and exists (select from c a, (select from b where b.t = a.t) s where a.t = 2) => pinned 1 2
  delete from g where not exists (select from a where a.x = g.x) => open
  update a set x = 2 where t = 1 and x = 1 returning (select count(*) from c where c.t = a.x) => open
  select * from a left join c on a.t = 1 and c.t = a.t => open
  select * from a left join c on c.t = a.t where a.t = 1 => pinned 1
  select * from b left join a on b.p = a.id where a.t = 1 => pinned 1
  select * from b left join a on b.p = a.id left join c on c.t = a.t where c.t = 1 => pinned 1
  select * from b left join a on b.p = a.id and a.t = 1 where b.x = 1 => open
  select * from b left join a on b.p = a.id and a.t = 1 where a.x = 1 or b.x = 1 => open
  select * from b left join a on b.p = a.id and a.t = 1 where a.id is null => open
  select * from a right join c on c.t = 1 and a.t = 1 => open
  select * from a full join c on a.t = 1 and c.t = 1 => open
  select * from a join c using (t) where t = 1 => pinned 1
  select * from a full join c using (t) where t = 1 => open
  select * from a natural right join c where t = 1 => open
  select * from a join c on a.x = c.x where a.t = 1 => open
  select * from a join b on b.p = a.id where a.t = 1 => pinned 1
  select * from a join c on c.p = a.id where a.t = 1 => open
  select * from of_mixed o join mixed m on m.id = o.p where o.t = 1 => open
  select * from child join c on c.id = child.p where c.t = 1 => pinned 1
  select * from a as z (t, id) where t = 1 => open
  select * from a tablesample system (50) repeatable (1) where t = 1 => open
  update a set x = 1 where id = 5 => keyed a.id=5
  select * from b where p = 5 => keyed a.id=5
  select * from c where code = '${UUID}'::uuid => keyed c.code=${UUID}
  select * from c where name = 'slug' => keyed c.name=slug
  select * from c where name = 'slug' and id = 5 => keyed c.id=5
  select * from c where name = 'slug' collate "C" => open
  select * from c where upper(name) = 'SLUG' => open
  select * from c where name::varchar(1) = 's' => open
  select * from c where (name)::varchar = 'slug'::text => keyed c.name=slug
  select * from a where t::bigint = (1) => pinned 1
  select * from a where t::bool::int = 1 => open
  select * from a where t = 1 and x = 1 or t = 2 and (x = 2 or x = 3) => pinned 1 2
  select * from a where t = 1 or id = 5 => keyed 1 a.id=5
  select * from a where (t = 1 or t = 2) and t = 1 => pinned 1
  select * from a where t = 1 or t is null => open
  select * from a, c where a.t = 1 or c.t = 1 => open
  select * from a left join g on a.t = 1 or a.t = 2 => open
  select * from a where 1=0 => pinned
  select * from a where 1=1 => open
  select * from a where 0=0 => open
  select * from a where 1=01 => open
  select * from a where 1=0+1 => open
  select * from a where 1=0.1e1 => open
  select * from a where not 1=0 => open
  select * from a where 0 = 1 or t = 2 => pinned 2
  select * from a where false => pinned
  select * from a where true => open
  select * from a where x in (null) => pinned
  select * from a where x in (null, 1) => open
  select * from a left join c on false => open
  select count(*), (select count(*) from c) from a where false => open
  select * from (select * from a) s where t = 1 => pinned 1
  select * from (select a.* from a, g) s where t = 1 => pinned 1
  select * from (select g.* from a, g) s where t = 1 => open
  select * from (select * from a) s (t, id) where t = 1 => open
  select * from (select u, t from (select t as u, x as t from a) r) s where t = 1 => open
  with r as (select t as u, x as t from a where t = 1), s as (select u, t from r) select from s join c using (t) => open
  select * from (select t, count(*) from a group by t having count(*) > 1) s where t = 1 => pinned 1
  select * from (select distinct t from a) s where t = 1 => pinned 1
  select * from (select distinct on (x) t from a) s where t = 1 => open
  select * from (select t, rank() over (order by x) from a) s where t = 1 => open
  select * from (select t from a offset 1) s where t = 1 => open
  select * from (select t from a for update) s where t = 1 => open
  select * from (select t, take(t) from a) s where t = 1 => open
  select * from (select t, pg_advisory_lock(id) from a) s where t = 1 => open
  select * from (select * from a where t = 1 limit 5) s left join b on b.p = s.id => pinned 1
  select * from (select * from a where t = 1 limit 5) s right join b on b.p = s.id => open
  select (select 1 from (select 1 as t) g, c where c.t = public.g.t) from g => open
  select * from a where exists (select 1 from b where b.p = a.id and b.t = 1 limit 1) => pinned 1
  select * from a where not exists (select 1 from b where b.p = a.id and b.t = 1) => open
  select * from a where exists (select count(*) from b where b.p = a.id and b.t = 1) => open
  select * from a where exists (select b.count from b where b.p = a.id and b.t = 1) => open
  select * from a where exists (select from b where b.p = a.id and b.t = 1 order by count(*)) => open
  select * from a where exists (select from b where b.p = a.id and b.t = 1 having true) => open
  select * from a where exists (select from b where b.p = a.id and b.t = 1 group by ()) => open
  select * from a where x = all (select x from b where b.p = a.id and b.t = 1) => open
  select * from a where t = 1 and (x = 1 or id in (select p from b)) => pinned 1
  select * from a where t = 1 and id in (select p from b limit 1) => open
  select * from a where t = 1 and id not in (select p from b) => open
  select * from a where t = 1 and (id in (select p from b)) is null => open
  select * from a where (x, t) in (values (7, 1), (8, 2)) => pinned 1 2
  select * from a join unnest(array[1, 2]) t using (t) => pinned 1 2
  select * from a, unnest(array[1, 1]) with ordinality u (v, n) where t = n => open
  select * from a, unnest($1::g[], array[1]) u (v, n) where a.t = n => open
  select * from a, (values (1) union values (2)) v (n) where t = n => open
  update a set x = n from (values (1, 7), (2, 8)) v (t, n) where a.t = v.t => pinned 1 2
  update a set x = n from (values (1, 7), (2, 8)) v (t, n) where v.t = 1 => open
  insert into a (x, t) select * from unnest('{7}'::int[], '{1}'::int[]) on conflict (t, id) do nothing => pinned 1
  insert into a (id, t) select * from unnest('{7}'::int[], '{1}'::int[]) on conflict (id) do nothing => open
  insert into a (t, x) select * from generate_series(1, 2), unnest(array[1]) => open
  insert into a (t) overriding user value select * from unnest(array[1]) => open
  insert into a (t) select n + 1 from (values (1)) v (n) => open
  insert into a (t) select n::varchar(1)::int from (values (12)) v (n) => open
  insert into b (p, t) select *, 1 + 1 from unnest(array[1]) => open
  merge into c using (values (1)) v (n) on t = n when matched then delete => pinned 1
  merge into c using (values (1)) v (n) on t = n when not matched by source then delete => open
  merge into c using (values (1)) v (n) on t = n when not matched then insert (t) values (2) => pinned 1 2
  merge into c using g on c.t = 1 when not matched then insert (t) values (t) => open
  merge into c using a on c.t = 1 and a.t = 1 when matched then delete => pinned 1
  merge into c using a on c.t = 1 and a.t = 1 when not matched then insert (t) values (1) => open
  prepare p (int) as select from a, (values ($1)) v (n) where t = n; execute p(4) => open
  select * from c where id = 5 and t = 1 => pinned 1
  insert into a (t, x) values (1, 1), (2, 1) => insert 1 2
  insert into a values (7, 3) => insert 3
  insert into a (t, x) values (1, 1), (default, 1) => open
  insert into a (id, x) values (1, 1) => open
  insert into tenants (name) values ('new') returning t => insert
  insert into tenants values (default, 'new') => insert
  insert into tenants default values => insert
  insert into tenants select * from unnest('{1}'::int[]) => insert 1
  insert into tenants select * from generate_series(1, 2) => open
  insert into child default values => open
  insert into of_two (p, q) values (4, null) => insert mixed.id=4
  insert into of_two (p) values (null) => insert
  select * from of_two where p = 4 => keyed mixed.id=4
  select * from of_two where q = 4 => open
  insert into a (x, p, t) select g.*, 1, 2 from (select 1, 2) g => open
  insert into b (p) values (4) => insert a.id=4
  insert into a (t, x) select 1, x from c => open
  insert into a (t, x) select t, x from c where t = 1 => pinned 1
  insert into a (id, t) values (5, 1) on conflict (t, id) do update set x = 1 => pinned 1
  insert into a (id, t) values (5, 1) on conflict (id) do update set x = 1 => open
  insert into a (id, t) values (5, 1) on conflict on constraint a_pkey do nothing => open
  insert into a (t) values (1) on conflict do nothing => pinned 1
  insert into c (t, name) values (1, 'n') on conflict do nothing => open
  merge into a using g on a.t = 1 when matched then delete => open
  copy a from stdin => open
  copy a to stdout => open
  copy (select * from a where t = 1) to stdout => pinned 1
  declare k cursor for table a => open
  explain analyze delete from a => open
  create temp table copied as table a => open
  select * from v where t = 1 => pinned 1
  select * from sums where t = 1 => pinned 1
  select * from first_rows where t = 1 => open
  select * from ranked where t = 1 => open
  select * from v z (t, id) where t = 1 => open
  update v set x = 1 where t = 1 => open
  select take(4, 5) => pinned 4
  select take(what := 5, who := 4) => pinned 4
  select returns_take(4) => pinned 4
  select takes_both(4, 5) => pinned 4 5
  select takes_next(4) => open
  select calls_take(4) => pinned 4
  select take(t) from c where t = 4 => pinned 4
  select take(x) from c where t = 4 => open
  select hidden(4) => open
  ${Array.from({ length: 8 }, (_, at) => `select changes${at}(4) => open`).join('\n')}
  insert into counting (t, p) values (4, 1) => insert 4
  prepare p (int) as select from a where t = $1; execute p(4) => pinned 4
  prepare p (float) as select from a where t = $1; execute p(4) => open
  prepare p as select from a where t = 1; prepare p as table a; execute p => open
  select * from of_view => open
  select * from of_global => none
  select f() from a where t = 1 => open
  select * from calls_f() => open
  select lies() => open
  select dynamic('select 1') => open
  select folded(1) => open
  select c.total from c where t = 1 => open
  select query_to_xml('table a', true, true, '') => open
  select pure(x), count(*), meridian.now_ms() from a where t = 1 => pinned 1
  select missing() => open
  select * from missing => open
  select * from guarded where t = 1 => open
  select * from watched where t = 1 => pinned 1
  update watched set x = 1 where t = 1 => open
  delete from a where t = 1 => open
  insert into counted default values => open
  select * from twice where t = 1 => open
  select * from public.twice where t = 1 => pinned 1
  select * from other.twice => none
  select * from pg_class, information_schema.tables, meridian.shard => none
  begin; set x = 1; show x; fetch k; prepare p as table a; commit => none
  set x = 1; select * from a => open
  execute p(1) => open
  do $$ begin end $$ => open
  truncate a => open
  create temp table scratch (id int) => none
  alter table jobs add n bigint default f() => open
  select * from a where t = -1 => open
  select * from a where t = 1e+5 => pinned unreadable
  select * from a where t = 1+5 => open
  select * from a where t = 0x10 => pinned unreadable
  select * from a where t = '1'::bigint => pinned 1
  select * from a where t = '12'::varchar(1)::int => open
  select * from a where t = 1.5::int => pinned unreadable
  select * from a where t operator(other.=) 1 => open
  select 'é', "ü" from a where x = 7 and t = 2 => pinned 2
  select * from a where x = 1 -- and t = 1 => open
  select * from a /* /* */ where t = 1 */ => open
  select * from a where x::text = $q$' and t = 1$q$ => open
  select * from a where x::text = E'\' and t = 1 --' => open
  select * from a where x::text = '\' and t = 1 --' => pinned 1
  select * from U&"\0061" => open
  select from where => open`
  .trim()
  .split('\n')
  .map((line) => line.trim().split(' => ') as [string, string])

const repeat = (length: number, item: (n: number) => string, separator: string): string =>
  Array.from({ length }, (_, n) => item(n)).join(separator)
const text = (content: string, type = 0): Bound => ({ value: Buffer.from(content), isBinary: false, type })
const binary = (hex: string, type = 0): Bound => ({ value: Buffer.from(hex, 'hex'), isBinary: true, type })

describe.each(findPostgres())('the analyzer on PostgreSQL $major', (programs) => {
  let server: PostgresServer
  let owner: Database
  let weak: Database
  let catalog: Catalog
  let analyzer: Analyzer
  const read = async (): Promise<Catalog> => parseCatalog((await value<string>(weak, CATALOG_SQL)) ?? '')

  beforeAll(async () => {
    server = await startPostgres({ programs })
    const database = await server.createDatabase('shop', SCHEMA)
    await install(await database.connect(), TABLES, { keyType: 'bigint', adopt: true })
    owner = await database.session('postgres')
    await owner.query(`set session_replication_role = replica; set jit = off; ${CODE}; create role weak`)
    weak = await database.session('postgres')
    await weak.query('set session authorization weak')
    catalog = await read()
    analyzer = new Analyzer(catalog)
  })
  afterAll(() => server[Symbol.asyncDispose]())

  function outcome(sql: string, parameters?: Bound[]): string {
    const analyzed = analyzer.analyze(sql)
    const { reach } = analyzed.analysis
    const named = namedBy(analyzed, parameters)
    if (named === undefined) return reach === 'open' ? reach : `${reach} unreadable`
    const keys = named.lookUps.map((each) => each.replace(/.*"(\w+)" where "(\w+)".*'(.*)'.*/, '$1.$2=$3'))
    return [reach, ...named.tenants.toSorted(), ...keys].join(' ')
  }

  it('reports which tenants a statement can reach', () => {
    expect(CASES.map(([sql]) => `${sql} => ${outcome(sql)}`)).toEqual(CASES.map((each) => each.join(' => ')))
  })

  it.each([
    ['calls', `select ${repeat(1_500, () => 'take(5)', ',')}`],
    ['joins', `select from a ${repeat(600, (n) => `join a a${n} using (id)`, ' ')} where a599.t = 5`],
    [
      'views',
      `select from ${repeat(500, (n) => `v a${n}`, ',')} where ${repeat(499, (n) => `a${n}.t=a${n + 1}.t`, ' and ')}`,
    ],
    ['EXECUTEs', `prepare p as select ${repeat(100, () => 'x', ',')} from a;${'execute p;'.repeat(50)}`],
  ])('leaves a short text with many %s to another thread, and adopts the result', (_, sql) => {
    const brief = new Analyzer(catalog)
    expect(brief.analyzeBriefly(sql)).toBeUndefined()
    expect(brief.analyzeBriefly(`select ${repeat(500, () => 'a.x', ',')} from a where t = 1`)?.analysis.reach).toBe(
      'pinned',
    )
    const whole = analyzer.analyze(sql)
    brief.adopt(structuredClone(whole.analysis))
    expect(brief.analyzeBriefly(sql)).toEqual(whole)
  })

  it('takes as open what it cannot read for sure', () => {
    expect(outcome(`select * from a where t = '1'\n'2'`)).toBe('pinned 12')
    expect(outcome(`select 1${'+1'.repeat(8_000)}`)).toBe('open')
    expect(analyzer.analyze(`select ${'now(), '.repeat(150_000)} 1`).analysis.why).toContain(
      'more than 1048576 characters',
    )
    expect(outcome(`select '${'x'.repeat(100_000)}' from a where t = 1`)).toBe('pinned 1')
    expect(analyzer.analyze(String.raw`select * from a where x::text = '\' and t = 1 --'`, false).analysis.reach).toBe(
      'open',
    )
    expect(outcome('-- nothing')).toBe('none')
  })

  it.each<[string, Bound, string]>([
    ['t = $1', text('7'), 'pinned 7'],
    ['t = $1', text('7.0', 1700), 'pinned unreadable'],
    ['t = $1', { value: null, isBinary: false, type: 0 }, 'pinned'],
    ['t = $1', binary('0007', 21), 'pinned 7'],
    ['t = $1', binary('0000000000000007'), 'pinned 7'],
    ['t = $1', binary('3f800000', 700), 'pinned unreadable'],
    ['t = $1', binary('3f800000'), 'pinned 1065353216'],
    ['$1::float4 > 0 and t = $1', binary('3f800000'), 'pinned unreadable'],
    ['$1::float4 > 0 and t = $1::int', binary('3f800000'), 'open'],
    ['t in (select n::int from (values ($1)) v (n))', text('7'), 'pinned 7'],
    ['t in (select n::int from (values ($1)) v (n))', binary('31323334'), 'pinned unreadable'],
    ['t in (select n::int from (values ($1::int)) v (n))', binary('00000007'), 'pinned 7'],
    ['$1::float4 > 0 and t in (select n::int from (values ($1)) v (n))', text('16777217'), 'open'],
    ['t in (select * from unnest($1::int[]))', text('{7,8}'), 'pinned 7 8'],
    ['t = $2', text('7'), 'pinned unreadable'],
    ['t = any(array[$1, 8]::bigint[])', text('7'), 'pinned 7 8'],
    ['$1 > 0.5 and t = any(array[$1]::bigint[])', text('7'), 'open'],
    ['t = any($1)', text('{7,8}'), 'pinned 7 8'],
    ['t = any($1)', text('{{7},{8}}'), 'pinned unreadable'],
    ['t = any($1)', binary('00000001000000010000001700000002000000010000000400000007ffffffff'), 'pinned 7'],
    ['code = $1', binary(UUID.replaceAll('-', ''), 2950), `keyed c.code=${UUID.replaceAll('-', '')}`],
    ['code = $1', text(`'; drop table a`), 'keyed unreadable'],
  ])('reads the parameter of %s, case %#', (condition, bound, expected) => {
    expect(outcome(`select from c where ${condition}`, [bound])).toBe(expected)
  })

  it.each([
    ['select from a for update skip locked', 'locks tenant, one-owner'],
    ['select from (select from a) s for key share', 'locks tenant, one-owner'],
    ['select from v for update', 'locks tenant, one-owner'],
    ['select from a, g where a.t = 1 for update of a', 'locks tenant'],
    ['select from a, g where a.t = 1 for update', 'locks tenant, locks global, tenant-at-home'],
    ['select from a, of_global o where a.t = 1 for update of o', 'locks global, row-in-copy'],
    ['update of_global set x = 1', 'writes global'],
    ['update a set x = 1', 'writes tenant, rows-of-one-owner'],
    ['update a set t = 1 where id = 1', 'writes tenant, sets the tenant, row-in-copy'],
    ['select count(*) from a', 'complete-copy'],
    ['insert into queued (t) values (1)', 'writes tenant, writes local, uses the local table jobs, tenant-at-home'],
    ['select pg_try_advisory_lock(1)', 'uses an advisory lock'],
    ['select pg_try_advisory_lock(pg_backend_pid())', 'uses an advisory lock, at-home'],
    ['select pg_advisory_unlock_all()', 'uses an advisory lock'],
    [`notify news, 'x'`, 'uses NOTIFY, at-home'],
    ['insert into announced values (1)', 'writes local, uses the local table announced, at-home'],
    ['do $$ begin notify news; end $$', 'complete-copy, at-home'],
    [`do $$ begin execute 'select 1'; perform pg_advisory_lock(1); end $$`, 'one-owner, at-home'],
    ['do $$ begin update g set notify = 1; end $$', 'complete-copy'],
    [`select query_to_xml('select 1', false, true, '')`, 'complete-copy'],
    [`select query_to_xml('select pg_try_advisory_lock(1)', false, true, '')`, 'complete-copy, at-home'],
    ['select lock_by_xml()', 'uses an advisory lock, complete-copy, at-home'],
    ['prepare p as select pg_advisory_xact_lock(1)', 'at-home'],
    [`select nextval('a_id_seq')`, 'one-owner'],
    [`insert into a values (nextval('a_id_seq'), 1)`, 'writes tenant'],
    ['select from a, jobs where t = 1', 'uses the local table jobs, row-in-copy'],
    ['select 1 ### 2', 'complete-copy'],
    ['select by_operator()', 'complete-copy'],
    ['insert into compared default values', 'writes local, uses the local table compared, complete-copy'],
    [`select x, '###' from a where t = 1`, ''],
  ])('knows what else this does: %s', (sql, expected) => {
    const { analysis } = analyzer.analyze(sql)
    const facts = [
      ...[...analysis.writes].map((kind) => `writes ${kind}`),
      ...[...analysis.locks].map((kind) => `locks ${kind}`),
      analysis.regional,
      analysis.setsTenant && 'sets the tenant',
      ...needsOf(analysis).map(({ need }) => need),
    ]
    expect(facts.filter(Boolean).join(', ')).toBe(expected)
  })

  it.each([
    ['select xmin from a where t = 1', 'owner'],
    ['select (a).ctid from a where t = 1', 'owner'],
    ['select xmax(a) from a where t = 1', 'owner'],
    [`delete from a where ctid = '(0,1)'`, 'owner'],
    ['select from a, unnest($1::tid[]) given (ctid) where a.ctid = given.ctid', 'owner'],
    ['select version from versions', 'owner'],
    ['select ctid from a tablesample system (5)', 'owner'],
    ['select txid_current() from a where t = 1', 'owner'],
    ['select g.xmin from g, a', 'home'],
    ['table totals', 'home'],
    ['refresh materialized view totals', 'home'],
    ['table of_jobs', 'copy'],
    ['select xmin from pg_class', 'copy'],
    ['select tableoid::regclass, now(), random(), to_jsonb(a), pg_get_userbyid(10) from a', 'copy'],
    ['delete from c where ctid in (select ctid from c limit 5)', 'copy'],
    ['delete from c where ctid = any(array(select ctid from c limit 5))', 'copy'],
    ['insert into a (t) values (1) on conflict (id) do update set x = 1 returning xmax = 0', 'copy'],
    ['insert into counting (t, p) values (4, 1)', 'copy'],
    ['lock a in access share mode', 'copy'],
    [`select report('table a')`, 'copy'],
    ...[
      'select take(1)',
      'lock a in share mode',
      'lock v',
      'table held',
      'select lock_all()',
      'select locks_dynamic()',
      'select !!! 1',
      'select from twice for update',
      'insert into ruled values (1)',
      'insert into defaulted default values',
      'update counting set x = 2 where t = 1',
      'do $$ begin perform from a for update; insert into a (t) values (1); end $$',
    ].map((sql) => [sql, 'locks tenant']),
    ['lock g', 'locks global'],
    ['delete from counting where t = 1', 'locks global'],
    ...[
      `select setval('a_id_seq', 1)`,
      `select pg_xact_status('1')`,
      `select dynamic('')`,
      'select pg_temp.f()',
      'execute unknown',
      'select from temporary_view for update',
      String.raw`do E'begin\nexecute current_setting(\'app.job\'); end'`,
      `do language plperl ''`,
    ].map((sql) => [sql, 'unproven']),
  ])('allows on a copy only what is listed: %s', (sql, expected) => {
    const { locks, ownerOnly, homeOnly, unproven } = analyzer.analyze(sql).analysis
    const found = [
      locks.size > 0 && `locks ${[...locks].join()}`,
      ownerOnly && 'owner',
      homeOnly && 'home',
      unproven && 'unproven',
    ]
    expect(found.find(Boolean) ?? 'copy').toBe(expected)
  })

  it('knows all system columns, and allows no function that changes the server', async () => {
    const columns = `select array_agg(attname::text) from pg_attribute where attrelid = 'a'::regclass and attnum < 0`
    expect(new Set(await value<string[]>(owner, columns))).toEqual(SYSTEM_COLUMNS)
    // PostgreSQL marks a function that writes as volatile and unsafe for parallel workers.
    const writers = await rows<{ name: string }>(
      owner,
      `select distinct proname as name from pg_proc where oid < 16384 and provolatile = 'v' and proparallel = 'u' order by 1`,
    )
    const allowed = writers
      .map(({ name }) => name)
      .filter((name) => /anywhere|server/.test(classOfFunction(name) ?? ''))
    const readers = /^(?:currval|lastval|set_config|pg_get_sequence_data|pg_sequence_last_value)$/
    expect(allowed.filter((name) => !readers.test(name))).toEqual([])
    // The other functions that are not listed administer or inspect a server.
    const unlisted = [...catalog.mutableFunctions].filter((name) => classOfFunction(name) === undefined)
    expect(unlisted.filter((name) => !/^(?:pg|binary_upgrade|brin|gin|fmgr|plpgsql)_/.test(name)).toSorted()).toEqual([
      'amvalidate',
      'currtid2',
      'setval',
      'txid_status',
    ])
  })

  it.each([
    ['weak', 'table secured', '7'],
    ['weak', 'update secured set x = 1 where id = 5', '7'],
    ['weak', 'table as_reader', '7'],
    ['weak', 'table as_owner', undefined],
    ['weak', 'select as_definer()', undefined],
    ['weak', 'lock secured', undefined],
    ['weak', 'set app.tenant = 8; table secured', undefined],
    ['weak', `select set_config('app.tenant', '8', true) from secured`, undefined],
    ['weak', 'select from a where t = named()', undefined],
    ['weak', 'select of_named()', undefined],
    ['weak', 'select of_eight()', undefined],
    ['weak', 'select as_auditor()', undefined],
    ['weak', 'select tuned()', '7'],
    ['weak', `select from a where t = current_setting('application_name')::int`, '7'],
    ['weak', `select renames() from a where t = current_setting('application_name')::int`, undefined],
    ['auditor', 'table secured', undefined],
    ['postgres', 'table secured', undefined],
    ['postgres', `select from a where t = current_setting('app.tenant')::int`, '7'],
    ['postgres', `select from a where t = current_setting('app.tenant')::int + 1`, undefined],
    ['postgres', `select from a where t = current_setting('app.tenant')::int or x = 1`, undefined],
  ])('finds the tenant in a setting, for the role %s: %s', async (role, sql, expected) => {
    const { analysis, literals } = analyzer.analyze(sql)
    const narrowed = { ...analysis, ...analysis.bySettings }
    const settings = new Map<string, string | undefined>()
    await owner.query(`begin; set local role ${role}; set local app.tenant = 7; set local application_name = 7`)
    for (const query of narrowed.pins.flatMap((pin) => settingQueries(pin, literals)))
      settings.set(query, await value<string>(owner, query))
    await owner.query('rollback')
    expect(namedBy({ analysis: narrowed, literals }, [], settings)?.tenants.join()).toBe(expected)
  })

  /** Runs checks against a changed schema, and rolls the change back. */
  async function withSchema(change: string, check: () => void): Promise<void> {
    const usual = analyzer
    try {
      await owner.query(`begin; ${change}`)
      analyzer = new Analyzer(parseCatalog((await value<string>(owner, CATALOG_SQL)) ?? ''))
      check()
    } finally {
      analyzer = usual
      await owner.query('rollback')
    }
  }

  it('needs only the owner of the tenant beside common extensions, triggers, defaults and views', () =>
    withSchema(ORDINARY_SCHEMA, () => {
      for (const sql of [
        `insert into c (t, email) values (1, 'a')`,
        `update c set tags = tags || hstore('a', 'b'), name = crypt('a', gen_salt('bf')) where t = 1 and email = 'A'`,
        `delete from c where t = 1 and path <@ 'a.b' and nlevel(path) > 1`,
        `select similarity(unaccent(name), 'a'), set_limit(0.5), x <-> 3, sort(array[x]) from c where t = 1 and name % 'a' for update`,
        `select max(email), uuid_generate_v1mc() from contacts where t = 1`,
      ])
        expect([outcome(sql).split(' ')[1], needsOf(analyzer.analyze(sql).analysis)], sql).toEqual(['1', []])
    }))

  it('distrusts only the comparisons that an operator of the application may take over', async () => {
    const operator = (left: string, right: string, body = 'true'): string => `
      create function same(${left}, ${right}) returns boolean language sql return ${body};
      create operator = (function = same, leftarg = ${left}, rightarg = ${right});`
    await withSchema(operator('json', 'json') + operator('int', 'text') + operator('uuid', 'uuid'), () => {
      expect(outcome('select from a where t = 1')).toBe('pinned 1')
      expect(outcome('select from a where t = $1', [text('1')])).toBe('pinned 1')
      expect(outcome('select from a where t = $1', [text('1', 25)])).toBe('pinned unreadable')
      expect(outcome(`select from c where code = '${UUID}'`)).toBe('open')
    })
    await withSchema(operator('int', 'bigint'), () => expect(outcome('select from a where t = 1')).toBe('open'))
    await withSchema(operator('json', 'json', 'take(1) > 0'), () =>
      expect([...analyzer.analyze('select $1::json = $2').analysis.locks]).toEqual(['tenant']),
    )
  })

  it('trusts neither a reusable key of NEW, nor an unnest of the application', () =>
    withSchema(
      `create function by_name() returns trigger language plpgsql as $$ begin perform from c where name = new.name; return new; end $$;
       create function by_id() returns trigger language plpgsql as $$ begin perform from c where id = new.id; return new; end $$;
       create trigger by_name before insert on c for each row execute function by_name();
       create trigger by_id before update on c for each row execute function by_id();
       create function other.unnest(int[]) returns int language sql return 2`,
      () => {
        expect(outcome(`insert into c (t, name) values (1, 'taken')`)).toBe('open')
        expect(outcome('update c set x = 1 where t = 1')).toBe('pinned 1')
        expect(outcome('insert into a (t) select * from unnest(array[1])')).toBe('open')
      },
    ))

  it("lets a child's trigger update a parent that may be global, but not lock it", () =>
    withSchema(
      `create function touch() returns trigger language plpgsql as $$ begin update mixed set t = t where id = new.p; return new; end $$;
       create function hold() returns trigger language plpgsql as $$ begin perform from mixed where id = old.p for share; return old; end $$;
       create trigger touch after update on of_two for each row execute function touch();
       create trigger hold before delete on of_two for each row execute function hold()`,
      () => {
        expect(outcome('update of_two set q = null where t = 1')).toBe('pinned 1')
        expect(outcome('delete from of_two where t = 1')).toBe('open')
      },
    ))

  it('finds the writes that a stale copy would skip', () => {
    expect(analyzer.analyze('insert into g values (1) on conflict do nothing').analysis.searchesGlobal).toBe(true)
    expect(analyzer.analyze('delete from temporary_view').analysis).toMatchObject({
      needsLatest: true,
      bySettings: { needsLatest: false },
    })
  })

  it('gives SQL that finds the tenant of a key', async () => {
    const { lookUps = [] } = namedBy(analyzer.analyze('select from b where p in (4, 99)')) ?? {}
    expect([await value(owner, lookUps[0] ?? ''), await value(owner, lookUps[1] ?? '')]).toEqual(['2', undefined])
  })

  it('keeps one analysis for a shape, until newer ones need the room', () => {
    const small = new Analyzer(catalog, 10_000)
    const { analysis } = small.analyze(`select 'a' from a where t = 1 /* one */`)
    expect(small.analyze(`select 'b' from a where t = 22 /* two */`).analysis).toBe(analysis)
    for (let n = 0; n < 10; n += 1) small.analyze(`select x${n}`)
    expect(small.analyze(`select 'a' from a where t = 1 /* one */`).analysis).not.toBe(analysis)
  })

  it('counts statements without their literals and comments, and no flood hides a row lock', () => {
    let nowMs = 0
    const seen = new SeenStatements(() => nowMs)
    const note = (sql: string): void => seen.note(analyzer.analyze(sql).analysis)
    note(`select from a where x in (7, 8) /* secret */ for update`)
    note(`select from a where x in ('9')  for update`)
    note('select from a where t = 1')
    for (let n = 0; n < 200; n += 1) for (let call = 0; call < 3; call += 1) note(`select x${n} from a`)
    expect(seen.list()).toHaveLength(101)
    expect(seen.list().at(-1)).toEqual({
      text: 'select from a where x in (?) for update',
      need: 'one-owner',
      why: 'locks rows, and does not confine a to a tenant, by t or by a key',
      dependsOnRows: true,
      remedies: [],
      calls: 2,
      agoMs: 0,
    })
    nowMs += 9 * 24 * 3_600_000
    expect(seen.list()).toEqual([])
  })

  it('notices DDL by the stamp, and doubts all expressions once a domain reads tenant rows', async () => {
    const stamps = [await value(weak, CATALOG_FINGERPRINT_SQL)]
    for (const change of [
      'create temp table scratch (id serial primary key)',
      'alter table jobs rename id to number',
      `create or replace function pure(int) returns int language sql return 1`,
      'create domain checked as int check (value < f())',
    ]) {
      await owner.query(change)
      stamps.push(await value(weak, CATALOG_FINGERPRINT_SQL))
    }
    expect(stamps.map((stamp) => stamps.indexOf(stamp))).toEqual([0, 0, 2, 3, 4])
    const doubting = new Analyzer(await read())
    expect(doubting.analyze('select 1').analysis.why).toBe('may run the domain checked, which may use a')
    await owner.query('create domain locking as int check (take(value) > 0)')
    expect([...new Analyzer(await read()).analyze('select 1::locking').analysis.locks]).toEqual(['tenant'])
    expect(doubting.analyze('commit').analysis.reach).toBe('none')
  })

  it('confines only statements whose answer and effect stay when the rows of other tenants are gone', async () => {
    const random = seededRandom(seedOf('soundness'))
    const [confined, open] = [[] as string[], [] as string[]]
    while (confined.length < 500) {
      const sql = randomStatement(random, random.int(4) === 0)
      const found = outcome(sql)
      // The rows 3 and 6 of a and b belong to tenant 1.
      if (/^(pinned|keyed|insert)( 1| [ab]\.id=3)*$/.test(found)) confined.push(sql)
      else if (found === 'open' && open.length < 100) open.push(sql)
    }
    const answers = async (statements: string[]): Promise<(string | null)[]> =>
      (await value<string[]>(
        owner,
        `select array[${statements.map((sql) => `pg_temp.answer($q$${sql}$q$)`).join()}]`,
      )) ?? []
    await owner.query(`begin; analyze a, b, c, g; ${ANSWER}`)
    const [whole, wholeOpen] = [await answers(confined), await answers(open)]
    await owner.query('delete from a where t <> 1; delete from b where t <> 1; delete from c where t <> 1')
    const [part, partOpen] = [await answers(confined), await answers(open)]
    await owner.query('rollback')
    expect(confined.filter((_, at) => whole[at] !== part[at])).toEqual([])
    expect(confined.filter((_, at) => /wrote tenant [^1]/.test(whole[at] ?? ''))).toEqual([])
    // The comparison can fail: some statements that are not confined do give another result.
    expect(whole.filter((answer) => answer !== null).length).toBeGreaterThan(50)
    expect(open.filter((_, at) => wholeOpen[at] !== partOpen[at]).length).toBeGreaterThan(2)
  })

  it('finds by probes all tenants whose rows matter to an open statement', async () => {
    const random = seededRandom(seedOf('probes'))
    const areHere = (tenants) => !tenants.includes('3')
    const askHere = (queries) =>
      value(owner, `select array[${queries.map((sql) => `(${sql})::text`).join()}]`).then((all) =>
        all.map((each) => each ?? undefined),
      )
    // This database stands for all owners.
    const databases = { askHere, askOthers: async () => [], areHere, canGoTo: () => false }
    await owner.query(`begin; analyze a, b, c, g; ${ANSWER}`)
    const local: string[] = []
    while (local.length < 200) {
      const sql = randomStatement(random, random.int(4) === 0)
      const analyzed = analyzer.analyze(sql)
      const tenants = analyzed.analysis.reach === 'open' && (await new Probing(analyzed, [], databases).findTenants())
      if (tenants && areHere(tenants)) local.push(sql)
    }
    const answers = () => value(owner, `select array[${local.map((sql) => `pg_temp.answer($q$${sql}$q$)`).join()}]`)
    const whole = await answers()
    await owner.query('delete from a where t = 3; delete from b where t = 3; delete from c where t = 3')
    const part = await answers()
    await owner.query('rollback')
    expect(local.filter((_, at) => whole[at] !== part[at] || /wrote tenant 3/.test(whole[at]))).toEqual([])
    expect(whole.filter((answer) => answer !== null).length).toBeGreaterThan(5)
  })
})
