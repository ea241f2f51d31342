import { execFileSync } from 'node:child_process'
import { startWorld } from '@meridian/lab'
import { findPostgres, tablesFile } from '@meridian/postgres'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { worldDefaults } from '../../../packages/server/src/world.ts'
import { describeInChromium, loaded, lookAt, openConsole, startBrowser } from '../../support/browser.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { meridian } from '../../support/meridian.ts'
import { startPostgresCluster } from '../../support/postgres-cluster.ts'
import type { PostgresCluster } from '../../support/postgres-cluster.ts'
import { AMPLE_PAUSE } from '../../support/postgres-login.ts'
import { MAIN } from '../../support/program.ts'

// An operator restricts a tenant, reads what that costs the others, and types the commands that Meridian prints.

vi.setConfig({ testTimeout: 400_000, hookTimeout: 600_000 })
const SCHEMA = `
  create table members (tenant bigint not null, login text, primary key (tenant, login));
  create table posts (tenant bigint not null, id bigserial primary key, unique (tenant, id));
  create table comments (tenant bigint not null, id bigserial primary key, post_id bigint, unique (tenant, id));
  create table pins (tenant bigint, id bigserial primary key, post_id bigint references posts);`
const ROWS = `
  insert into members values (7, 'ann'), (42, 'ann'), (42, 'secret');
  insert into posts values (7, 1), (42, 2);
  insert into comments values (7, 1, 1), (42, 2, 2);
  insert into pins values (7, 1, 1), (42, 2, 2);`
/** The statements of a page of tenant 7, and their answers. */
const PAGE = [
  [`select count(*)::int from members where login = 'ann' /* secret */`, 2],
  [`select count(*)::int from members where login = 'secret'`, 1],
  ['select count(*)::int from comments where post_id = 1', 1],
  ['select count(*)::int from pins where post_id = 1', 1],
] as const

const stack = new AsyncDisposableStack()
let cluster: PostgresCluster
let printedBefore: string[]

const run = (line: string) => cluster.until(line, () => cluster.command(line), MOVE_ABORTED)
const json = async (line: string) => JSON.parse(await cluster.command(`${line} --json`, [0, 6]))
const commandsIn = (text: string): string[] => text.match(/meridian schema (?:kind|run) shop .*/g) ?? []

async function loadPage(): Promise<true> {
  const app = await cluster.sites[0].connectApp(0, { database: 'shop' })
  try {
    for (const [sql, count] of PAGE) expect((await app.query(sql)).rows, sql).toEqual([{ count }])
    return true
  } finally {
    await app.end()
  }
}

beforeAll(async () => {
  const [programs] = findPostgres()
  vi.stubEnv('PATH', `${programs.bin}:${process.env['PATH']}`)
  const postgres = {
    programs,
    keyType: 'bigint',
    tables: tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['members', 'posts', 'comments', 'pins'] }),
    create: async (db) => void (await db.query(SCHEMA)),
    settings: { fsync: 'off' },
  } as const
  const release = { worldDefaults, main: MAIN, startWorld: (options) => startWorld({ ...options, postgres }) }
  cluster = stack.use(await startPostgresCluster(release))
  await cluster.until('the tenants have rows', () => cluster.sites[0].sql(ROWS).then(() => true))
})
afterAll(() => stack.disposeAsync())

describe('before the advice is followed', () => {
  it('gives it in the dry run of a restriction, which needs no force', async () => {
    const restrict = `tenant restrict shop/42 --to ${cluster.sites[1].id}`
    await cluster.until('the dry run has the advice', async () => {
      await loadPage()
      expect((await json(`${restrict} --dry-run`)).advice).toHaveLength(3)
      return true
    })
    const { out, err } = await meridian(cluster.world.dataDir, ...restrict.split(' '), '--dry-run')
    expect(out + err).toContain('members: tenant, login')
    printedBefore = commandsIn(out + err)
    await run(restrict)
  })

  it('lists the statements that cross the WAN, without their values', async () => {
    await cluster.until('a page loads', loadPage)
    const { statements } = await cluster.until('the statements have their remedies', async () => {
      const answer = await json('tax statements shop')
      return answer.advice.length === 3 && answer
    })
    const region = cluster.sites[0].id
    for (const [table, kind] of [
      ['members', 'directory'],
      ['comments', 'foreign-key'],
      ['pins', 'parent'],
    ]) {
      const listed = statements.find(({ text }) => text.includes(table))
      expect(listed).toMatchObject({ region, outcome: expect.stringMatching(/forwarded|probed/), remedies: [{ kind }] })
      expect(listed.totalMs).toBeGreaterThan(0)
    }
    expect(JSON.stringify(statements)).not.toMatch(/secret|'ann'/)
    expect((await json('tax tenants shop')).costliestStatement.text).toContain('select count(*)')
  })

  describeInChromium('the console', () => {
    it('shows them too', async () => {
      await using own = new AsyncDisposableStack()
      const { page, strays } = await openConsole(own, own.use(await startBrowser()), '--data', cluster.world.dataDir)
      await page.getByRole('link', { name: 'Statements', exact: true }).click()
      await page.getByText('from members where login = ?').first().waitFor()
      await loaded(page)
      expect(await page.locator('.command code').allTextContents()).toEqual(expect.arrayContaining(printedBefore))
      await lookAt(page, 'statements')
      expect(strays).toEqual([])
    })
  })
})

it('answers the page in its own region once the printed commands have run', async () => {
  const printed = await cluster.command('tax statements shop', [0, 6])
  expect(commandsIn(printed).toSorted()).toEqual(printedBefore.toSorted())
  for (const line of printedBefore) {
    const words = execFileSync('sh', ['-c', `printf '%s\\0' ${line}`])
      .toString()
      .split('\0')
      .slice(1, -1)
    const { code, out, err } = await meridian(
      cluster.world.dataDir,
      ...words.toSpliced(3, 0, ...AMPLE_PAUSE.split(' ')),
    )
    expect(code, out + err).toBe(0)
  }
  await cluster.until('the statements are forgotten', async () => {
    await loadPage()
    return (await json('tax statements shop')).statements.length === 0
  })
  await cluster.kill(cluster.sites[1].processes.database)
  await cluster.until('the page loads without the other database', loadPage)
})
