import { silentLogger as log, systemClock as clock } from '@meridian/loop'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { SCHEMA, TABLES } from '../../test/commands-by-hand.ts'
import { value } from '../db/connection.ts'
import { tablesFile } from '../db/tables-file.ts'
import { cachedByCatalog } from '../pulse/cached.ts'
import { Pulse, readInputs } from '../pulse/pulse.ts'
import { ROLE_FUNCTIONS_SQL } from '../roles/functions.ts'
import { install } from '../setup/install/install.ts'
import { INPUTS } from '../stored/sql/pulse-sql.ts'
import { countLost } from '../streams/lost/quarantine.ts'
import { Session } from '../streams/session.ts'
import { describeTables } from '../tenants/describe-tables.ts'
import { startPostgres } from '../testing/index.ts'
import { FEATURES } from './features.ts'
import { pulseWhileLate, writeMarks } from './heartbeat.ts'

// A watch runs only when one of its inputs has changed, so the inputs must cover all that it reads.

/** The relations that a watch reads and its inputs do not, each with the reason why a change there needs no poll. */
const NOT_NEEDED = {
  // The input `configuration` shows each reload. An index never changes its method or its operator classes.
  'the tables': 'pg_am pg_opclass pg_settings',
  // These watches run for as long as there is any view, record, write, constraint or tombstone for them to examine.
  'the materialized views':
    'meridian.listed_table meridian.local_table meridian.materialized_view pg_authid pg_db_role_setting pg_depend ' +
    'pg_foreign_table pg_language pg_namespace pg_proc pg_rewrite pg_roles',
  'the migrations': 'pg_database pg_locks',
  'the mixed writes': 'meridian.mixed_count meridian.mixed_since meridian.tenant_change_count',
  'the subscriptions and constraints':
    'meridian.listed_table pg_attribute pg_inherits pg_range pg_subscription_rel pg_type',
  'the tombstones': 'meridian.shard',
}

const stack = new AsyncDisposableStack()
const stop = new AbortController()
const NAMES = Object.keys(INPUTS)
let database, db, admin, session, watches

beforeAll(async () => {
  const server = stack.use(await startPostgres({ settings: { autovacuum: 'off' } }))
  stack.defer(() => stop.abort())
  database = await server.createDatabase('shop', `${SCHEMA}; drop materialized view totals`)
  db = await database.connect()
  admin = await database.session('postgres')
  await admin.query('create temp table first (n int)')
  await install(db, tablesFile.parse(TABLES), { keyType: 'bigint', adopt: true })
  await admin.query(ROLE_FUNCTIONS_SQL)
  const address = database.address()
  session = await Session.open(address, 'us', stop.signal)
  const pool = { use: (work) => work(db) }
  const run = {
    session: { state: session.state, connections: pool, forSteps: pool, onMixedRequest() {}, onNews() {} },
    reconciler: { peers: new Map([['eu', { address, state: 'down' }]]) },
    readings: { on() {} },
    pulse: { onReading() {} },
    countLost: () => countLost(db),
  }
  const config = {
    nodeId: 'us',
    pool: 'shop',
    database: address,
    peers: new Map(),
    regionServers: ['127.0.0.1:1'],
    clock,
    log,
  }
  watches = FEATURES.flatMap((open) => open(run, { config }).watches ?? [])
  for (const { poll } of [...watches, ...watches]) await poll(stop.signal)
})
afterAll(() => stack.disposeAsync())

/** Runs `work` in one transaction, whose locks then show the tables and views that it has used. */
async function relationsOf(work): Promise<string[]> {
  const query = db.query.bind(db)
  await query('begin')
  using _ = vi.spyOn(db, 'query').mockImplementation((sql, values) => query(sql === 'commit' ? '' : sql, values))
  await work()
  const locked = `select array(select distinct relation::regclass::text from pg_locks join pg_class c on c.oid = relation
    where pid = $1 and relkind in ('r', 'p', 'v') order by 1)`
  return await value(admin, locked, [db.processID]).finally(() => query('rollback'))
}

const read = async (names = NAMES) =>
  Object.fromEntries(Object.entries(await readInputs(db, names)).map(([name, [text]]) => [name, text]))

it('the inputs of each watch read every relation that the watch reads', async () => {
  const missing = {}
  for (const { name, inputs, poll } of watches) {
    const covered = await relationsOf(() => readInputs(db, inputs))
    const used = await relationsOf(async () => expect.soft(await poll(stop.signal), name).toBe('settled'))
    const others = used.filter(
      (relation) => !covered.includes(relation) && !NOT_NEEDED[name]?.split(' ').includes(relation),
    )
    if (others.length > 0) missing[name] = others.join(' ')
  }
  expect(missing).toEqual({})
})

it('describes the tables again only after a change of the catalog', async () => {
  // The description does not use the tenant setting, which is read with the rest of the installation.
  const covered = [...(await relationsOf(() => readInputs(db, ['catalog']))), 'meridian.tenant_setting']
  expect(covered).toEqual(expect.arrayContaining(await relationsOf(() => describeTables(db))))
  const describe = cachedByCatalog(describeTables)
  expect(await describe(db)).toBe(await describe(db))
  await admin.query('create table forgotten ()')
  expect((await describe(db)).unlisted).toEqual(['forgotten'])
})

it('no input changes by writes, temporary tables, marks or the watches themselves', async () => {
  const mark = `select meridian.send_mark(null), meridian.pulse('{catalog}') from meridian.next_mark('{}')`
  for (let marks = 0; marks < 3; marks++) await db.query(mark)
  const before = await read()
  expect(Object.values(before)).not.toContain(null)
  await admin.query('update orders set cents = 7; create temp table scratch (n int)')
  for (const { poll } of watches) await poll(stop.signal)
  expect((await db.query(mark)).rows[0].pulse.catalog[0]).toBe(before.catalog)
  expect(await read()).toEqual(before)
})

it('reads the other inputs while a sequence is locked, and all while the mark is locked', async () => {
  await admin.query('begin; alter sequence orders_id_seq no cycle; select from meridian.mark for update')
  expect(await read(['sequences', 'catalog'])).toEqual({ sequences: null, catalog: expect.any(String) })
  const [pulse, over] = [new Pulse(clock), new AbortController()]
  session.state = { ...session.state, standing: 'resumed', slots: [{}] }
  const loops = Promise.allSettled([
    writeMarks(session, pulse, undefined, clock, over.signal),
    pulseWhileLate(session, pulse, clock, over.signal),
  ])
  expect(await new Promise((resolve) => pulse.onReading(resolve))).toHaveProperty('catalog')
  over.abort()
  await admin.query('rollback')
  await loops
})

// These are the changes that the first test cannot see: those of single rows, of privileges, and of sequences.
it.each([
  ['catalog', 'alter table events1 disable trigger meridian_guard_delete'],
  ['catalog', 'alter table meridian.signal disable trigger user'],
  ['catalog', 'drop index orders_tenant_identity'],
  ['catalog', 'alter table orders enable always rule tell'],
  ['catalog', 'revoke usage on schema public from public'],
  ['catalog', 'grant select on sequence orders_id_seq to public'],
  ['catalog', 'grant pg_read_all_data to meridian'],
  ['catalog', 'alter role app noinherit'],
  ['catalog', 'alter database shop set session_replication_role = replica'],
  ['catalog', 'alter sequence orders_id_seq owned by none'],
  ['catalog', 'alter extension plpgsql add sequence orders_id_seq'],
  ['catalog', `create domain ticket bigint default nextval('orders_id_seq')`],
  ['sequences', `select setval('orders_id_seq', 50)`],
  ['sequences', `select setval('orders_id_seq', 50, false)`],
  ['sequences', `select setval('orders_id_seq', 51, false)`],
  ['sequences', 'update meridian.course set reached = reached + 1'],
  ['reportedIds', `insert into meridian.drawn values ('eu', 1, 0, '{"public.orders_id_seq": 2}')`],
  ['passwords', `alter role app password 'another'`],
  ['roles', 'alter role app nologin'],
  ['uncopyableRows', 'alter table orders add check (n > 0) not valid'],
  ['materializedViews', 'create materialized view totals as select 1'],
  ['physicalStandbys', `select pg_create_physical_replication_slot('standby')`],
])('%s changes with: %s', async (name, sql) => {
  const before = await read([name])
  await admin.query(sql)
  expect(await read([name])).not.toEqual(before)
})
