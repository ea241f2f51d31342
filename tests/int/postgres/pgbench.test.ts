import { execFile } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { findPostgres } from '@meridian/postgres'
import type { Finding } from '@meridian/postgres'
import { TEST_PASSWORD } from '@meridian/postgres/testing'
import type { TestDatabase } from '@meridian/postgres/testing'
import { tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { meridian } from '../../support/meridian.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'

const servers = sharedServers(2)

async function pgbench(database: TestDatabase, user: string, args: string): Promise<string> {
  const port = String(database.address().hosts[0]?.port)
  const env = { PGPASSWORD: TEST_PASSWORD, PGHOST: '127.0.0.1', PGPORT: port, PGUSER: user }
  const program = join(findPostgres()[0].bin, 'pgbench')
  return (await promisify(execFile)(program, [...args.split(' '), database.name], { env })).stdout
}

it("adopts pgbench's own tables by branch under its traffic, moves them, and verifies them", async () => {
  await using folder = await tempDir()
  const postgres = async (...args: string[]): Promise<string> => {
    const { code, out, err } = await meridian(folder.path, 'postgres', ...args)
    expect(code, out + err).toBe(args[0] === 'check' ? 6 : 0)
    return out
  }
  const done = new Map<TestDatabase, number>()
  const stop = new AbortController()
  let traffic: Promise<unknown> = Promise.resolve()
  /** Its TPC-B script. It counts a refusal of the fence as a failed transaction, and goes on. */
  const load = async (database: TestDatabase): Promise<void> => {
    while (!stop.signal.aborted) {
      const report = await pgbench(database, 'app', '--no-vacuum --scale=1 --transactions=10 --rate=20')
      done.set(database, (done.get(database) ?? 0) + Number(/actually processed: (\d+)/.exec(report)?.[1]))
    }
  }
  await using regions = await startPostgresRegions({
    servers,
    async prepare(databases) {
      const [first = expect.unreachable(), second = expect.unreachable()] = databases
      await pgbench(first, 'meridian', '--initialize --init-steps=dtGpf')
      await pgbench(second, 'meridian', '--initialize --init-steps=dtpf')
      traffic = load(first)
      const file = join(folder.path, 'tables.yaml')
      const tables = ['accounts', 'branches', 'tellers', 'history'].map((name) => `pgbench_${name}`)
      await writeFile(file, JSON.stringify({ keyspace: 'shop', column: 'bid', tables }))
      const args = [first.url(), second.url(), '--tables', file]
      const report = JSON.parse(await postgres('check', ...args, '--json')) as { databases: { findings: Finding[] }[] }
      for (const [at, database] of databases.entries()) {
        const owner = await database.connect()
        for (const { severity, fix } of report.databases[at]?.findings ?? [])
          for (const statement of severity === 'refused' ? fix : []) await owner.query(statement)
      }
      await postgres('install', ...args)
    },
  })
  const { us, eu } = regions
  await using _ = { [Symbol.asyncDispose]: async () => void (stop.abort(), await traffic) }
  const more = (database: TestDatabase, before = done.get(database) ?? 0): Promise<unknown> =>
    Promise.race([traffic, regions.until('pgbench commits', () => (done.get(database) ?? 0) > before + 10)])
  await regions.open()
  await regions.settled()
  await more(us.database)
  traffic = Promise.all([traffic, load(eu.database)])
  await regions.until('the transfer', () => regions.command('range transfer shop/1 --to eu'), MOVE_ABORTED)
  await more(eu.database)
  await regions.settled()
  expect(await postgres('verify', us.database.url(), eu.database.url())).toMatch(/: equal, 100\d\d\d rows in 4 tables/)
  stop.abort()
  await traffic
  const [sums] = await eu.sql(`select count(*)::int as transactions, sum(delta) = all (array[
      (select sum(abalance) from pgbench_accounts), (select sum(tbalance) from pgbench_tellers),
      (select sum(bbalance) from pgbench_branches)]) as balanced from pgbench_history`)
  expect(sums).toEqual({ transactions: done.values().reduce((a, b) => a + b), balanced: true })
})
