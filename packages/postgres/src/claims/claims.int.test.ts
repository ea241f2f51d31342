import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { rangeId, shardId, spanOfTenant, token } from '@meridian/topology'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { rows, value } from '../db/connection.ts'
import { tablesFile } from '../db/tables-file.ts'
import { check } from '../setup/check/check.ts'
import { refreshClaimed, switchClaims } from '../setup/install/claims.ts'
import { install } from '../setup/install/install.ts'
import { uninstall } from '../setup/install/uninstall.ts'
import { readClaimedIndexes } from '../stored/claims/claimed-writes.ts'
import { doubtClaimsAfter, readClaimDoubts } from '../stored/claims/doubts.ts'
import { claimedIndexNames, CLAIMS_ON, readClaimSettings } from '../stored/claims/settings.ts'
import { closeShard, freezeShard, openShard } from '../stored/fence/fence.ts'
import { SKIP_REASONS, UUID_KEY_REASON } from '../stored/claims/unique-index-sql.ts'
import { startPostgres, TEST_PASSWORD } from '../testing/index.ts'
import { repairClaims } from './repair.ts'
import { readClaimStates, readSkippedIndexes } from './states.ts'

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

/** Another database of the server, with claims. All its tables but `plans` are tenant tables. */
async function claiming(name: string, schema: string, tables: string[], exempt: string[] = [], choices = {}) {
  const other = await server.createDatabase(name, `create table plans (id int primary key); ${schema}`)
  const [own, owner] = [await other.connect(), await other.session('meridian')]
  const file = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables, global: ['plans'], claims: choices })
  const [before] = (await check([own], file)).databases
  await install(own, file, { keyType: 'bigint', adopt: true, claims: { ...CLAIMS_ON, exempt } })
  await refreshClaimed(own)
  await own.query(`insert into meridian.claim values ('', gen_random_uuid())`)
  const states = async () => Object.fromEntries((await readClaimStates(own)).map(({ index, state }) => [index, state]))
  /** Does what the agent does after DDL. The states must not depend on whether it has done so yet. */
  const claimed = async (): Promise<string[]> => {
    const expected = await states()
    await refreshClaimed(own)
    expect(await states()).toEqual(expected)
    return claimedIndexNames(own)
  }
  /** Leaves the invalid index that a concurrent build has while it waits for an older snapshot. */
  const interrupt = async (statement: string): Promise<void> => {
    const reader = await other.session()
    await reader.query('begin isolation level repeatable read; select 1')
    await owner.query(`set lock_timeout = '50ms'`)
    await expect(owner.query(statement)).rejects.toMatchObject({ code: '55P03' })
    await owner.query('reset lock_timeout')
    await reader.end()
  }
  return { own, owner, file, before, states, claimed, interrupt }
}

it('names each unique index that it skips, with the same reason as check before the installation', async () => {
  const { own, before, claimed } = await claiming(
    'skipping',
    `create sequence "it's"; create domain number as bigint default nextval('"it''s"'); create schema "Other";
     create table t (tenant int not null, id uuid constraint uuid primary key default gen_random_uuid(),
       a serial constraint serial unique, b int generated always as identity constraint identity unique, c number constraint domain unique,
       d int default nextval('"it''s"')::int constraint "cast" unique, e text default 'user' || nextval('"it''s"') constraint handle unique,
       f int default nextval('"it''s"') % 1000 constraint repeating unique, g number default 7 constraint overridden unique,
       h text default nextval('"it''s"') constraint text unique, i int generated always as (a / 2) stored constraint halved unique,
       span int4range, constraint own unique (e, tenant), constraint apart exclude using gist (span with &&));
     create table "Other".u (tenant int, t uuid references t, n int, constraint child unique (t, n), constraint "N" unique (n));
     create unique index homely on "Other".u (n) where tenant is null`,
    ['t', 'Other.u'],
  )
  const causes = {
    '"Other".child': 'parent',
    '"Other".homely': 'global',
    '"cast"': 'sequence',
    apart: 'exclusion',
    domain: 'sequence',
    identity: 'sequence',
    own: 'tenant',
    serial: 'sequence',
    uuid: 'uuid',
  }
  const skipped = Object.entries(causes).map(([index, cause]) => ({ index, reason: SKIP_REASONS[cause] }))
  expect(await readSkippedIndexes(own)).toEqual(skipped)
  expect(new Set(before.skippedIndexes)).toEqual(new Set(skipped))
  expect(await claimed()).toEqual(['"Other"."N"', 'halved', 'handle', 'overridden', 'repeating', 'text'])
  const warned = before.findings.filter(({ code }) => code === 'unique-across-tenants')
  expect(warned.map(({ message }) => message.split(' ')[0]).join(' ')).toBe(
    'apart halved handle overridden repeating text N',
  )
  await own.query('insert into "Other".u (tenant, n) values (1, 1)')
  expect(await value(own, `select count(*)::int from meridian.claim where index_name = '"Other"."N"'`)).toBe(1)
})

it('keeps an exemption through renamings and replacements, and gives it to no other index', async () => {
  const { own, owner, states, claimed, interrupt } = await claiming(
    'exempting',
    `create table t (tenant int not null, phone text, mail text constraint mail unique, code text, kind int);
     create unique index phone on t (phone); create unique index token on t (lower(code)) where kind = 1;
     create unique index slug on t (lower(code)) where kind = 2;
     create table p (tenant int not null, v int) partition by hash (v); create unique index v on p (v);
     create table p0 partition of p for values with (modulus 1, remainder 0)`,
    ['t', 'p'],
    ['phone', 'token', 'v'],
  )
  for (const statement of ['reindex table concurrently t', 'reindex index concurrently v']) await interrupt(statement)
  const twins = (await readSkippedIndexes(own)).filter(({ reason }) => reason === SKIP_REASONS.twin)
  expect(twins.map(({ index }) => index).join(' ')).toBe('mail_ccnew p0_v_idx_ccnew phone_ccnew slug_ccnew token_ccnew')
  expect(await claimed()).toEqual(['mail', 'slug'])
  for (const statement of [
    'drop index mail_ccnew, p0_v_idx_ccnew, slug_ccnew, token_ccnew',
    'drop index phone',
    'alter index token rename to token_2',
    'create unique index concurrently phone_2 on t (phone desc) include (kind) where kind > 0',
    'drop index phone_ccnew, phone_2',
    'create unique index phone_3 on t (phone)',
    `alter table t rename to u; alter table u rename phone to mobile; alter table u rename code to word;
     alter index phone_3 rename to mobile; drop index token_2; create unique index token_3 on u (lower(word)) where kind = 1`,
    'create unique index concurrently index_16400 on u (mail)',
    'create unique index v_2 on only p (v)',
    'create unique index concurrently p0_v_2 on p0 (v)',
    'alter index v_2 attach partition p0_v_2; drop index v',
  ]) {
    await owner.query(statement)
    expect(await claimed(), statement).toEqual(['mail', 'slug'])
    expect(Object.values(await states()), statement).not.toContain('unprotected')
  }
  const { exempt } = await readClaimSettings(own)
  expect(exempt).toEqual(expect.arrayContaining(['mobile', 'token_3', 'v_2']))

  await owner.query('alter index slug rename to slug_2; create unique index pair on u (mobile, mail)')
  await switchClaims(own, { ...CLAIMS_ON, exempt: exempt.filter((name) => name !== 'mobile') })
  expect(await claimed()).toEqual(['mail', 'mobile', 'pair', 'slug_2'])
  await owner.query('alter index mobile rename to mobile_2')
  expect(await claimed()).toEqual(['mail', 'mobile_2', 'pair', 'slug_2'])
})

const UUID_TABLES = ['own', 'Chosen', 'typed', 'profiles', 'pairs']
const UUID_SCHEMA = `create domain key as uuid; create table people (id uuid primary key);
  create table own (tenant int not null, id uuid primary key, token uuid unique, mail text, gone date, note text);
  create unique index mail on own (lower(mail)) include (note) where gone is null;
  create table "Chosen" (tenant int not null, id uuid primary key); create table typed (tenant int not null, id key primary key);
  create table profiles (tenant int not null, id uuid primary key references people);
  create table pairs (tenant int not null, id uuid, kind int, primary key (id, kind))`

it('exempts UUID primary keys in a new keyspace, follows the tables file, and does what check has planned', async () => {
  const choices = { exempt: ['own_token_key'], include: ['Chosen_pkey'] }
  const { own, owner, file, before, claimed } = await claiming('choosing', UUID_SCHEMA, UUID_TABLES, [], choices)
  expect(await claimed()).toEqual(['"Chosen_pkey"', 'mail', 'pairs_pkey', 'profiles_pkey'])
  expect(new Set(await readClaimedIndexes(own))).toEqual(new Set(before.claims.claimed))
  expect(before.claims.claimed.slice(0, 2)).toEqual([
    { index: 'mail', writes: 'INSERT and DELETE on own, and UPDATE of mail, gone', isUuidKey: false },
    { index: '"Chosen_pkey"', writes: 'INSERT and DELETE on "Chosen", and UPDATE of id', isUuidKey: true },
  ])
  expect(before.claims.unclaimed).toEqual([
    { index: 'own_pkey', reason: UUID_KEY_REASON },
    { index: 'own_token_key', reason: 'it is exempt' },
    { index: 'typed_pkey', reason: UUID_KEY_REASON },
  ])
  expect((await readClaimStates(own)).filter(({ state }) => state === 'exempt')).toMatchObject([
    { index: 'own_pkey', reason: UUID_KEY_REASON },
    { index: 'own_token_key', reason: null },
    { index: 'typed_pkey', reason: UUID_KEY_REASON },
  ])

  await owner.query(`alter index "Chosen_pkey" rename to chosen; alter index own_pkey rename to mine;
    create table later (tenant int not null, id uuid primary key, code text unique)`)
  expect(await claimed()).toEqual(['chosen', 'mail', 'pairs_pkey', 'profiles_pkey'])
  const later = { schema: 'public', name: 'later', column: 'tenant' }
  const claims = { exempt: [{ schema: 'public', name: 'later_code_key' }], include: [] }
  await install(own, { ...file, tables: [...file.tables, later], claims }, { keyType: 'bigint' })
  expect(await claimed()).toEqual(['chosen', 'mail', 'pairs_pkey', 'profiles_pkey'])
})

it('gives a database that joins the choices of its keyspace, which may be older than the default for UUID keys', async () => {
  const ofNew = await readClaimSettings(
    (await claiming('first', UUID_SCHEMA, UUID_TABLES, [], { include: ['typed_pkey'] })).own,
  )
  const ofOld = { isOn: true, wasOn: true, exempt: [] }
  for (const [name, settings, keys] of [
    ['joins_new', ofNew, ['typed_pkey']],
    ['joins_old', ofOld, ['"Chosen_pkey"', 'own_pkey', 'typed_pkey']],
  ]) {
    const joining = await (await server.createDatabase(name, UUID_SCHEMA)).connect()
    const file = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: UUID_TABLES, global: ['people'] })
    await install(joining, file, { keyType: 'bigint' })
    await switchClaims(joining, settings)
    expect(await readClaimSettings(joining)).toEqual(settings)
    expect((await readClaimedIndexes(joining)).flatMap(({ index, isUuidKey }) => (isUuidKey ? index : []))).toEqual(
      keys,
    )
  }
})

it('refuses a choice of the tables file that would have no effect, and plans no claims without a global table', async () => {
  const schema = 'create table t (tenant int not null, id serial primary key, slug text unique, score float8 unique)'
  const own = await (await server.createDatabase('mistaken', schema)).connect()
  const checked = async (claims: object) =>
    (await check([own], tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['t'], claims }))).databases[0]
  const { findings, claims } = await checked({
    exempt: ['t_slugg_key'],
    include: ['t_pkey', 't_score_key', 't_slug_key'],
  })
  expect(findings.filter(({ code }) => code === 'claims')).toMatchObject([
    { severity: 'refused', subject: 't_slugg_key', message: expect.stringContaining('Correct the name') },
    { severity: 'refused', subject: 't_pkey', message: expect.stringContaining('from a sequence') },
    { severity: 'refused', subject: 't_score_key', message: expect.stringContaining('cannot be hashed') },
  ])
  expect(claims.claimed).toEqual([])
  expect(claims.unclaimed).toContainEqual({ index: 't_slug_key', reason: 'the keyspace has no global table' })
  await expect(checked({ exempt: ['t_pkey'], include: ['public.t_pkey'] })).rejects.toThrow('under exempt too')
})

it('protects the values of an index without a pause while it is rebuilt', async () => {
  const { own, owner, claimed } = await claiming('rebuilding', 'create table t (tenant int not null, v int unique)', [
    't',
  ])
  await own.query('update meridian.claimed_index set is_filled = true')
  await owner.query('reindex table concurrently t')
  await owner.query('insert into t values (1, 1)')
  expect(await value(own, `select count(*)::int from meridian.claim where index_name = 't_v_key'`)).toBe(1)
  expect(await claimed()).toEqual(['t_v_key'])
  expect(await rows(own, 'select is_filled from meridian.claimed_index')).toEqual([{ is_filled: true }])
})

it('is restored from a dump, and claims there before any agent has run', async () => {
  const restored = await server.createDatabase('restored')
  const run = (program: string, name: string, options: string[] = [], input?: Buffer): Buffer =>
    execFileSync(
      join(server.programs.bin, program),
      [...options, `postgres://postgres@127.0.0.1:${server.port}/${name}`],
      {
        env: { PGPASSWORD: TEST_PASSWORD },
        input,
      },
    )
  run('psql', 'restored', ['-Xq', '-v', 'ON_ERROR_STOP=1'], run('pg_dump', 'rebuilding'))
  const there = await restored.session('meridian')
  await there.query('delete from t; insert into t values (2, 2)')
  expect(await rows(there, `select tenant from meridian.claim where index_name = 't_v_key'`)).toEqual([{ tenant: '2' }])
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
