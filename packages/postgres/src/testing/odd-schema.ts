import { quoteName } from '../db/quoting.ts'

/** Aliases and variables of Meridian's SQL. They become column names, as do keywords and names that break quoting. */
const WORDS = 't r s c p k e g a b c_ new old found key tenant asked rows walk sample data digest part bucket text name'
const NAMES = [
  ...WORDS.split(' '),
  'relation',
  'image',
  'given',
  'refused',
  'gone',
  'select',
  'a b',
  'q"\'',
  '%s %1$I',
  '$$',
  '$1',
  '\\',
]
const ODD = NAMES.map((name) => `${quoteName(name)} int default 1`).join(', ')
/** Columns whose types have no `=` operator, or whose values `jsonb` cannot represent. */
const VALUES = `j json default '{"a": "\\u0000"}', js json[] default array['"\\u0000"'::json], at point default '(1,2)',
  moods "my types".mood[] default '{sad}', n int default 0`

/**
 * A test schema that is valid, but as hard on generated SQL as possible. No extension is on the search path. `tables`
 * are sharded by the tenant column `$t %`, and the `global` table of people is replicated to every region. Tenants 1
 * and 20 have a row in each sharded table for each of the two people.
 */
export const ODD_SCHEMA = {
  schema: `create schema "my types"; grant usage on schema "my types" to public;
    create extension citext schema "my types"; create extension ltree schema "my types"; create extension hstore schema "my types";
    create type "my types".mood as enum ('sad', 'glad'); create domain "my types".mail as "my types".citext;
    create table "P $$ %s" (mail "my types".mail primary key, path "my types".ltree unique, tags "my types".hstore unique,
      days daterange unique, ${ODD}, ${VALUES});
    create table t ("$t %" int not null, path "my types".ltree references "P $$ %s" (path) on delete cascade, mood "my types".mood default 'sad',
      ids int[] default '[2:3]={1,2}', ${ODD}, ${VALUES}, primary key ("$t %", path, mood, ids));
    create table c ("$t %" int not null, id "my types".hstore, mail "my types".citext references "P $$ %s" on delete set default,
      tags "my types".hstore references "P $$ %s" (tags) on delete set null, days daterange references "P $$ %s" (days) on delete set null,
      ${ODD}, ${VALUES}, primary key ("$t %", id))`,
  rows: `insert into "P $$ %s" (mail, path, tags, days) values ('Ann', 'a.b', 'x=>1', '[2020-01-02,)'), ('Bo', 'b', 'x=>2', '[2020-02-01,)');
    insert into t ("$t %", path) select number, path from "P $$ %s", unnest('{1,20}'::int[]) number;
    insert into c ("$t %", id, mail, tags, days) select number, tags, upper(mail::text), tags, days from "P $$ %s", unnest('{1,20}'::int[]) number`,
  column: '$t %',
  tables: ['t', 'c'],
  global: ['P $$ %s'],
}
