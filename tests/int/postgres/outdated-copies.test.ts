import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { PostgresProxy } from '../../../packages/postgres-proxy/src/index.ts'
import { Receipts } from '../../../packages/postgres-proxy/src/routing/facts/receipts.ts'
import { failure, one } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { behind, proxyOf, SCHEMA, startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

// The proxy is in `eu`, which owns tenant 57. The home is `us`, which owns tenant 1. The stream from there is held up.

const TABLES = `${SCHEMA};
  create table pages (id uuid primary key default gen_random_uuid(), tenant bigint not null, slug text not null, is_gone boolean not null default false,
    account uuid references accounts (code), author bigint references people);
  create unique index pages_slug on pages (lower(slug)) where not is_gone;
  create table visits (id uuid primary key default gen_random_uuid(), tenant bigint not null)`

const servers = sharedServers(2, { settings: { max_prepared_transactions: '10' } })
const stack = new AsyncDisposableStack()
let regions, connect, connectHastily
beforeAll(async () => {
  const tables = ['accounts', 'members', 'pages', 'visits']
  ;({ regions } = await startReading(stack, servers, { schema: TABLES, tables }))
  await regions.until('the move', () => regions.command('tenant move shop/57 --to eu'), MOVE_ABORTED)
  await regions.settled()
  // The tests decide whether `eu` has the right to read global rows.
  await regions.eu.sql(`create table meridian.test_right as select 9000 as ms;
    alter function meridian.watch_copy rename to real_watch_copy;
    create function meridian.watch_copy(has_writer boolean, unchecked bigint) returns jsonb security definer
      return meridian.real_watch_copy(has_writer, unchecked) || jsonb_build_object('globalRightMs', (select ms from meridian.test_right),
        'homeNode', (select document ->> 'source' from meridian.stream where document ->> 'kind' = 'steady'))`)
  ;({ connect } = await proxyOf(stack, regions, 'eu', 'reads'))
}, 400_000)
afterAll(() => stack.disposeAsync())

async function session(database = 'shop', settings = '') {
  const app = await connect(database, settings)
  onTestFinished(() => app.end())
  await app.query('select from accounts')
  return app
}

const afterHome = (write: string, work) => behind(regions, { from: regions.us, to: regions.eu, tenant: 1 }, write, work)

async function last(app, steps) {
  let value
  for (const step of steps) value = await one(app, step)
  return value
}

describe('a violated key', () => {
  let slugs = 0
  const add = (tenant: number, slug: string) =>
    `insert into pages (tenant, slug) values (${tenant}, '${slug}') returning slug`
  const VISIT = 'insert into visits (tenant) values (57) returning id'
  /** Returns a value that tenant 1 has, also in the copy. */
  async function taken(): Promise<string> {
    const slug = `Page, (${++slugs})`
    await regions.us.sql(add(1, slug))
    await session()
    return slug
  }

  it.each([
    ['deleted', 'shop', 'delete from pages', []],
    ['left out of a partial index', 'shop/57', 'update pages set is_gone = true', []],
    [
      'deleted, after a read and a write',
      'shop',
      'delete from pages',
      ['begin', 'select from accounts where tenant = 57', `update accounts set note = 'a' where tenant = 57`],
    ],
  ])('is no error if its row was %s in another region', async (_, database, change, before) => {
    const [slug, app] = [await taken(), await session(database)]
    expect(await afterHome(`${change} where slug = '${slug}'`, () => last(app, [...before, add(57, slug)]))).toBe(slug)
  })

  it('gives 40001 then if the replay gets other ids', async () => {
    const [slug, app] = [await taken(), await session()]
    const work = () => last(app, ['begin', VISIT, add(57, slug)])
    await expect(afterHome(`delete from pages where slug = '${slug}'`, work)).rejects.toMatchObject({ code: '40001' })
  })

  it('gives 40001 then if the transaction is too large for a replay', async () => {
    const [slug, app] = [await taken(), await session()]
    const work = () => last(app, ['begin', `select repeat('x', 2000000)`, add(57, slug)])
    await expect(afterHome(`delete from pages where slug = '${slug}'`, work)).rejects.toMatchObject({
      code: '40001',
      detail: 'Reason: key-was-outdated.',
    })
  })

  it('is no error if another region has just inserted the parent', async () => {
    const [app, code] = [await session('shop/57'), '00000000-0000-4000-8000-000000000002']
    const work = () => failure(app, `insert into pages (tenant, slug, account) values (57, 'child', '${code}')`)
    expect(await afterHome(`insert into accounts values (1, '${code}')`, work)).toBe('none')
    await app.query(`delete from pages where tenant = 57 and slug = 'child'`)
  })

  it('stays an error if it is real, and leaves the transaction to its savepoint', async () => {
    const [slug, app] = [await taken(), await session()]
    const orphan = `insert into pages (tenant, slug, author) values (57, 'orphan', 99)`
    await last(app, ['begin', VISIT, add(57, 'own'), 'savepoint a'])
    for (const [sql, code] of [
      [add(57, slug), '23505'],
      [add(57, 'OWN'), '23505'],
      [orphan, '23503'],
    ]) {
      await expect(app.query(sql)).rejects.toMatchObject({ code })
      await app.query('rollback to a')
    }
    expect(await one(app, `select count(*)::int from pages where tenant = 57 and slug = 'own'`)).toBe(1)
  })

  it('needs no other region if this one owns the duplicate, and gives 57P03 if the owner is silent', async () => {
    const [slug, own] = [await taken(), 'mine']
    await (await session()).query(add(57, own))
    await using proxy = new AsyncDisposableStack()
    const limits = { holdMs: 5_000, drainMs: 0 }
    const hasty = await proxyOf(proxy, regions, 'eu', 'reads', PostgresProxy, undefined, { limits })
    const app = await regions.until('a session', () => hasty.connect('shop/57'), ['57P03'])
    regions.cutStreams('us', true)
    onTestFinished(() => regions.cutStreams('us', false))
    await expect(app.query(add(57, own))).rejects.toMatchObject({ code: '23505' })
    await expect(app.query(add(57, slug))).rejects.toMatchObject({
      code: '57P03',
      detail: 'Reason: key-is-unconfirmed.',
    })
  })
})

describe('a read of global rows', () => {
  const COUNT = 'select count(*)::int from people'
  let people = 2
  const signUp = (): string => `insert into people values (${++people})`

  it('runs at once while the database has the right', async () => {
    const app = await session()
    using requests = vi.spyOn(Receipts.prototype, 'request')
    expect(await one(app, COUNT)).toBe(people)
    expect(requests).not.toHaveBeenCalled()
  })

  describe('without the right', () => {
    beforeAll(async () => {
      await regions.eu.sql('update meridian.test_right set ms = 0')
      ;({ connect } = await proxyOf(stack, regions, 'eu', 'reads'))
      const limits = { holdMs: 5_000, drainMs: 0 }
      connectHastily = (await proxyOf(stack, regions, 'eu', 'reads', PostgresProxy, undefined, { limits })).connect
    })

    it.each([
      ['shop', [COUNT]],
      ['shop/57', [COUNT]],
      ['shop', ['begin', `update accounts set note = 'a' where tenant = 57`, COUNT]],
      ['shop/57', ['begin isolation level repeatable read', `update accounts set note = 'b' where tenant = 57`, COUNT]],
    ])('sees the latest write of the home in %s: %j', async (database, steps) => {
      const app = await session(database)
      expect(await afterHome(signUp(), () => last(app, steps))).toBe(people)
    })

    it('gets 57P03 while the home is cut off, unless it allows older rows or needs none', async () => {
      const open = (settings = '') => regions.until('a session', () => connectHastily('shop/57', settings), ['57P03'])
      const [app, report] = [await open(), await open('-cmeridian.max_age=1h')]
      await regions.until('the copy is current', () => one(app, COUNT), ['57P03'])
      regions.cutStreams('us', true)
      onTestFinished(() => regions.cutStreams('us', false))
      await expect(app.query(COUNT)).rejects.toMatchObject({ code: '57P03', detail: 'Reason: global-rows-are-late.' })
      expect(await one(report, COUNT)).toBe(people)
      expect(await failure(app, 'select from accounts where tenant = 57')).toBe('none')
    })
  })
})
