import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { startWorld } from '../../packages/lab/src/index.ts'
import { repairClaims } from '../../packages/postgres/src/claims/repair.ts'
import * as postgres from '../../packages/postgres/src/index.ts'
import { refreshClaimed } from '../../packages/postgres/src/setup/install/claims.ts'
import { AGENT_LOCK } from '../../packages/postgres/src/stored/fence/locks.ts'
import { startPostgres } from '../../packages/postgres/src/testing/index.ts'
import { worldDefaults } from '../../packages/server/src/world.ts'
import { tempDir } from '../../packages/testkit/src/index.ts'
import { CommandError, untilWith } from '../../tests/support/command-error.ts'
import { meridian } from '../../tests/support/meridian.ts'
import { ledgerIds, lostIn } from '../../tests/support/postgres-bank.ts'
import { restoreScripts, shell } from '../../tests/support/postgres-dumps.ts'
import { MAIN } from '../../tests/support/program.ts'
import { storedVersions, unpack } from './archive.ts'
import { persistently } from './persistently.ts'
import { databaseUrls, rowsAt, writeLedger } from './postgres-sample.ts'
import type { PostgresSample } from './postgres-sample.ts'
import { BASE_PORT } from './sample-data.ts'
import { programsOf, sqlAt, startStoredServer } from './stored-server.ts'

// Opens the stored clusters with PostgreSQL by "Upgrade a stopped cluster" in docs/operating/upgrade.md.

const { install, parseAddress, readInstallation, tablesFile, withDatabase } = postgres
const SCHEMA_OF_0_4 = 2
const SCHEMA_OF_0_7 = 5
const PROCEDURE = 'Upgrade a stopped cluster'
const SLOW = { timeout: 600_000 }
const PATIENCE = { timeout: 150_000, interval: 500 }

/** The definitions and privileges of what `install` creates. Agents add numbered copies of functions, and the claims' triggers. */
const INSTALLED = `select regexp_replace(text, '[0-9]{3,}', 'N', 'g') as text from (
    select concat(pg_get_functiondef(oid), proacl) from pg_proc
      where pronamespace = 'meridian'::regnamespace and proowner = 'meridian'::regrole and prokind <> 'a' and proname !~ '_[0-9]+$'
    union all select concat_ws(' ', relname, relacl, attname, atttypid::regtype, attnotnull) from pg_class c join pg_attribute on attrelid = c.oid
      where relnamespace = 'meridian'::regnamespace and attnum > 0 and not attisdropped
    union all select concat(pg_get_triggerdef(oid), tgenabled) from pg_trigger where not tgisinternal and tgname <> 'Meridian_claim'
  ) objects (text) order by 1`

async function unpacked(version: number) {
  const folder = await tempDir('stored-')
  unpack('schema', version, folder.path)
  const data = join(folder.path, 'cluster')
  const sample = JSON.parse(readFileSync(join(folder.path, 'sample.json'), 'utf8')) as PostgresSample
  const { regions } = JSON.parse(readFileSync(join(data, 'meridian-world.json'), 'utf8')) as { regions: string[] }
  const servers = regions.map((region) => join(data, 'state', region, 'postgres'))
  const programs = programsOf(servers[0])
  return Object.assign(folder, { data, sample, tables: tablesFile.parse(sample.tables), regions, servers, programs })
}

type Stored = Awaited<ReturnType<typeof unpacked>>

const startAlone = ({ data }: Stored, folder: string) => startStoredServer(folder, join(data, 'postgres/password'))

async function expectRefusals({ data }: Stored, urls: readonly string[]): Promise<void> {
  await withDatabase(parseAddress(urls.at(-1)), async (db) => {
    await expect(readInstallation(db)).rejects.toThrow(PROCEDURE)
    await db.query(`select pg_advisory_lock(${AGENT_LOCK}, 0)`)
    expect((await meridian(data, 'postgres', 'install', ...urls)).err).toContain(PROCEDURE)
  })
  await expect(withDatabase(parseAddress(urls[0]), readInstallation), 'no database is changed').rejects.toThrow(
    PROCEDURE,
  )
}

async function expectNewInstallation({ sample, tables }: Stored, url: string): Promise<void> {
  const fresh = url.replace('/shop?', '/fresh?')
  await sqlAt(url, 'create database fresh owner meridian', 'postgres')
  await sqlAt(fresh, sample.schema, 'meridian')
  await withDatabase(parseAddress(fresh), async (db) => {
    const claims = await withDatabase(parseAddress(url), postgres.readClaimSettings)
    await install(db, tables, { keyType: 'bigint', claims })
  })
  for (const each of [url, fresh])
    await withDatabase({ ...parseAddress(each), user: 'postgres' }, (db) => install(db, tables, { keyType: 'bigint' }))
  const [upgraded, made] = await Promise.all([url, fresh].map((each) => sqlAt(each, INSTALLED, 'postgres')))
  expect(upgraded).toEqual(made)
  await sqlAt(url, 'drop database fresh with (force)', 'postgres')
}

/** Of the two databases that have not failed. */
const rowVersions = (urls: readonly string[]): Promise<unknown> =>
  Promise.all(urls.slice(1).map((url) => sqlAt(url, 'select xmin::text from accounts order by tenant, id', 'postgres')))

/** @returns the {@link rowVersions} */
async function upgradeDatabases(stored: Stored, version: number): Promise<unknown> {
  await using running = new AsyncDisposableStack()
  const urls: string[] = []
  for (const folder of stored.servers) urls.push(running.use(await startAlone(stored, folder)).url('meridian'))
  if (version <= SCHEMA_OF_0_7) await expectRefusals(stored, urls)
  const checked = await meridian(stored.data, 'postgres', 'check', '--json', '--no-streams', ...urls)
  for (const [at, { findings }] of (JSON.parse(checked.out) as { databases: postgres.Checked[] }).databases.entries()) {
    for (const sql of findings.flatMap(({ severity, fix }) => (severity === 'refused' ? fix : [])))
      await sqlAt(urls[at], sql, 'postgres')
  }
  const { code, out, err } = await meridian(
    stored.data,
    'postgres',
    'install',
    '--no-streams',
    '--claims',
    'on',
    ...urls,
  )
  expect(code, out + err).toBe(0)
  await expectNewInstallation(stored, urls[1])
  return await rowVersions(urls)
}

it.each(storedVersions('schema'))(
  'a stopped cluster with schema %i opens whole, and lists what it has lost',
  SLOW,
  async (version) => {
    await using stored = await unpacked(version)
    const { data, sample, tables, programs, regions } = stored
    const before = await upgradeDatabases(stored, version)

    const defaults = worldDefaults(data)
    await using world = await startWorld({
      ...defaults,
      binaries: { ...defaults.binaries, main: MAIN },
      topologyFile: join(stored.path, 'regions/topology.yaml'),
      postgres: { programs, tables, keyType: 'bigint', create: () => expect.unreachable(), settings: { fsync: 'off' } },
      calibrationSamples: 5,
      basePort: BASE_PORT,
      regions: regions.length,
      etcdMembers: 1,
      fresh: false,
    })
    const urls = databaseUrls(world)
    const run = persistently((...args) => meridian(data, ...args))
    const rowsOfAll = () => Promise.all(urls.map((url) => rowsAt(url, Object.keys(sample.rows))))
    await expect.poll(rowsOfAll, PATIENCE).toEqual(urls.map(() => sample.rows))

    const command = async (line: string): Promise<string> => {
      const { code, out, err } = await meridian(data, ...line.split(' '))
      if (code !== 0) throw new CommandError(line, code, out + err)
      return out
    }
    const until = untilWith({ timeoutMs: PATIENCE.timeout, everyMs: PATIENCE.interval, diagnose: () => '' })
    expect(ledgerIds(await lostIn({ until, command }))).toEqual(sample.lost)

    // The first region is a standby by now, and gets its range back.
    await run('upgrade', 'finalize')
    await run('region', 'return', regions[0])
    await writeLedger(urls.slice(0, 1), 7, 'upgraded')
    await writeLedger(urls, 42, 'upgraded')
    const written = (id: string) => () =>
      Promise.all(
        urls.map(async (url) => (await sqlAt(url, `select from ledger where id = '${id}'`, 'postgres')).length),
      )
    await expect.poll(written('upgraded'), PATIENCE).toEqual([2, 2, 2])
    await run('postgres', 'verify', 'shop')

    // A second copy gives rows another `xmin`. Only the standbys of 0.4.0 need one.
    if (version > SCHEMA_OF_0_4) expect(await rowVersions(urls)).toEqual(before)

    expect(await run('audit', 'verify', join(stored.path, 'audit'))).toMatchObject({ findings: [] })
    const exported = join(stored.path, 'tenant-42')
    expect(existsSync(exported)).toBe(version >= SCHEMA_OF_0_7)
    if (version < SCHEMA_OF_0_7) return
    // The export is older than the takeover.
    await run('tenant', 'restore', 'shop/42', exported, '--yes')
    await expect.poll(written('taken-over'), PATIENCE).toEqual([1, 1, 1])
    expect(await rowsAt(urls[0], ['accounts', 'orders', 'lines'])).toEqual({
      ...sample.rows,
      ledger: undefined,
      plans: undefined,
    })
  },
)

it('the manual restores a dump of 0.7.0 with its claims', SLOW, async () => {
  await using stored = await unpacked(SCHEMA_OF_0_7)
  await using old = await startAlone(stored, stored.servers[0])
  await using server = await startPostgres({ programs: stored.programs })
  const password = readFileSync(join(stored.data, 'postgres/password'), 'utf8')
  const dump = `PGPASSWORD=${password} pg_dump --port ${old.port} --no-subscriptions`
  await shell(server, `${dump} -Fc -f shop.dump shop; ${dump} -f shop.sql shop`)
  const claimsAt = (url: string) => sqlAt(url, 'table meridian.claim order by 1, 2', 'meridian')
  const claims = await claimsAt(old.url('meridian'))
  expect(claims.length).toBeGreaterThan(12)

  const empty = 'dropdb --if-exists --force shop; createdb --owner meridian shop'
  await expect(shell(server, `${empty}; pg_restore --single-transaction -d shop shop.dump`)).rejects.toThrow(
    /does not exist/,
  )
  for (const script of Object.values(await restoreScripts())) {
    await shell(server, `${empty}; ${script}`)
    const restored = await server.database('shop').connect()
    await install(restored, stored.tables, { keyType: 'bigint' })
    await refreshClaimed(restored)
    expect(await repairClaims(restored, restored, 'accounts_email_key'), script).toMatchObject({
      changes: 0,
      duplicates: 0,
    })
    expect(await claimsAt(server.database('shop').url()), script).toEqual(claims)
    await restored.end()
  }
})
