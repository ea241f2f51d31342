import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { rows, value } from '@meridian/postgres'
import { startPostgres, TEST_PASSWORD } from '@meridian/postgres/testing'
import type { PostgresServer, TestDatabase } from '@meridian/postgres/testing'
import { tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { meridianProcess } from '../../support/meridian-process.ts'
import { startPostgresRegions } from '../../support/postgres-regions.ts'
import { STUDIO, STUDIO_WRITE } from '../../support/postgres-studio.ts'
import { MAIN } from '../../support/program.ts'

async function client(server: PostgresServer, program: string, database: string, ...args: string[]): Promise<string> {
  const env = { PGPASSWORD: TEST_PASSWORD, PGHOST: '127.0.0.1', PGPORT: `${server.port}`, PGUSER: 'postgres' }
  const { stdout } = await promisify(execFile)(join(server.programs.bin, program), [...args, database], { env })
  return stdout.replaceAll(/^\\(un)?restrict .*/gm, '')
}

/** Writes until it is stopped. The first failure fails `stop`. */
async function startWriter(database: TestDatabase): Promise<{ stop(): Promise<number> }> {
  const session = await database.session()
  const run = { isStopped: false, writes: 0 }
  const writing = (async (): Promise<void> => {
    for (; !run.isStopped; run.writes++) await session.query(`${STUDIO_WRITE}; select pg_sleep(0.01)`)
  })()
  writing.catch(() => {})
  return {
    async stop() {
      run.isStopped = true
      await writing
      return run.writes
    },
  }
}

/** @returns whether it reported so many steps, and was then killed */
async function isKilledAfter(steps: number, data: string, args: readonly string[]): Promise<boolean> {
  const child = spawn(process.execPath, [MAIN, '--data', data, ...args], { stdio: ['ignore', 'ignore', 'pipe'] })
  let said = ''
  child.stderr.on('data', (chunk) => {
    said += chunk
    if (said.split('\n').length > steps) child.kill('SIGKILL')
  })
  await once(child, 'close')
  expect(said).not.toMatch(/^error/m)
  return child.signalCode === 'SIGKILL'
}

it('adopts on bare servers under writes, asks first, waits for a restart, outlasts kills, and can leave', async () => {
  await using folder = await tempDir()
  await using us = await startPostgres({ settings: { wal_level: 'replica' } })
  await using eu = await startPostgres()
  const source = await us.createDatabase('studio', STUDIO)
  await client(us, 'psql', 'studio', '-c', `alter database studio set search_path = "$user", public, "a, b"`)
  await client(eu, 'psql', 'postgres', '-c', 'drop role app, meridian')
  const file = join(folder.path, 'studio.yaml')
  const meridian = (...args: string[]): ReturnType<typeof meridianProcess> => meridianProcess(folder.path, ...args)
  const inspect = ['postgres', 'inspect', source.url('app'), '--tenant', 'teams', '--out', file]
  expect(await meridian(...inspect)).toMatchObject({ code: 0 })
  expect(await meridian(...inspect)).toMatchObject({ code: 2, err: expect.stringContaining('--force') })

  const urls = [us, eu].map((server) => server.database('studio').url().replace('//meridian@', '//agent@'))
  const plain = ['postgres', 'adopt', ...urls, '--tables', file]
  const adopt = [...plain, '--admin', 'postgres', '--admin-password-file', us.passwordFile]
  const before = await client(us, 'pg_dump', 'studio')
  expect((await meridian(...plain, '--yes')).err).toContain('--admin')
  expect((await meridian(...adopt)).err).toMatch(/marks REVIEW.*confirm with --yes/s)
  const planned = await meridian(...adopt, '--dry-run', '--all')
  for (const text of [
    'create the roles agent, app, meridian',
    'create the database studio',
    'jobs (local): no standby has its rows',
    'TRUNCATE of a tenant or global table is refused',
    'restarted it for wal_level',
  ])
    expect(planned.out).toContain(text)
  expect(await client(us, 'pg_dump', 'studio')).toBe(before)
  for (const server of [us, eu]) expect(await client(server, 'psql', 'postgres', '-c', '\\du')).not.toContain('agent')

  const outcome = async (): Promise<unknown> => JSON.parse((await meridian(...adopt, '--yes', '--json')).out)
  const killed = async (step: (kills: number) => number): Promise<number> => {
    let kills = 0
    while (await isKilledAfter(step(kills), folder.path, [...adopt, '--yes', '--all'])) kills++
    return kills
  }
  let writer = await startWriter(source)
  // Until the restart, each run repeats the fix of wal_level.
  expect(await killed((kills) => (kills < 4 ? 1 : kills))).toBeGreaterThan(4)
  expect(await outcome()).toMatchObject({ ok: false, state: 'needs-restart', restarts: [{ settings: ['wal_level'] }] })
  let writes = await writer.stop()
  await us.stop()
  await us.start()
  writer = await startWriter(source)
  expect(await killed((kills) => 2 + 2 * kills)).toBeGreaterThan(2)
  expect(await outcome()).toMatchObject({ state: 'needs-agents', obstacles: [] })
  expect(await meridian('postgres', 'check', ...urls)).toMatchObject({ code: 0 })

  const copy = await eu.database('studio').session('app')
  expect(await value(copy, 'show search_path')).toBe('"$user", public, "a, b"')
  expect(await rows(copy, 'select version from schema_migrations')).toEqual([{ version: '1' }, { version: '2' }])
  expect(await rows(copy, 'select id from users union all select id from jobs')).toEqual([])
  await expect(copy.query('insert into boards (team_id) values (1)')).rejects.toThrow('NOT_LEADER')

  expect(await meridian('postgres', 'uninstall', ...urls, '--yes')).toMatchObject({ code: 0 })
  writes += await writer.stop()
  expect(await value(await source.session(), 'select count(*)::int from cards')).toBe(3 + writes)
  const left = (await client(us, 'pg_dump', 'studio', '--schema-only', '--no-owner', '--no-acl')).replaceAll(
    /^--.*/gm,
    '',
  )
  expect(left).not.toMatch(/meridian/i)
}, 600_000)

it('opens the keyspace under writes when the agents have come, with the region of the rows as its owner', async () => {
  await using folder = await tempDir()
  await using us = await startPostgres()
  await using eu = await startPostgres()
  const file = join(folder.path, 'shop.yaml')
  const adopt = (databases: readonly TestDatabase[]): string[] =>
    ['postgres adopt', ...databases.map((each) => each.url()), `--tables ${file} --yes --json`].join(' ').split(' ')
  await using regions = await startPostgresRegions({
    servers: [us, eu],
    async prepare(databases) {
      const [, source] = databases
      await (await source?.session('meridian'))?.query(STUDIO)
      const inspect = ['inspect', source?.url() ?? '', '--tenant', 'team_id', '--keyspace', 'shop']
      await writeFile(file, (await meridianProcess(folder.path, 'postgres', ...inspect)).out)
      expect((await meridianProcess(folder.path, ...adopt(databases))).out).toContain('needs-agents')
    },
  })
  const line = adopt(regions.sites.map(({ database }) => database)).join(' ')
  const writer = await startWriter(regions.eu.database)
  expect(JSON.parse(await regions.command(line))).toMatchObject({ state: 'done', owner: 'eu', standbys: ['us'] })
  await regions.settled()
  expect(JSON.parse(await regions.command(line))).toMatchObject({ state: 'done' })
  expect(await writer.stop()).toBeGreaterThan(0)
  await regions.command('tenant move shop/2 --to us')
  await regions.settled()
  await (await regions.us.database.session()).query(STUDIO_WRITE)
  expect(await regions.differences()).toEqual([])
}, 600_000)

it('prints the fixes of several databases as one script for psql, and the reason for a table that has none', async () => {
  await using folder = await tempDir()
  await using server = await startPostgres()
  const schema = `create table notes (id serial primary key, t int not null); create table "a\n'\\b" (id serial primary key, t int not null);
    create table loose (t int not null, body json)`
  const urls = [await server.createDatabase("one's", schema), await server.createDatabase('two', schema)].map((each) =>
    each.url(),
  )
  const [file, script] = [join(folder.path, 'notes.yaml'), join(folder.path, 'fixes.sql')]
  const postgres = (...args: string[]): ReturnType<typeof meridianProcess> =>
    meridianProcess(folder.path, 'postgres', ...args)
  await postgres('inspect', urls[0] ?? '', '--tenant', 't', '--out', file)
  const refused = await postgres('adopt', ...urls, '--tables', file, '--yes')
  expect(refused).toMatchObject({
    code: 6,
    out: expect.stringMatching(/loose: has no primary key.*Nothing was changed/s),
  })
  await writeFile(script, (await postgres('check', ...urls, '--tables', file, '--sql')).out)
  await client(server, 'psql', 'postgres', '--no-psqlrc', '--file', script)
  const checked = await postgres('check', ...urls, '--tables', file)
  expect(checked.out.match(/(?<=refused {2}).*/g)).toEqual([expect.stringMatching(/^loose: .*\[no-key\]$/)])
  expect(checked.out).toMatch(/each of the 2 databases\n +refused {2}loose/)
}, 120_000)
