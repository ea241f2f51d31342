import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { TEST_PASSWORD } from '@meridian/postgres/testing'
import type { PostgresServer, TestDatabase } from '@meridian/postgres/testing'
import { tempDir } from '@meridian/testkit'
import { expect } from 'vitest'
import { meridian } from '../meridian.ts'
import { startPostgresRegions } from '../postgres-regions.ts'
import type { PostgresRegions } from '../postgres-regions.ts'

let started = 0

/** As applications and their tools take it. */
export const urlOf = (user: string, port: number, database: string): string =>
  `postgresql://${user}:${TEST_PASSWORD}@127.0.0.1:${port}/${database}`

/**
 * Two regions that follow each other, with the fixes that `check` prints. `us` is the home, and `eu` owns tenant 21.
 *
 * @param lists of the tables file. The tenant column is `tenant`
 * @param create gives the databases their tables
 */
export async function startApplicationRegions(
  servers: readonly PostgresServer[],
  lists: object,
  create: (databases: readonly TestDatabase[]) => Promise<unknown>,
): Promise<PostgresRegions> {
  await using stack = new AsyncDisposableStack()
  const prepare = async (databases: readonly TestDatabase[]): Promise<void> => {
    await create(databases)
    await using folder = await tempDir('meridian-tables-')
    const file = join(folder.path, 'tables.yaml')
    await writeFile(file, JSON.stringify({ keyspace: 'shop', column: 'tenant', ...lists }))
    const args = [...databases.map((database) => database.url()), '--tables', file]
    const { out: report } = await meridian(folder.path, 'postgres', 'check', ...args, '--json')
    expect(report).toContain('findings')
    const checked = JSON.parse(report) as {
      databases: { findings: { fix: string[] }[] }[]
    }
    for (const [at, database] of databases.entries()) {
      const admin = await database.session('postgres')
      for (const line of checked.databases[at]?.findings.flatMap(({ fix }) => fix) ?? []) await admin.query(line)
      await admin.end()
    }
    const { code, out, err } = await meridian(folder.path, 'postgres', 'install', ...args)
    expect(code, out + err).toBe(0)
  }
  const regions = stack.use(await startPostgresRegions({ servers, prepare, database: `application_${++started}` }))
  await regions.open()
  await regions.settled()
  await regions.command('tenant move shop/21 --to eu')
  await regions.settled()
  const owned = stack.move()
  return { ...regions, [Symbol.asyncDispose]: () => owned.disposeAsync() }
}
