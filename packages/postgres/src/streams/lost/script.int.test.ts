import { seededRandom, seedOf } from '@meridian/testkit'
import type { SeededRandom } from '@meridian/testkit'
import { codeOf, EVERY_KEY, parseShardId, token } from '@meridian/topology'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { rows, transaction, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteText } from '../../db/quoting.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { install } from '../../setup/install/install.ts'
import { closeShard, freezeShard, openShard } from '../../stored/fence/fence.ts'
import { ALL_ROWS } from '../../stored/names.ts'
import { startPostgres } from '../../testing/index.ts'
import type { PostgresServer } from '../../testing/index.ts'
import { publish } from '../steps/publications.ts'
import { decodeLost, entryOf, OUTPUT, ownLsn } from './decode.ts'
import { listQuarantine } from './quarantine.ts'
import { readChunk } from './read-chunk.ts'

// Tests the SQL scripts that are generated from the WAL so that an operator can replay transactions lost in a failover.

let server: PostgresServer
beforeAll(async () => void (server = await startPostgres()))
afterAll(() => server[Symbol.asyncDispose]())

const SHARD = { id: parseShardId('1.0'), range: EVERY_KEY, token: token(1, 1) }
/** Sample values by type. Some compare as equal although their text differs. */
const VALUES = {
  numeric: ['1.0', '1.00', 'NaN'],
  float8: ['0', '-0', '0.30000000000000004'],
  text: ['', 'NULL', `it's \\ "a", (b) :c \n\u202E é 😀`],
  bpchar: ['a', 'a  '],
  bool: ['t', 'f'],
  interval: ['1 day', '24 hours', '-1 day 2 hours'],
  timestamptz: ['2020-02-03 04:05:06.7+02', 'infinity', '0044-03-15 BC'],
  money: ['-1234.56'],
  bytea: ['\\x00ff5c'],
  json: ['{"a": 1}', '{"a":1}', 'null'],
  xml: ['a<b/>'],
  box: ['(1,2),(0,0)', '(2,1),(0,0)'],
  'text[]': ['{NULL}', '{"NULL"}', '[2:2]={a}'],
  pair: ['(,)', '(1,"a b")'],
}
const TABLES = ['parents', 'children', 'audit', 'tree', 'list', 'bag', 'drawn', 'coded', 'parts']
const SCHEMA = `
  create type pair as (a int, b text);
  create table parents (tenant int, id int, changes int default 0, primary key (tenant, id));
  create table children (tenant int, parent int, id int, friend int, primary key (tenant, parent, id),
    foreign key (tenant, parent) references parents on update cascade on delete cascade,
    foreign key (tenant, friend) references parents on update cascade on delete set null (friend));
  create table audit (tenant int not null, what text);
  create table tree (tenant int, id int, up int, primary key (tenant, id), foreign key (tenant, up) references tree);
  create table list (tenant int, id int, pos int, span int4range, primary key (tenant, id) deferrable,
    unique (tenant, pos) deferrable, exclude using gist (span with &&) where (pos > 0) deferrable);
  create table bag (tenant int not null, n int, ${Object.keys(VALUES)
    .map((type) => `"${type}" ${type}`)
    .join()}) partition by list (n);
  create table bag_0 partition of bag for values in (0); create table bag_1 partition of bag default;
  create table drawn (tenant int, id int generated always as identity, n int, twice int generated always as (n * 2) stored,
    body text, primary key (tenant, id));
  alter table drawn alter body set storage external;
  create table coded (tenant int, code pair, id int generated always as identity, n int, primary key (tenant, code));
  create table parts (tenant int, id int, n int, doc json default '1', primary key (tenant, id) include (doc)) partition by hash (id);
  ${[0, 1].map((n) => `create table parts_${n} partition of parts for values with (modulus 2, remainder ${n});`).join('')}
  ${['audit', 'list', 'bag', 'bag_0', 'bag_1', 'parts', 'parts_0'].map((table) => `alter table ${table} replica identity full;`).join('')}
  insert into parents values (1, 1), (1, 2); insert into children values (1, 1, 1, 2);
  insert into list values (1, 1, 1), (1, 2, 2); insert into bag (tenant, n) values (1, 0), (1, 0), (1, 0);
  create function note() returns trigger language plpgsql as $$ begin
    insert into audit values (new.tenant, tg_op); new.changes := new.changes + 1; return new; end $$;
  create trigger note before insert or update on parents for each row execute function note();
  create rule note as on delete to coded do also insert into audit values (old.tenant, 'rule')`
const ODD_SESSION = `set datestyle = 'SQL, DMY'; set intervalstyle = sql_standard; set timezone = 'Asia/Kathmandu';
  set extra_float_digits = -5; set bytea_output = escape; set array_nulls = off; set xmloption = document;
  set standard_conforming_strings = off; set search_path = ''; set client_encoding = latin1`

function anyStatement(random: SeededRandom): string {
  const [t, a, b] = [1 + random.int(2), random.int(4), random.int(4)]
  const [type, texts] = random.pick(Object.entries(VALUES))
  const own = `where tenant = ${t}`
  const one = `where (tableoid, ctid) = (select tableoid, ctid from bag ${own} order by ctid desc offset ${b} limit 1)`
  return random.pick([
    `insert into parents values (${t}, ${a}) on conflict (tenant, id) do update set changes = 0`,
    `update parents set id = id - 1 ${own}`,
    `delete from parents ${own} and id = ${a}`,
    `insert into children select tenant, id, ${a}, max(id) over () from parents ${own} on conflict do nothing`,
    `insert into tree values (${t}, ${a}, ${a + 9}), (${t}, ${a + 9}, ${a})`,
    `delete from tree ${own}`,
    `insert into list values (${t}, ${a}, ${b})`,
    `update list set ${random.pick(['pos = pos + 1', 'id = id + 1', 'pos = 3 - pos, id = 3 - id'])} ${own}`,
    `insert into bag (tenant, n, "${type}") values ${[...texts, ...texts].map((text) => `(${t}, ${a}, ${quoteText(text)})`).join()}`,
    `update bag set "${type}" = ${quoteText(random.pick(texts))}, n = ${a} ${one}`,
    `update bag set n = (n + 1) % 3 ${own}`,
    `delete from bag ${one}`,
    `insert into drawn (tenant, n, body) values (${t}, ${a}, repeat('${b}', 3000))`,
    `update ${random.pick(['drawn', 'coded'])} set ${random.pick(['id = default', `n = ${a}`])} ${own}`,
    `insert into coded (tenant, code) values (${t}, '(${a},)')`,
    `delete from ${random.pick(['drawn', 'coded', 'parts'])} ${own} and n = ${a}`,
    `insert into parts values (${t}, ${a}, ${b})`,
    `update parts set ${random.pick([`n = ${a}`, 'id = id + 4, n = null'])} ${own}`,
  ])
}

let databases = 0
async function owner() {
  const database = await server.createDatabase(`shop_${++databases}`, SCHEMA)
  const db = await database.connect()
  await install(db, tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: TABLES }), { keyType: 'bigint' })
  await publish(db, ALL_ROWS)
  await openShard(db, SHARD, () => 3_600_000)
  const all = TABLES.map((table) => `select '${table}' || t::text as row from public.${table} t`).join(' union all ')
  const state = () => rows(db, `${all} order by 1`)
  return { db, state, app: await database.session(), operator: await database.session('meridian') }
}

/** Decodes what `work` commits into entries of the list of lost transactions. */
async function lose(db: Database, work: () => Promise<unknown>) {
  await db.query(`select pg_create_logical_replication_slot('lost', 'pgoutput', true)`)
  await work()
  const decode = () => Array.fromAsync(decodeLost(db, 'lost', [{ ...EVERY_KEY, lsn: 0 }], ownLsn))
  const entries = (await transaction(db, decode, OUTPUT)).map((piece) =>
    entryOf(piece, { id: String(piece.commit.xid) }),
  )
  await db.query(`select pg_drop_replication_slot('lost')`)
  return entries
}

async function scriptFor({ db, app }: Awaited<ReturnType<typeof owner>>, sql: string): Promise<string> {
  return (await lose(db, () => app.query(sql))).map(({ statements }) => statements).join('\n')
}

/** Runs a script line by line, as psql does. */
const run = (db: Database, script: string, beforeCommit?: () => Promise<unknown>): Promise<void> =>
  transaction(db, async () => {
    for (const line of script.split('\n')) await db.query(line)
    await beforeCommit?.()
  })

it('gives exactly the lost state after each of many random transactions, whatever the session has set', async () => {
  const random = seededRandom(seedOf('lost script'))
  const [old, newOwner] = [await owner(), await owner()]
  const states = new Map<string | undefined, unknown>()
  const entries = await lose(old.db, async () => {
    while (states.size < 150) {
      const sql = Array.from({ length: 1 + random.int(4) }, () => anyStatement(random)).join(';')
      const write = () => old.app.query(sql).then(() => value<string>(old.app, 'select pg_current_xact_id()::text'))
      await transaction(old.app, write).then(
        async (id) => states.set(id, await old.state()),
        (error: unknown) => expect(codeOf(error), sql).toMatch(/^23/),
      )
    }
  })
  expect(entries.length).toBeGreaterThan(75)
  await newOwner.operator.query(ODD_SESSION)
  for (const [id, parts] of Map.groupBy(entries, (entry) => entry.id)) {
    const script = parts.map(({ statements }) => statements).join('\n')
    // An application's role gets the same result, or none.
    if (random.int(2) === 0) await run(newOwner.app, script).catch(() => run(newOwner.operator, script))
    else await run(newOwner.operator, script)
    expect(await newOwner.state(), script).toEqual(states.get(id))
  }
})

it('runs for an application unless a trigger or a cascade would act again', async () => {
  const [old, newOwner] = [await owner(), await owner()]
  await run(newOwner.app, await scriptFor(old, `update list set pos = pos + 1; delete from bag where ctid = '(0,1)'`))
  expect(await newOwner.state()).toEqual(await old.state())
  const insert = await scriptFor(old, 'insert into parents values (1, 3)')
  await expect(run(newOwner.app, insert)).rejects.toThrow('the trigger note would act')
  await expect(run(newOwner.app, await scriptFor(old, 'delete from parents'))).rejects.toThrow(
    'the foreign key children_',
  )
  await newOwner.operator.query('alter table parents enable always trigger note')
  await expect(run(newOwner.operator, insert)).rejects.toThrow('the trigger note would act')
})

it('obeys the fence at its beginning and at its commit', async () => {
  const [old, newOwner] = [await owner(), await owner()]
  const [script, before] = [await scriptFor(old, 'insert into parents values (1, 3)'), await newOwner.state()]
  await expect(run(newOwner.operator, script, () => closeShard(newOwner.db, SHARD.id))).rejects.toThrow('NOT_LEADER')
  await expect(run(newOwner.operator, script)).rejects.toThrow('NOT_LEADER')
  await openShard(newOwner.db, { ...SHARD, token: token(2, 1) }, () => 3_600_000)
  await freezeShard(newOwner.db, SHARD.id)
  await expect(run(newOwner.operator, script)).rejects.toThrow('RANGE_FROZEN')
  expect(await newOwner.state()).toEqual(before)
})

it('breaks no constraint where rows have changed since', async () => {
  const [old, newOwner] = [await owner(), await owner()]
  for (const [lost, since, constraint] of [
    ['insert into children values (1, 2, 5)', 'delete from parents where id = 2', 'children_tenant_parent_fkey'],
    ['delete from parents where id = 1', 'insert into children values (1, 1, 6)', 'children_tenant_parent_fkey'],
    ['insert into list values (1, 3, 3)', 'insert into list values (1, 4, 3)', 'list_tenant_pos_key'],
    [`insert into list values (1, 5, 5, '[1,5)')`, `insert into list values (1, 6, 6, '[4,9)')`, 'list_span_excl'],
  ] as const) {
    await newOwner.app.query(since)
    await expect(run(newOwner.operator, await scriptFor(old, lost))).rejects.toThrow(
      `break the constraint ${constraint}`,
    )
  }
})

it('is made again for an entry that release 0.4.0 stored', async () => {
  const { db, app, operator } = await owner()
  await app.query(`insert into audit values (1, 'a'), (1, 'a'), (1, 'a')`)
  const row = '{"tenant":"1","what":"a"}'
  await db.query(
    `insert into meridian.lost (shard, generation, superseded_by, id, committed_ms, document, statements) values ($1, 1, 2, '7', 0, $2, $3)`,
    [
      SHARD.id,
      `{"changes":[{"operation":"delete","schema":"public","table":"audit","tenant":"1","key":${row},"old":${row}}]}`,
      `DELETE FROM "public"."audit" WHERE "tenant" = '1' AND "what" = 'a';`,
    ],
  )
  const { entries } = await listQuarantine(db, 'bigint', {
    shardId: SHARD.id,
    limit: 0,
    afterIndex: 0n,
    afterToken: undefined,
  })
  await run(operator, entries[0]?.transaction?.sql ?? '')
  expect(await rows(app, 'table audit')).toHaveLength(2)
  const chunk = await readChunk(db, SHARD.id, entries[0]?.entry?.index ?? 0n, 0n)
  expect(chunk?.sql.toString()).toBe(entries[0]?.transaction?.sql)
  expect(await readChunk(db, SHARD.id, 99n, 0n)).toBeUndefined()
})
