-- The application of the routing cases. Tenants 1, 2 and 57 have one account each, with the ids 101, 102 and 157.

-- Global tables
create table people (id bigint primary key, name text, favorite bigint);
create table ranks (id int primary key, place int not null unique);
create table audit (id bigserial primary key, what text);

-- Tenant tables. A row of `mails` without a tenant is global.
create table teams (tenant bigserial primary key, name text);
create table accounts (
  tenant bigint,
  id bigint not null unique,
  email text unique,
  balance int not null default 0,
  note text,
  primary key (tenant, id)
);
create table cards (tenant bigint, account bigint references accounts (id), primary key (tenant, account));
create table members (tenant bigint, person bigint references people on delete cascade, primary key (tenant, person));
create table events (tenant bigint, id bigserial, what text, primary key (tenant, id));
create table mails (id int primary key, tenant bigint);
alter table mails replica identity full;
create table labels (tenant bigint, mail int references mails, primary key (tenant, mail));
-- No case commits a change of this table, so the row of tenant 57 always comes first.
create table quotas (tenant bigint primary key, used int);
create table guests (tenant bigint primary key, person bigint references people on delete cascade);
create table secrets (tenant bigint primary key, body text);
alter table secrets enable row level security;
create policy own on secrets using (tenant = current_setting('app.tenant')::bigint);
create table visits (token text, kind int, tenant bigint not null, is_due boolean, primary key (token, kind));
alter table visits replica identity full;
create table logs (id int primary key, tenant bigint, account bigint references accounts (id));
alter table logs replica identity full;

-- A child table with two parents
create table addresses (id bigserial primary key, account bigint references accounts (id), log int references logs);

-- A local table
create table jobs (name text);

create view balances as select tenant, balance from accounts;

create function take_account(wanted bigint) returns int language sql
  as 'select balance from accounts where tenant = wanted for update';

create function run(query text) returns void language plpgsql as 'begin execute query; end';

create function read(query text, out result bigint) stable language plpgsql as 'begin execute query into result; end';

create function announce() returns void language sql as $$ select pg_notify('news', '') $$;

create function write_audit(what text) returns void language sql as 'insert into audit (what) values (what)';

create function audit_farewell() returns trigger language plpgsql
  as $$ begin insert into audit (what) values ('farewell'); return old; end $$;
create trigger farewell before delete on guests for each row execute function audit_farewell();

create function enqueue() returns void language sql as $$ insert into jobs values ('mail') $$;

create function log_in(tenant bigint) returns void language plpgsql
  as $$ begin perform set_config('meridian.key', tenant::text, true); end $$;
