import { rangeId, shardId, spanOfTenant, token } from '@meridian/topology'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { rows, value } from '../db/connection.ts'
import { tablesFile } from '../db/tables-file.ts'
import { refreshClaimed } from '../setup/install/claims.ts'
import { install } from '../setup/install/install.ts'
import { uninstall } from '../setup/install/uninstall.ts'
import { doubtClaimsAfter, readClaimDoubts } from '../stored/claims/doubts.ts'
import { CLAIMS_ON } from '../stored/claims/settings.ts'
import { closeShard, freezeShard, openShard } from '../stored/fence/fence.ts'
import { startPostgres } from '../testing/index.ts'
import { repairClaims } from './repair.ts'
import { readClaimStates } from './states.ts'

// One database is the home, and owns all tenants except -1, which stands for a tenant of another region.

/** A column type, an index, a value, an equal value, and a different one. */
const FORMS = [
  ['varchar(9)', '(v)', `'a'`, `'a'`, `'A'`],
  ['text collate "POSIX"', '(lower(v) text_pattern_ops desc)', `'a'`, `'A'`, `'b'`],
  ['citext', '(v)', `'a'`, `'A'`, `'b'`],
  ['bpchar', '(v)', `'a'`, `'a '`, `' a'`],
  ['numeric', '(v)', '1.0', '1.00', '10'],
  ['bigint', '(v)', '1', '1', '4294967296'],
  ['timestamptz', '(v)', `'2020-01-01 1:00+1'`, `'2020-01-01 0:00Z'`, `'2020-01-01 1:00Z'`],
  ['mood', '(v)', `'up'`, `'up'`, `'down'`],
  ['bytea', '(v)', `'a'`, `'\\x61'`, 'null'],
  ['text', '(v) nulls not distinct', 'null', 'null', `'NULL'`],
  ['text', `(left(v, 1), length(v)) where v not like '%x'`, `'ab'`, `'ac'`, `'ax'`],
].map(([type, index, ...values], at) => ({ table: `f${at}`, type, index, values }))

const SCHEMA = `create extension citext; create type mood as enum ('up', 'down'); create table plans (id int primary key);
  create table events (tenant int not null, id serial primary key, slug text unique deferrable, score float8 unique, unique (id, tenant));
  create table talks (tenant int, event int, name text, foreign key (event, tenant) references events (id, tenant), unique (event, name));
  create unique index on talks (name) where tenant is null;
  create table "Odd %s" (tenant bigint not null, "v %" int unique) partition by hash ("v %");
  create table part partition of "Odd %s" for values with (modulus 1, remainder 0);
  ${FORMS.map(({ table, type, index }) => `create table ${table} (tenant bigint not null, v ${type}); create unique index ${table}_v on ${table} ${index}`).join(';')}`

let server, database, db, app
beforeAll(async () => {
  server = await startPostgres()
  database = await server.createDatabase('shop', SCHEMA)
  ;[db, app] = [await database.connect(), await database.session('app')]
  await db.query('alter default privileges grant select on tables to public')
  const tables = ['events', 'talks', 'Odd %s', ...FORMS.map(({ table }) => table)]
  const file = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables, global: ['plans'] })
  await install(db, file, { keyType: 'bigint', adopt: true, claims: CLAIMS_ON })
  await refreshClaimed(db)
  await db.query(`insert into meridian.claim values ('', gen_random_uuid())`)
})
afterAll(() => server[Symbol.asyncDispose]())

const claimants = (index) =>
  value(db, 'select array(select tenant::int from meridian.claim where index_name = $1 order by 1)', [index])

it('claims only the indexes in which two tenants can conflict, and names those that it cannot hash', async () => {
  const states = (await readClaimStates(db)).filter(({ index }) => !/^f\d/.test(index))
  expect(Object.fromEntries(states.map(({ index, state }) => [index, state]))).toEqual({
    '"Odd %s_v %_key"': 'filling',
    events_score_key: 'unprotected',
    events_slug_key: 'filling',
  })
})

it.each(FORMS)('follows the equality of $type in $index', async ({ table, values: [first, same, other] }) => {
  const index = `${table}_v`
  await app.query(
    `set timezone = 'Asia/Tokyo'; set bytea_output = escape; insert into ${table} values (1, ${first}); reset all`,
  )
  expect(await repairClaims(db, db, index)).toMatchObject({ changes: 0, duplicates: 0 })
  await db.query('update meridian.claim set tenant = -1 where index_name = $1', [index])
  expect(await repairClaims(db, db, index)).toEqual({ changes: 0, duplicates: 1, example: ['1', '-1'] })
  await app.query(`delete from ${table}`)
  const error = { code: '23505', constraint: index, table, schema: 'public' }
  await expect(app.query(`insert into ${table} values (2, ${same})`)).rejects.toMatchObject(error)
  await app.query(`insert into ${table} values (2, ${other})`)
  await expect(app.query(`update ${table} set v = ${same}`)).rejects.toMatchObject(error)
})

it('keeps the claims through a swap, a passing duplicate, a change of tenant and a delete, and counts no mixed write', async () => {
  for (const [sql, wanted] of [
    [`insert into events (tenant, slug) values (1, 'a'), (2, 'b'), (3, null)`, [1, 2]],
    [`update events set slug = translate(slug, 'ab', 'ba')`, [1, 2]],
    [
      `set constraints all deferred; insert into events (tenant, slug) values (4, 'a'); delete from events where tenant = 4`,
      [1, 2],
    ],
    ['update events set tenant = 5 where tenant = 1', [2, 5]],
    ['delete from events where tenant = 2', [5]],
  ]) {
    await app.query(sql)
    expect(await claimants('events_slug_key'), sql).toEqual(wanted)
    expect((await repairClaims(db, db, 'events_slug_key')).changes, sql).toBe(0)
  }
  expect(await rows(db, 'table meridian.mixed_write')).toEqual([])
})

it('takes writes after DDL by hand, and repairs their claims', async () => {
  const index = '"Odd %s_v %_key"'
  await app.query('insert into part values (1, 1), (2, 2)')
  await db.query('alter table public."Odd %s" rename "v %" to w')
  await app.query(
    'insert into part values (3, 3); delete from part where w = 1; update part set tenant = 4 where w = 2',
  )
  await refreshClaimed(db)
  expect((await repairClaims(db, db, index)).changes).toBe(3)
  expect(await claimants(index)).toEqual([3, 4])
})

it.each(['text', 'uuid'])('claims for %s tenants, and forgets a dropped index', async (keyType) => {
  const other = await server.createDatabase(
    `of_${keyType}`,
    `create table t (tenant ${keyType}, v int constraint once unique)`,
  )
  const own = await other.connect()
  await install(own, tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['t'] }), {
    keyType,
    adopt: true,
    claims: CLAIMS_ON,
  })
  await refreshClaimed(own)
  await own.query(`insert into public.t values (gen_random_uuid(), 1); insert into meridian.claim values ('', gen_random_uuid());
    insert into public.t values (gen_random_uuid(), 2), (null, 3)`)
  expect((await repairClaims(own, own, 'once')).changes).toBe(1)
  await own.query('alter table public.t drop v; delete from public.t')
  await refreshClaimed(own)
  expect((await repairClaims(own, own, 'once')).changes).toBe(3)
})

const SHARD = shardId(rangeId(1), 0)
const open = (tenant: number) =>
  openShard(db, { id: SHARD, range: spanOfTenant('bigint', String(tenant)), token: token(1, 1) }, () => 600_000)

it('leaves the claims of a frozen tenant alone, because its next owner may have made them', async () => {
  await open(20)
  await app.query(`insert into events (tenant, slug) values (20, 'moved')`)
  await db.query(
    `alter table public.events disable trigger "Meridian_claim"; delete from public.events where tenant = 20;`,
  )
  await db.query('alter table public.events enable trigger "Meridian_claim"')
  await freezeShard(db, SHARD)
  expect((await repairClaims(db, db, 'events_slug_key')).changes).toBe(0)
  await expect(app.query(`insert into events (tenant, slug) values (6, 'moved')`)).rejects.toMatchObject({
    code: '40001',
  })
  await open(20)
  await app.query(`insert into events (tenant, slug) values (6, 'moved')`)
  expect(await claimants('events_slug_key')).toEqual([5, 6])
})

it('claims for a running writer whose shard is closed', async () => {
  await app.query(`begin; insert into events (tenant) values (20)`)
  await closeShard(db, SHARD)
  await app.query(`insert into events (tenant, slug) values (20, 'closed')`)
  const locked = `select true from pg_locks where relation = 'meridian.claim'::regclass and mode = 'RowExclusiveLock'`
  expect(await value(db, locked)).toBe(true)
  await app.query('rollback')
})

it('accepts no new claim after a promotion, but does after a restart', async () => {
  await db.query(`insert into meridian.boot (id, standing, timeline, ended_ms)
    values ('restarted', 'resumed', meridian.timeline(), 1), ('promoted', 'resumed', 'earlier', 2)`)
  for (const boot of ['restarted', 'promoted']) await doubtClaimsAfter(db, { boot }, true)
  expect(await readClaimDoubts(db)).toMatchObject([{ sinceMs: 2 }])
  const refused = app.query(`insert into events (tenant, slug) values (7, 'new')`)
  await expect(refused).rejects.toMatchObject({ code: '40001', message: 'meridian: CLAIMS_IN_DOUBT' })
  await app.query('delete from events where tenant = 6')
  await db.query('delete from meridian.claim_doubt')
})

it('hides the key from a role that owns no table, and can be uninstalled', async () => {
  expect(await value(db, `select has_table_privilege('public', 'meridian.claim', 'select')`)).toBe(false)
  await uninstall(db)
  await app.query(`insert into f0 values (1, 'a')`)
})
