import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { systemClock } from '@meridian/loop'
import { nodeId } from '@meridian/topology'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { COMMON_CHANGES, OTHER_CHANGES, SCHEMA } from '../../test/object-changes.ts'
import { rows, value } from '../db/connection.ts'
import { findPostgres } from '../db/local/programs.ts'
import { RESULT_SETTINGS } from '../db/result-settings.ts'
import { tablesFile } from '../db/tables-file.ts'
import { check } from '../setup/check/check.ts'
import { install } from '../setup/install/install.ts'
import { differences, FINGERPRINT_SQL, readDefinitions } from '../setup/objects/definitions.ts'
import { CATALOGS, RELKINDS } from '../setup/objects/object-kinds.ts'
import { startPostgres } from '../testing/index.ts'
import type { PostgresServer } from '../testing/index.ts'
import { TEST_PASSWORD } from '../testing/postgres-server.ts'
import { DriftWatch } from './drift.ts'

const NEVER = new AbortController().signal
const TABLES = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['tasks', 'events'], local: ['jobs'] })
/** Settings that change only speed, storage, messages or DDL. `session_replication_role` has its own check. */
const REGIONAL_SETTINGS =
  /_timeout$|^vacuum_|_libraries$|_tablespaces?$|^(transaction_(isolation|read_only|deferrable)|allow_alter_system|check_function_bodies|client_(encoding|min_messages)|createrole_self_grant|default_(table_access_method|toast_compression|transaction_deferrable)|(dynamic_library|extension_control)_path|escape_string_warning|event_triggers|gin_pending_list_limit|icu_validation_level|jit_provider|lc_messages|restrict_nonsystem_relation_kind|session_replication_role|synchronize_seqscans)$/

async function dumpSchema({ programs, port }: PostgresServer, database: string): Promise<string> {
  const url = `postgres://postgres:${TEST_PASSWORD}@127.0.0.1:${port}/${database}`
  const { stdout } = await promisify(execFile)(join(programs.bin, 'pg_dump'), [
    '--schema-only',
    '--quote-all-identifiers',
    url,
  ])
  return stdout.replaceAll(/^\\.*/gm, '')
}

async function definitionsOf(db) {
  const listed = `select '{public.tasks,public.events}'::regclass[]::oid[] as common, '{public.jobs}'::regclass[]::oid[] as local`
  return readDefinitions(db, (await rows(db, listed))[0], '10s')
}

// The agent's database has the oldest version. Each other database is restored from its dump, as `adopt` does it.
const started = new AsyncDisposableStack()
let own, dump
beforeAll(async () => {
  const server = started.use(await startPostgres({ programs: findPostgres().at(-1), settings: { timezone: 'UTC' } }))
  own = await server.createDatabase('own')
  await (await own.session('postgres')).query(SCHEMA)
  dump = await dumpSchema(server, 'own')
  await install(await own.connect(), TABLES, { keyType: 'bigint' })
})
afterAll(() => started.disposeAsync())

describe.each(findPostgres())('a database on PostgreSQL $major', (programs) => {
  let server, other, admin, watch
  const watchOf = (database, peer?) =>
    new DriftWatch({
      address: database.address(),
      peers: new Map(peer && [[nodeId('eu-pg'), { address: peer.address(), state: {} }]]),
      clock: systemClock,
    })
  beforeAll(async () => {
    server = await startPostgres({ programs, settings: { timezone: 'Etc/UTC' } })
    other = await server.createDatabase('other')
    admin = await other.session('postgres')
    await admin.query(`${dump}; reset all; set meridian.ddl = 'on'`)
    await install(await other.connect(), TABLES, { keyType: 'bigint' })
    watch = watchOf(own, other)
  })
  afterAll(() => server[Symbol.asyncDispose]())

  async function poll(polled = watch): Promise<string[]> {
    await polled.poll(NEVER)
    return polled.notes
  }

  async function findings(code: string, databases = [own, other], tables = TABLES): Promise<string[]> {
    const checked = await check(await Promise.all(databases.map((each) => each.connect())), tables)
    const found = checked.databases.flatMap((each) => each.findings).filter((each) => each.code === code)
    return found.map(({ severity, subject, message }) => `${severity}: ${subject} ${message}`)
  }

  it('has no catalog that the table lacks', async () => {
    const sql = `select array_agg(relname::text) from pg_class where relnamespace = 'pg_catalog'::regnamespace and relkind = 'r'`
    expect(new Set(await value(admin, sql))).toEqual(new Set(Object.keys(CATALOGS)))
  })

  // No catalog lists the relkinds. But the server's error for a relation of a wrong kind shows whether it knows the letter.
  it('knows no relkind that the table lacks', async () => {
    const known: string[] = []
    for (const letter of 'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ') {
      await admin.query(`begin; update pg_class set relkind = '${letter}' where relname = 'open_tasks'`)
      const answer = await admin.query('alter table open_tasks rename no_column to other').catch(String)
      await admin.query('rollback')
      if (!answer.includes('unrecognized relkind')) known.push(letter)
    }
    expect(new Set(known)).toEqual(new Set(Object.keys(RELKINDS)))
  })

  it('has no setting for the behavior of sessions that is neither compared nor regional', async () => {
    const sql = `select array_agg(lower(name)) from pg_settings where category ~ 'Client Connection Defaults|Compatibility'`
    const names = await value<string[]>(admin, sql)
    expect(new Set(names?.filter((name) => !REGIONAL_SETTINGS.test(name)))).toEqual(new Set(RESULT_SETTINGS))
  })

  it('equals the database from whose dump it was restored', async () => {
    expect([await poll(), await poll(), await findings('definitions-differ')]).toEqual([[], [], []])
  })

  it.each(COMMON_CHANGES)('is reported at the second poll, until this is undone: %s', async (change, undo, what) => {
    await admin.query(change)
    const notes = [await poll(), await poll()]
    await admin.query(undo)
    expect([...notes, await poll()]).toEqual([
      [],
      [expect.stringContaining(`in the database of eu-pg, because of ${what}. Make`)],
      [],
    ])
  })

  // One connection serves all these changes, because each poll costs two logins.
  it('differs in exactly the changed object, and gets another fingerprint, for each compared catalog', async () => {
    const db = await other.connect()
    const expected = await definitionsOf(await own.connect())
    for (const [change, undo, what] of OTHER_CHANGES) {
      const fingerprint = await value(db, `select ${FINGERPRINT_SQL}`)
      await admin.query(change)
      expect.soft(await value(db, `select ${FINGERPRINT_SQL}`), change).not.toBe(fingerprint)
      expect.soft(differences(expected, await definitionsOf(db)), change).toEqual([what])
      await admin.query(undo)
    }
    expect(await poll()).toEqual([])
  })

  it('is reported if its server has another time zone, until the printed remedy has run', async () => {
    await admin.query(`alter system set timezone = 'Asia/Tokyo'`)
    await admin.query('select pg_reload_conf()')
    await expect
      .poll(() => poll(), { timeout: 60_000 })
      .toEqual([expect.stringMatching(/of the default setting timezone\. .*ALTER DATABASE/)])
    const ownAdmin = await own.session('postgres')
    await ownAdmin.query(`alter database own set timezone = 'UTC'`)
    await admin.query(`alter database other set timezone = 'UTC'`)
    expect(await poll()).toEqual([])
    await ownAdmin.query('alter database own reset all')
    for (const sql of ['alter database other reset all', 'alter system reset timezone', 'select pg_reload_conf()'])
      await admin.query(sql)
  })

  it('gets a warning from check for what differs, and for a materialized view', async () => {
    await admin.query('create view later as select 1')
    const found = await findings('definitions-differ')
    await admin.query('drop view later')
    expect(found).toEqual([expect.stringMatching(/^warning: .* because of the view later\./)])
    expect(await findings('materialized-view', [other])).toEqual([expect.stringMatching(/^warning: counts /)])
  })

  it.each([
    ['select lo_create(7)', 'select lo_unlink(7)', 'large objects are not replicated'],
    [
      `create view odd as select; update pg_class set relkind = 'x' where relname = 'odd'`,
      `update pg_class set relkind = 'v' where relname = 'odd'; drop view odd`,
      'the relkind x, such as odd, are unknown',
    ],
  ])('is reported by its own agent and by check after: %s', async (change, undo, text) => {
    const itsOwn = watchOf(other, own)
    await admin.query(change)
    const found = [await poll(itsOwn), await findings('unsupported-object', [other])]
    const withoutPeers = await poll(watchOf(other))
    await admin.query(undo)
    expect(withoutPeers).toEqual([expect.stringContaining(text)])
    expect(found).toEqual([[expect.stringContaining(text)], [expect.stringMatching(`^warning: .*${text}`)]])
    expect(await poll(itsOwn)).toEqual([])
  })

  it('is refused a first installation if its tables may refer to its large objects', async () => {
    const database = await server.createDatabase(
      'blobs',
      'create table files (tenant int primary key, body oid); select lo_create(7)',
    )
    const tables = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['files'] })
    expect(await findings('unsupported-object', [database], tables)).toEqual([
      expect.stringMatching(/^refused: large objects/),
    ])
  })

  it('is not reported for what may differ by region, or what a rollout has changed', async () => {
    await admin.query(`alter database other set work_mem = '8MB'; create index on tasks (state); comment on table tasks is 'x';
      alter table tasks set (fillfactor = 70); create statistics s on id, state from tasks; create publication feed for table tasks;
      create extension pg_buffercache; alter server remote options (host 'near'); create user mapping for app server remote;
      alter sequence tickets increment 16 restart 2; create table mails partition of jobs default; create role monitor login;
      create temporary view mine as select 1; create function pg_temp.mine() returns int return 1`)
    expect([await poll(), await poll()]).toEqual([[], []])
    await admin.query('update meridian.schema set expanded = expanded + 1; alter table tasks alter state drop default')
    expect([await poll(), await poll()]).toEqual([[], []])
  })
})
