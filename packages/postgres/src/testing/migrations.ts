import type { Migration } from '../schema/apply/folder.ts'

// Fixtures for the tests of schema changes.

/** Builds a migration as if it were read from `V2__test.sql`, and from the undo script `U2__test.sql`. */
export function migrationOf(up: string, down?: string): Migration {
  const script = (file: string, text: string) => ({ file, text, hasPlaceholders: true })
  return {
    label: '2',
    name: 'V2__test.sql',
    checksum: '',
    description: 'test',
    up: script('V2__test.sql', up),
    down: down === undefined ? undefined : script('U2__test.sql', down),
  }
}

/**
 * A sample schema. Its `-- meridian:` comments are directives for the migration planner: `shared` marks a table that is
 * filled alike in every region, and `tenant=` names the column by which rows are sharded.
 */
export const SHOP_SQL = `
  create type mood as enum ('sad', 'glad');
  create function touch() returns trigger language plpgsql as $$ begin return new; end $$;
  -- meridian: shared
  create table countries (code text primary key, name varchar(20), rank serial, since timestamp);
  -- meridian: tenant=tenant_id
  create table accounts (tenant_id bigint, id integer, note varchar(20), balance integer not null default 0,
    opened timestamp, country text references countries, primary key (tenant_id, id));
  create index accounts_note on accounts (note);
  create table payments (tenant_id bigint, id bigint generated always as identity, account integer, amount bigint check (amount > 0),
    primary key (tenant_id, id), foreign key (tenant_id, account) references accounts on delete cascade);
  create table log (tenant_id bigint not null, at date, line text) partition by range (at);
  alter table log replica identity full;
  create table log_old partition of log for values from (minvalue) to ('2020-01-01');`
