/**
 * An application that was not made for sharding: global users, tenants with a slug, children two levels down, built-in rows
 * without a tenant, a queue, a history of migrations, a table without a key, an extension, and names that need quotes.
 */
export const STUDIO = `
create extension citext;
create type state as enum ('open', 'done');
create table users (id serial primary key, email citext not null unique);
create table sessions (token text primary key, user_id int not null references users on delete cascade);
create table teams (id bigserial primary key, slug text not null unique);
create table boards (id bigserial primary key, team_id bigint not null references teams on delete cascade, author int references users on delete set null);
create table cards (id bigserial primary key, board_id bigint not null references boards on delete cascade, state state not null default 'open');
create table "it's: a #""note"".
\\\u202e" (id uuid primary key default gen_random_uuid(), "card, id" bigint not null references cards on delete cascade);
create table themes (id serial primary key, team_id bigint references teams on delete cascade, name text);
create table "null" (team_id bigint not null, at timestamptz not null default now());
create table jobs (id bigserial primary key, attempts int not null default 0);
create table schema_migrations (id serial primary key, version text not null);
create view open_cards as select id from cards where state = 'open';
insert into users (email) values ('a@example.com'), ('b@example.com');
insert into sessions values ('t', 1);
insert into teams (slug) values ('red'), ('blue');
insert into boards (team_id, author) values (1, 1), (2, 2);
insert into cards (board_id) values (1), (2), (2);
insert into themes (team_id, name) values (null, 'built in'), (2, 'own');
insert into "null" values (2);
insert into jobs default values;
insert into schema_migrations (version) values ('1'), ('2')`

/** What the application does for team 2, whose board is 2. */
export const STUDIO_WRITE = `with card as (insert into cards (board_id) values (2) returning id)
  update themes set name = (select id::text from card) where team_id = 2`
