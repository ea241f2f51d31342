import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { parseAddress, value, withDatabase } from '@meridian/postgres'
import { startPostgres } from '@meridian/postgres/testing'
import { freeBasePort, tempDir, waitFor } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { meridianProcess } from '../../support/meridian-process.ts'
import { STUDIO, STUDIO_WRITE } from '../../support/postgres-studio.ts'
import { up } from '../../support/running-lab.ts'

it('runs the lab on a copy of a database that it only reads, and starts again without it', async () => {
  await using folder = await tempDir()
  await using server = await startPostgres({ settings: { wal_level: 'replica' } })
  const source = await server.createDatabase('my_studio', STUDIO)
  await (
    await source.session('postgres')
  ).query(
    `revoke insert, update, delete on all tables in schema public from app; grant select on all sequences in schema public to app;
     alter database my_studio set default_transaction_read_only = on`,
  )
  const data = join(folder.path, 'world')
  const flags = ['--postgres', '--base-port', String(await freeBasePort())]
  const asTeam = async (said: string, sql: string): Promise<string> => {
    const script = `${/export DATABASE_URL=.*/.exec(said)?.[0]}; "$0" -XqAt "$DATABASE_URL" -c "set meridian.key = '2'" -c "$1"`
    return (await promisify(execFile)('sh', ['-c', script, join(server.programs.bin, 'psql'), sql])).stdout.trim()
  }
  const cards = `${STUDIO_WRITE} returning (select count(*) from cards where board_id = 2)`
  {
    await using lab = await up(data, [...flags, '--from', source.url('app')])
    expect(lab.said).toMatch(/the tenants are teams.*tenant move my-studio\/[12] --to eu-west/s)
    await server.stop()
    expect(await asTeam(lab.said, cards)).toBe('2')
    expect(await meridianProcess(data, 'tenant', 'move', 'my-studio/2', '--to', 'eu-west')).toMatchObject({ code: 0 })
    expect(await asTeam(lab.said, cards)).toBe('3')
    const agrees = async (): Promise<boolean> =>
      (await meridianProcess(data, 'postgres', 'verify', 'my-studio')).code === 0
    await waitFor('all standbys have the same rows', agrees, { timeoutMs: 120_000, everyMs: 1_000 })
    const encrypted = `select string_agg(distinct backend_type || ' ' || ssl, ', ') from pg_stat_ssl join pg_stat_activity using (pid)`
    const port = (await readFile(join(data, 'state/eu-west/postgres/data/postmaster.pid'), 'utf8')).split('\n')[3]
    const url = `postgres://postgres@127.0.0.1:${port}/my-studio?sslmode=require&password_file=${data}/postgres/password`
    await withDatabase(parseAddress(url), async (db) => {
      expect(await value(db, encrypted)).toBe('client backend true, walsender true')
      expect(await value(db, `select bool_and(subconninfo ~ 'verify-full') from pg_subscription`)).toBe(true)
    })
  }
  const other = await meridianProcess(data, 'up', ...flags, '--from', 'postgres://me@localhost/other')
  expect(other.err).toMatch(/has a copy of .*my_studio; use --fresh/)
  await using lab = await up(data, flags)
  expect(
    await waitFor('the tenant is served', () => asTeam(lab.said, 'select count(*) from cards where board_id = 2'), {
      timeoutMs: 120_000,
    }),
  ).toBe('4')
}, 900_000)
