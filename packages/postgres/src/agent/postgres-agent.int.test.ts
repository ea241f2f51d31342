import { checkNode, PlayedRegion } from '@meridian/agent/node-check'
import { silentLogger, systemClock } from '@meridian/loop'
import { TenantRowsServiceDefinition } from '@meridian/protocol'
import { ChannelPool, clientOf } from '@meridian/rpc'
import { freePort, waitFor } from '@meridian/testkit'
import { codeOf, nodeId, poolName, zoneId } from '@meridian/topology'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { rows, value } from '../db/connection.ts'
import { tablesFile } from '../db/tables-file.ts'
import { check } from '../setup/check/check.ts'
import { install } from '../setup/install/install.ts'
import { agentSql } from '../stored/agent-sql.ts'
import { PARAMETERS_SQL } from '../stored/held-parameters.ts'
import { readOverview } from '../stored/observe.ts'
import { CHILD_SQL } from '../stored/sql/child-sql.ts'
import { missingStreamSettings, pinStreamSettings, unpinStreamSettings } from '../stored/stream-settings.ts'
import { startPostgres } from '../testing/index.ts'
import type { PostgresServer, TestDatabase } from '../testing/index.ts'
import { PostgresAgent } from './postgres-agent.ts'

let server: PostgresServer
beforeAll(async () => void (server = await startPostgres()))
afterAll(() => server[Symbol.asyncDispose]())

async function installed(name: string, on = server): Promise<TestDatabase> {
  const database = await on.createDatabase(
    name,
    'create table notes (tenant text, id serial, primary key (tenant, id))',
  )
  const tables = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'] })
  await install(await database.connect(), tables, { keyType: 'text' })
  return database
}

const start = (
  database: TestDatabase,
  region: PlayedRegion,
  listen = '127.0.0.1:0',
  id = 'pg',
): Promise<PostgresAgent> =>
  PostgresAgent.start({
    nodeId: nodeId(id),
    zone: zoneId('a'),
    pool: poolName('shop'),
    listen,
    clientAddress: `127.0.0.1:${server.port}`,
    database: database.address(),
    peers: new Map(),
    regionServers: [region.address],
    clock: systemClock,
    log: silentLogger,
    onBroken: (error) => expect.unreachable(String(error)),
  })

const noted = (agent: PostgresAgent, note: string): Promise<unknown> =>
  waitFor(note, () => agent.status().notes.some((each) => each.includes(note)))

it('keeps every rule of the contract for data planes', async () => {
  await using region = await PlayedRegion.listen('127.0.0.1:0')
  const database = await installed('contract')
  const listen = `127.0.0.1:${await freePort()}`
  let agent = await start(database, region, listen)
  await using _ = { [Symbol.asyncDispose]: () => agent[Symbol.asyncDispose]() }
  const app = await database.session()
  const findings = await checkNode({
    region,
    keyspace: 'shop',
    key: 'm',
    patienceMs: 30_000,
    async write({ token, key }) {
      await app.query(`set meridian.token = 'g${token.generation}.e${token.epoch}'`)
      return app.query('insert into notes values ($1)', [key]).then(
        () => true,
        (error: unknown) => (codeOf(error) === '40001' ? false : Promise.reject(error)),
      )
    },
    async crash() {
      await agent[Symbol.asyncDispose]()
      agent = await start(database, region, listen)
    },
    signal: new AbortController().signal,
  })
  const unkept = findings.filter(({ verdict }) => verdict !== 'kept').map(({ rule, seen }) => `${rule}: ${seen}`)
  expect(unkept).toEqual(['N14: it does not declare the ability load'])
})

it('connects through reserved slots while an application has all others, and else names the cause', async () => {
  await using small = await startPostgres({ settings: { max_connections: '34' } })
  await using region = await PlayedRegion.listen('127.0.0.1:0')
  const database = await installed('full', small)
  const [db, admin] = [await database.connect(), await database.session('postgres')]
  const fill = async (role?: 'postgres'): Promise<void> => {
    for (;;) await database.session(role)
  }
  await expect(fill()).rejects.toThrow('connection slots')
  await using pool = new ChannelPool({})
  const describe = ({ address }: PostgresAgent) =>
    clientOf(TenantRowsServiceDefinition, pool.channel(address)).describeTables({}, { timeoutMs: 5_000 })
  {
    await using agent = await start(database, region)
    const { breaches } = await waitFor('the agent answers', () => describe(agent))
    expect(breaches).toContainEqual(expect.stringContaining('used up max_connections'))
  }
  const sessions = `select count(*)::int from pg_stat_activity where application_name = 'meridian agent'`
  await waitFor('its sessions have ended', async () => (await value(admin, sessions)) === 0)
  await expect(fill('postgres')).rejects.toThrow('too many clients')
  await using agent = await start(database, region)
  await noted(agent, 'too many clients')
  await expect(describe(agent)).rejects.toMatchObject({ details: { reason: 'too-many-connections' } })

  if (small.programs.major < 16) return
  await admin.query(`revoke pg_use_reserved_connections from meridian; alter role meridian connection limit 5;
    alter database "full" connection limit 20`)
  const fixes = async (): Promise<string[] | undefined> =>
    (await check([db])).databases[0]?.findings.flatMap(({ code, fix }) => (code === 'connections' ? fix : []))
  expect(await fixes()).toHaveLength(3)
  for (const fix of (await fixes()) ?? []) await admin.query(fix)
  expect(await fixes()).toEqual([])
})

it('is the only agent of its database, under one id', async () => {
  await using region = await PlayedRegion.listen('127.0.0.1:0')
  const database = await installed('single')
  await using first = await start(database, region)
  await waitFor('it registers', () => region.registrations.length > 0)
  await using second = await start(database, region, undefined, 'other')
  await noted(second, 'another agent runs for this database')
  await first[Symbol.asyncDispose]()
  await noted(second, 'this database belongs to the agent pg, not to other')
})

it('can make each unlogged sequence again, since nothing depends on one', async () => {
  const db = await (await installed('sequences')).connect()
  const names = await value<string>(
    db,
    `select string_agg(oid::regclass::text, ', ') from pg_class
     where relnamespace = 'meridian'::regnamespace and relkind = 'S' and relpersistence = 'u'`,
  )
  expect(names).toContain('meridian.paused_until')
  await db.query(`drop sequence ${names}`)
})

it('can delete from each of its tables under a publication of all tables, also after an upgrade', async () => {
  const database = await installed('captured')
  const [db, admin] = [await database.connect(), await database.connect('postgres')]
  await db.query(CHILD_SQL + PARAMETERS_SQL)
  await admin.query('create publication capture for all tables')
  const refused = async (): Promise<string[]> => {
    const published = `select tablename as name from pg_publication_tables where schemaname = 'meridian' order by 1`
    const names: string[] = []
    for (const { name } of await rows<{ name: string }>(db, published))
      await db.query(`delete from meridian.${name} where false`).catch(() => names.push(name))
    return names
  }
  expect(await refused()).toEqual([])
  // Version 0.5.0 left this table without a replica identity.
  await db.query('alter table meridian.signal replica identity default')
  expect(await refused()).toEqual(['signal'])
  await db.query(agentSql('text'))
  expect(await refused()).toEqual([])
})

it('counts the errors of a subscription under the names of PostgreSQL 19 too', async () => {
  const db = await (await installed('renamed')).connect('postgres')
  await db.query(`update pg_proc set proargnames = array_replace(proargnames, 'sync_error_count', 'sync_table_error_count')
    where proname = 'pg_stat_get_subscription_stats'`)
  await db.query(`create subscription idle connection '' publication none with (connect = false, slot_name = none)`)
  expect((await readOverview(db)).subscriptions).toMatchObject([{ name: 'idle', errors: 0 }])
})

it.each([
  ['5s', '60000'],
  ['10min', '600000'],
  ['0', '0'],
])('gives its senders at least a minute where the database says %s', async (given, expected) => {
  const database = await server.createDatabase(`timeouts ${given}`)
  const admin = await database.connect('postgres')
  for (const name of ['wal_sender_timeout', 'tcp_user_timeout'])
    await admin.query(`alter database "${database.name}" set ${name} = '${given}'`)
  const timeouts = `select array_agg(reset_val) from pg_settings where name in ('wal_sender_timeout', 'tcp_user_timeout')`
  const db = await database.connect()
  await pinStreamSettings(db)
  expect(await missingStreamSettings(db)).toEqual([])
  expect(await value(await database.session('meridian'), timeouts)).toEqual([expected, expected])
  await unpinStreamSettings(db)
  expect(await value(await database.session('meridian'), timeouts)).toEqual(await value(db, timeouts))
})

it('waits until `install` has upgraded the tables of version 1', async () => {
  await using region = await PlayedRegion.listen('127.0.0.1:0')
  const database = await installed('earlier')
  const db = await database.connect()
  const layout = `select array_agg(concat_ws(' ', table_name, column_name, data_type, is_nullable, column_default)
    order by table_name, column_name) from information_schema.columns where table_schema = 'meridian'`
  const present = await value(db, layout)
  await db.query(`drop table meridian.schema, meridian.schema_version, meridian.schema_step, meridian.hidden;
    drop sequence meridian.paused_until, meridian.willing_until; drop function meridian.at_freeze cascade;
    alter table meridian.mark drop level, drop freezes, drop frozen_at; update meridian.installation set version = 1`)
  await using agent = await start(database, region)
  await noted(agent, 'has the schema of a release before 0.8.0: follow "Upgrade a stopped cluster"')
  const { tables, databases } = await check([db])
  expect(databases[0]?.findings).toContainEqual(
    expect.objectContaining({ severity: 'warning', code: 'fence-outdated' }),
  )
  await install(db, tables, { keyType: 'text' })
  expect(await value(db, layout)).toEqual(present)
  await waitFor('it registers', () => region.registrations.length > 0)
})

it.each([
  ['database', true],
  ['agent', true],
  // After both have restarted, nothing distinguishes the database from an old copy of it.
  ['agent and database', false],
])(
  'after a restart of the %s before the epoch was stored, calls the attempt its own: %s',
  async (what, isOwnAttempt) => {
    await using region = await PlayedRegion.listen('127.0.0.1:0')
    const database = await installed(what)
    const db = await database.connect()
    await db.query('alter table meridian.agent add constraint unregistered check (node_epoch = 0)')
    let agent = await start(database, region)
    await using _ = { [Symbol.asyncDispose]: () => agent[Symbol.asyncDispose]() }
    await waitFor('it registers', () => region.registrations.length > 1)
    if (what.includes('database')) {
      await server.stop()
      await noted(agent, 'no session with its database')
    }
    if (what.includes('agent')) await agent[Symbol.asyncDispose]()
    const before = region.registrations.length
    if (what.includes('database')) await server.start()
    if (what.includes('agent')) agent = await start(database, region)
    await waitFor('it registers again', () => region.registrations.length > before + 1)
    expect(region.registrations.at(-1)).toMatchObject({ attempt: region.registrations[0]?.attempt, isOwnAttempt })
  },
)
