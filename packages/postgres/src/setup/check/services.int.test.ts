import { execFile } from 'node:child_process'
import { join, relative } from 'node:path'
import { promisify } from 'node:util'
import { waitFor } from '@meridian/testkit'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { parseAddress } from '../../db/address.ts'
import type { DatabaseAddress } from '../../db/address.ts'
import { connect, rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { findPostgres } from '../../db/local/programs.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { observe } from '../../stored/observe.ts'
import { pinStreamSettings } from '../../stored/stream-settings.ts'
import { reconnect } from '../../streams/steps/subscriptions.ts'
import { oddSettings, startPostgres, TEST_PASSWORD } from '../../testing/index.ts'
import type { PostgresServer, TestDatabase } from '../../testing/index.ts'
import { install } from '../install/install.ts'
import { uninstall } from '../install/uninstall.ts'
import { check } from './check.ts'
import type { Finding } from './finding.ts'
import { versionFindings } from './server-findings.ts'
import { streamFindings } from './stream-findings.ts'

// Tests `meridian postgres check` on servers, roles and managed services, and its trial of logical replication ("streams").

const FILE = tablesFile.parse({ keyspace: 'shop', column: 't', tables: ['a'] })
const SCHEMA = 'create table a (t int primary key)'
const { signal } = new AbortController()
const TRACES = `select subname from pg_subscription union all select slot_name from pg_replication_slots
  union all select pubname from pg_publication union all select roname from pg_replication_origin`

async function findingsOf(...addresses: DatabaseAddress[]): Promise<Finding[]> {
  const all = await Promise.all(addresses.map((address) => connect(address)))
  const checked = await check(all, FILE, { addresses, signal })
  await Promise.all(all.map((db) => db.end()))
  expect(checked.streamsTried).toBe(addresses.length > 1)
  return checked.databases.flatMap(({ findings }) => findings)
}
const said = (findings: readonly Finding[]): string[] =>
  findings.map(({ severity, code, subject, message }) => `${severity} ${code} ${subject}: ${message}`)
const like = (...patterns: RegExp[]): unknown[] => patterns.map((pattern) => expect.stringMatching(pattern))
async function fix(db: Database, findings: readonly Finding[]): Promise<void> {
  for (const statement of findings.flatMap((each) => each.fix)) await db.query(statement)
}

it('warns of a version that is newer than the tests', () => {
  expect(versionFindings(18)).toEqual([])
  expect(said(versionFindings(19))).toEqual(like(/^warning version server: is PostgreSQL 19.* up to 18/))
})

describe.each(findPostgres())('check of servers and roles on PostgreSQL $major', (programs) => {
  let server: PostgresServer
  let east: TestDatabase, west: TestDatabase, admin: Database
  beforeAll(async () => {
    server = await startPostgres({ programs, tls: true, settings: { log_statement: 'ddl' } })
    ;[east, west] = [await server.createDatabase('east', SCHEMA), await server.createDatabase('west', SCHEMA)]
    admin = await east.connect('postgres')
  })
  afterAll(() => server[Symbol.asyncDispose]())

  it('runs streams between all databases, logs no password, and removes what a crash has left', async () => {
    const odd = await server.createDatabase('odd', SCHEMA)
    for (const [name, text] of Object.entries(oddSettings(programs.major)))
      if (!name.endsWith('timeout')) await admin.query(`alter database odd set ${name} = '${text}'`)
    await admin.query(`select pg_create_logical_replication_slot('meridian_check_7_1', 'pgoutput')`)
    expect(said(await findingsOf(east.address(), west.address(), odd.address()))).toEqual(
      like(/^warning definitions-differ database: .*default setting array_nulls/),
    )
    expect(await rows(admin, TRACES)).toEqual([])
    expect(server.logs().replaceAll(`login password '${TEST_PASSWORD}'`, '')).not.toContain(TEST_PASSWORD)
  })

  it('keeps the password out of a log that has all statements', async () => {
    const loud = await server.createDatabase('loud', SCHEMA)
    await admin.query(
      `alter database loud set log_statement = 'all'; alter database loud set log_parameter_max_length_on_error = -1`,
    )
    await admin.query('alter database loud set log_lock_waits = on')
    const found = await findingsOf(loud.address())
    // On 15 the agent is a superuser, who changes the setting for that statement.
    expect(said(found)).toEqual(programs.major > 15 ? like(/^warning password-logged log_lock_waits/) : [])
    await fix(admin, found)
    expect(await findingsOf(loud.address(), east.address())).toEqual([])
    await install(await loud.connect(), FILE, { keyType: 'bigint' })
    const db = await loud.connect('postgres')
    await expect(reconnect(db, 'none', { address: east.address(), major: programs.major })).rejects.toThrow('not exist')
    expect(await value(db, 'show log_lock_waits')).toBe('on')
    await waitFor('the log has the statement', () =>
      /"none" does not exist[^]*STATEMENT: {2}do \$\$/.test(server.logs()),
    )
    expect(server.logs().replaceAll(`login password '${TEST_PASSWORD}'`, '')).not.toContain(TEST_PASSWORD)
  })

  it('lets the owner dump an installed database, and says what a role for backups needs', async () => {
    const database = await server.createDatabase('dumped', SCHEMA)
    const [db, agent] = [await database.connect('postgres'), await database.connect()]
    await db.query(`create role keeper login password '${TEST_PASSWORD}' role meridian; alter table public.a owner to keeper;
      create role backup login password '${TEST_PASSWORD}'; grant select on public.a to backup`)
    const dump = (user: string): Promise<unknown> =>
      promisify(execFile)(
        join(programs.bin, 'pg_dump'),
        ['-h', '127.0.0.1', '-p', `${server.port}`, '-U', user, 'dumped'],
        {
          env: { PGPASSWORD: TEST_PASSWORD },
          maxBuffer: 2 ** 24,
        },
      )
    const warnings = async (): Promise<Finding[]> =>
      (await findingsOf(database.address())).filter(({ code }) => code === 'backup-role')
    expect(said(await warnings())).toEqual(like(/role backup: will not be able to run pg_dump/))
    await install(agent, FILE, { keyType: 'bigint' })
    await expect(dump('backup')).rejects.toThrow('permission denied')
    await fix(agent, await warnings())
    expect(await warnings()).toEqual([])
    await agent.query('create table meridian.later (id serial)')
    for (const user of ['keeper', 'backup']) await dump(user)
    expect(await value(db, `select has_table_privilege('app', 'meridian.lost', 'select')`)).toBe(false)
    await agent.query('drop table meridian.later')
    await uninstall(agent)
    await db.query('drop owned by keeper, backup; drop role keeper, backup')
  })

  it('names tables that an extension partitions by itself', async () => {
    const database = await server.createDatabase(
      'managed',
      `create table a (t int primary key) partition by range (t); create table part_config as select 'public.b' as parent_table;
       create schema _timescaledb_catalog; create table _timescaledb_catalog.hypertable (schema_name name, table_name name)`,
    )
    const db = await database.connect('postgres')
    // Any extension of that name will do.
    await db.query(
      `create extension tcn schema public; update pg_extension set extname = 'pg_partman' where extname = 'tcn'`,
    )
    const found = async (): Promise<string[]> =>
      said(await findingsOf(database.address())).filter((line) => / a: /.test(line))
    expect(await found()).toEqual([])
    await db.query(
      `insert into public.part_config values ('public.a'); insert into _timescaledb_catalog.hypertable values ('public', 'a')`,
    )
    expect(await found()).toEqual(
      like(/^warning partition-manager a: .*schema run shop -- psql/, /^refused kind a: is a hypertable/),
    )
  })

  it('refuses a CA file that only the agent finds, until streams have their own options', async () => {
    const file = east.address().sslrootcert ?? ''
    const url = `${east.url()}&sslrootcert=packages/../${relative('.', file)}`
    expect(said(await findingsOf(parseAddress(url), west.address()))).toEqual(
      like(/^refused stream .*east: .*root certificate.*stream_sslrootcert/),
    )
    for (const own of [`stream_sslrootcert=${file}`, 'stream_sslmode=require'])
      expect(await findingsOf(parseAddress(`${url}&${own}`), west.address())).toEqual([])
    expect(await rows(admin, TRACES)).toEqual([])
  })

  it('says that an open transaction kept a stream from being tried', async () => {
    await admin.query('begin; select pg_current_xact_id()')
    const found = await findingsOf(east.address(), west.address())
    await admin.query('rollback')
    expect(said(found)).toEqual(like(/^warning stream .*not started/, /^warning stream .*not started/))
  })

  it('refuses a stream without a worker, and leaves nothing behind when its connections are cut', async () => {
    await using full = await startPostgres({ programs, settings: { max_logical_replication_workers: '0' } })
    const database = await full.createDatabase('north')
    const addresses = [database.address(), east.address()]
    const [found = []] = await streamFindings({ addresses, signal, startMsMax: 0 })
    expect(said(found)).toEqual(like(/^refused stream .*nothing arrives/))
    const [db, killed] = [await database.connect('postgres'), new AbortController()]
    const trial = streamFindings({ addresses, signal: killed.signal, startMsMax: 600_000 }).catch(() => {})
    await waitFor('the trial waits', () => value<boolean>(db, 'select subenabled from pg_subscription'))
    killed.abort()
    await trial
    for (const each of [db, admin])
      await waitFor('nothing is left', async () => (await rows(each, TRACES)).length === 0)
  })

  it("names who can get the agent's rights, and who passes the fence", async () => {
    const database = await server.createDatabase('exposed', SCHEMA)
    const db = await database.connect('postgres')
    await db.query(`create role reports login in role pg_read_all_data; create role web login role meridian;
      alter table public.a owner to web; alter database exposed set session_replication_role = replica`)
    const found = await findingsOf(database.address())
    expect(said(found)).toEqual(
      like(/^refused setting session_replication_role/, /role reports: can read/, /role web: can add triggers/),
    )
    await fix(db, found)
    await db.query('drop role reports; alter role web nologin')
    expect(await findingsOf(database.address())).toEqual([])
  })

  it("hands an administrator's installation to the agent, keeps it so, and leaves no setting behind", async () => {
    const database = await server.createDatabase('handed', SCHEMA)
    const [db, agent] = [await database.connect('postgres'), await database.connect('app')]
    await db.query('grant create on database handed to app')
    await install(db, FILE, { keyType: 'bigint' })
    const found = await findingsOf(database.address('app'))
    expect(said(found)).toEqual(like(/^refused rights schema meridian: belongs to the role postgres/))
    await fix(db, found)
    await db.query('drop table meridian.stamp')
    await install(db, FILE, { keyType: 'bigint' })
    expect(await observe(agent)).toMatchObject({ installed: true, copies: [] })
    await pinStreamSettings(agent)
    await uninstall(db)
    expect(await rows(db, `select setconfig from pg_db_role_setting where setrole = 'app'::regrole`)).toEqual([])
  })

  it('prints only what the administrator of a managed service can run, and names what it withholds', async () => {
    await using managed = await startPostgres({ programs, settings: { wal_level: 'replica' } })
    const database = await managed.createDatabase('shop', SCHEMA)
    const db = await database.connect('postgres')
    await db.query(`create role rds_superuser; create role rds_replication; grant meridian to app;
      alter role meridian nologin; revoke set on parameter session_replication_role from meridian;
      grant rds_replication, pg_signal_backend ${programs.major > 15 ? ', pg_create_subscription' : ''} to rds_superuser with admin option;
      revoke execute on function pg_walfile_name, pg_replication_slot_advance from public; set role rds_superuser`)
    await fix(db, await findingsOf(database.address('app')))
    expect(said(await findingsOf(database.address('app')))).toEqual(
      like(
        /Set rds.logical_replication = 1.*parameter group/,
        programs.major > 15 ? /may not set session_replication_role.*rds_superuser/ : /Amazon RDS gives none/,
        /^refused function pg_walfile_name/,
        /^refused function pg_replication_slot_advance/,
      ),
    )
  })
})
