import { expect, it } from 'vitest'
import { readTypeQuery } from './type-query.ts'

/** Lists the parameters and literals that are taken for type OIDs. An uncertain one gets a question mark. */
const valuesOf = (sql: string): string[] =>
  readTypeQuery(sql).values.map(
    (each) => ('text' in each ? each.text : `$${each.parameter + 1}`) + (each.isCertain ? '' : '?'),
  )

it.each([
  ['select typname from pg_type where oid = $1', ['$1']],
  ['select 1 from pg_catalog.pg_type t where $2::oid = t.typelem and t.typlen = $1', ['$2']],
  [`select 'ä' from pg_type where oid in (17000, '17001') and typlen < 17002`, ['17000', '17001']],
  [
    'select 1 from pg_type t join pg_namespace n on n.oid = typnamespace where t.oid = any($1::oid[]) and n.oid = $2',
    ['$1'],
  ],
  ['select 1 from (select t.oid from pg_type t, pg_class c where c.oid = typrelid) s where s.oid = $1', ['$1']],
  ['select $1::oid::regtype, format_type($2, $3), $4::text::regtype', ['$1', '$2']],
  ['select attname from pg_attribute where attrelid = $1 and atttypid <> $2', ['$2']],
  ['with accounts as (select oid from pg_type) select 1 from accounts a where a.oid = $1', ['$1']],
  // These numbers are the application's values, and not type OIDs.
  ['update accounts set balance = $1 where id = 17000 and exists (select from pg_type)', []],
  ['select 1 from orders o, pg_type t where o.oid = $1', []],
  ['select 1 from pg_class c, pg_type where c.oid = 17000', []],
  ['select 1 from pg_type where oid = 17000 + 1', []],
  // These numbers may or may not be type OIDs.
  ['select 1 from orders where oid = 17000 and exists (select from pg_type)', ['17000?']],
  ['with orders as (select * from orders) select 1 from orders, pg_type where oid = $1', ['$1?']],
  ['select $1 from pg_type where oid = $1', ['$1?']],
  ['select 1 from pg_type, my_rows() where oid = $1', ['$1?']],
  ['select 1 from (select c.oid from pg_class c union select t.oid from pg_type t) s where s.oid = $1', ['$1?']],
  ['with d as (delete from accounts returning 1) select 1 from pg_type where oid = $1', ['$1?']],
  ['insert into accounts values ($1::regtype::oid)', ['$1?']],
  ['select 1 from pg_type where oid = $$17000$$', ['17000?']],
])('%s names types by %j', (sql, values) => expect(valuesOf(sql).toSorted()).toEqual(values))

it.each([
  ['select $1::text::regtype::oid', true],
  ['select array_agg(atttypid), coalesce(max(attrelid), 0::oid) from pg_attribute', true],
  ['select max(picture) from accounts, pg_type', false],
  ['select 17000::oid from pg_type', false],
  ['select (9000 + 8000)::oid from pg_type', false],
  ['select $1::oid from pg_type', false],
  ['select lo_create(0) from pg_type', false],
])('%s has its OIDs from the catalog: %s', (sql, isPure) => expect(readTypeQuery(sql).isPure).toBe(isPure))

it('follows an OID that is cast in the result, and no other', () => {
  expect(readTypeQuery('select typname, oid::int, oid::regtype::text from pg_type')).toMatchObject({
    castColumns: [1],
    losesOids: false,
  })
  expect(readTypeQuery('select oid::int + 1 from pg_type').losesOids).toBe(true)
  expect(readTypeQuery('select *, oid::int from pg_type').losesOids).toBe(true)
})
