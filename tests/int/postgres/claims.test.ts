import { join } from 'node:path'
import { writeFile } from 'node:fs/promises'
import { tempDir } from '@meridian/testkit'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { failure, one } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { AMPLE_PAUSE } from '../../support/postgres-login.ts'
import { FINISHING, interceptQueries, STEPS } from '../../support/postgres-mixed.ts'
import { SCHEMA, startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import { knownReport } from '../../support/restricted-tenants.ts'

// Tenant 57 is in `eu`. The proxy, the home and all other tenants are in `us`. Each test continues from the one before.

const servers = sharedServers(2)
const stack = new AsyncDisposableStack()
let regions, connect, startProxy, urls
const DUPLICATE = { code: '23505', constraint: 'one_slug', table: 'events' }
const take = (tenant: number, slug: string) => `insert into events (tenant, slug) values (${tenant}, '${slug}')`
const claims = (flags = '') => regions.command(`postgres claims ${urls.join(' ')} ${flags}`.trim())

/** Waits until these databases have exactly the claims of these tenants. */
const claimed = (tenants: number[], index = 'one_slug', sites = regions.sites) =>
  regions.until(`${index} has claims of ${tenants.join()}`, async () => {
    const sql = 'select tenant from meridian.claim where index_name = $1 order by 1'
    const found = await Promise.all(sites.map((site) => site.sql(sql, [index])))
    return found.every((rows) => rows.map(({ tenant }) => tenant).join() === tenants.join())
  })

beforeAll(async () => {
  const schema = `${SCHEMA}; create table events (tenant bigint, id uuid default gen_random_uuid(), primary key (tenant, id),
    slug text constraint one_slug unique, host bigint references people on delete cascade);
    create table visits (tenant bigint, token text primary key); alter table visits replica identity full;
    create table files (tenant bigint not null, id uuid primary key); alter table files replica identity full`
  const tables = ['accounts', 'members', 'events', 'visits', 'files']
  ;({ regions, connect, startProxy } = await startReading(stack, servers, { database: 'claims', schema, tables }))
  urls = regions.sites.map(({ database }) => database.url())
  await regions.us.sql(take(2, 'bystander'))
  await regions.until('the move', () => regions.command('tenant move shop/57 --to eu --force'), MOVE_ABORTED)
  await regions.settled()
  await regions.fenceOpen(regions.eu, 57)
}, 400_000)
afterAll(() => stack.disposeAsync())

it('serves other tenants while a duplicate has set two tenants aside', async () => {
  const { us, eu } = regions
  await regions.noted(us, /two regions can accept the same value in .*one_slug.* claims shop --on/)
  await Promise.all([us.sql(`begin; ${take(1, 'summit')}`), eu.sql(`begin; ${take(57, 'summit')}`)])
  await Promise.all([us.sql('commit'), eu.sql('commit')])
  const state = `select meridian.watch_copy(false, 0) ->> 'state' as state`
  for (const site of regions.sites)
    await regions.until('the copy is incomplete', async () => (await site.sql(state))[0].state === 'absent')
  const app = await connect()
  expect(await one(app, `select tenant::int from events where slug = 'bystander'`)).toBe(2)
  await us.sql(`update events set slug = 'other' where tenant = 1`)
  for (const site of regions.sites)
    await regions.until('the copy is complete', async () => (await site.sql(state))[0].state === 'complete')
})

it('claims the existing values when it is switched on', async () => {
  await expect(claims('--exempt nothing')).rejects.toThrow(/nothing is not an index/)
  expect(await claims('--on --exempt accounts_code_key')).toContain('accounts_code_key is exempt')
  await regions.until('the claims are filled', async () => (await claims()).match(/one_slug is claimed/g)?.length === 2)
  await claimed([1, 2, 57])
  await regions.settled()
  expect(await regions.differences()).toEqual([])
})

it('names the writes that a move would slow down, and an unclaimed UUID key that two regions have given twice', async () => {
  const { us, eu } = regions
  const { warnings } = JSON.parse(await regions.command('tenant move shop/2 --to eu --force --dry-run --json', [0, 6]))
  expect(warnings).toContain('  one_slug: INSERT and DELETE on events, and UPDATE of slug')
  expect(warnings.join()).not.toMatch(/files_pkey|accounts_code_key/)
  expect(await claims()).toContain('files_pkey is exempt: it is a primary key of type uuid')

  const insert = (tenant: number) => `begin; insert into files values (${tenant}, md5('imported')::uuid)`
  await Promise.all([us.sql(insert(1)), eu.sql(insert(57))])
  await Promise.all([us.sql('commit'), eu.sql('commit')])
  await regions.noted(us, /of files: it conflicts in files_pkey/)
  await us.sql('update files set id = gen_random_uuid() where tenant = 1')
  for (const site of regions.sites)
    await regions.until('both rows are copied', async () => (await site.sql('select from files')).length === 2)
  await regions.settled()
})

it('gives a value to the first of two regions that commits it, and frees it with its row', async () => {
  const [us, eu] = [await connect(), await (await startProxy('eu')).connect()]
  await Promise.all([us.query('begin'), eu.query('begin')])
  await Promise.all([us.query(take(1, 'race')), eu.query(take(57, 'race'))])
  await us.query('commit')
  await expect(eu.query('commit')).rejects.toMatchObject(DUPLICATE)
  await claimed([1, 1, 2, 57])
  await us.query(`delete from events where tenant = 1 and slug = 'race'`)
  await claimed([1, 2, 57])

  // A row without a tenant is claimed too, also where it is written away from the home.
  for (const sql of ['begin', take(57, 'race'), `insert into visits values (null, 'a')`, 'commit']) await eu.query(sql)
  await claimed([1, 2, 57, 57])
  expect(await regions.us.sql(`select tenant from meridian.claim where index_name = 'visits_pkey'`)).toEqual([
    { tenant: null },
  ])
  await eu.query(`delete from events where tenant = 57 and slug = 'race'`)
  await claimed([1, 2, 57])

  // Only the last of several changes of a value goes to the home.
  const rename = (from: string, to: string) => `update events set slug = '${to}' where tenant = 57 and slug = '${from}'`
  await eu.query(`begin; ${rename('summit', 'a')}; ${rename('a', 'b')}; ${rename('b', 'summit')}; commit`)
  await claimed([1, 2, 57])
})

/** Runs a test with a session in `eu`, and then frees its values. They all begin with `new`. */
const withNewValues = (test: (app) => Promise<void>) => async () => {
  const app = await (await startProxy('eu')).connect('shop/57')
  await test(app)
  await regions.us.sql(`delete from events where tenant = 1 and slug like 'new%'`)
  await app.query(`delete from events where tenant = 57 and slug like 'new%'`)
  await claimed([1, 2, 57])
}

it(
  'takes and frees a value again and again while no claim comes back from the home, and never waits for that',
  withNewValues(async (app) => {
    await app.query(take(57, 'new and known'))
    await claimed([1, 2, 57, 57])
    await using stopped = new AsyncDisposableStack()
    // A repair would hide a wrong claim.
    interceptQueries(stopped).failing = /declare differences|await_readers\(\$1\)/
    const holder = await regions.eu.database.connect('postgres')
    stopped.defer(() => holder.end())
    await holder.query(`set application_name = 'meridian check'; begin; lock meridian.claim in share mode`)
    const count = `select from meridian.claim where index_name = 'one_slug' and tenant = 57`
    for (const slug of ['new and known', 'new'])
      for (let round = 0; round < 2; round++) {
        await app.query(`delete from events where tenant = 57 and slug = '${slug}'`)
        expect(await regions.us.sql(count)).toHaveLength(slug === 'new' ? 2 : 1)
        await app.query(take(57, slug))
        expect(await regions.us.sql(count)).toHaveLength(slug === 'new' ? 3 : 2)
      }
  }),
)

it(
  'prepares the claims of many sessions at once, while one of them waits for a lock at the home',
  withNewValues(async (loser) => {
    const [winner, proxy] = [await connect('shop/1'), await startProxy('eu')]
    const apps = await Promise.all(Array.from({ length: 16 }, () => proxy.connect('shop/57')))
    await winner.query(`begin; ${take(1, 'new')}`)
    const lost = failure(loser, take(57, 'new'))
    await using stopped = new AsyncDisposableStack()
    const faults = interceptQueries(stopped)
    faults.failing = FINISHING
    const commits = Promise.all(apps.map((app, at) => app.query(take(57, `new ${at}`))))
    const prepared = () => regions.us.sql('select from pg_prepared_xacts where database = current_database()')
    await regions.until('all are prepared', async () => (await prepared()).length === apps.length)
    faults.failing = undefined
    await commits
    await winner.query('commit')
    expect(await lost).toMatch(/^23505 /)
    // Later tests need the connections.
    await Promise.all(apps.map((app) => app.end()))
  }),
)

const upsert = (tenant: number, slug: string) => `${take(tenant, slug)} on conflict do nothing`

it(
  'asks for a retry if a write that could have survived a duplicate has lost after its answer',
  withNewValues(async (app) => {
    for (const [slug, sql] of [
      ['new 1', upsert(57, 'new 1')],
      ['new 2', `savepoint s; ${take(57, 'new 2')}; release s`],
    ]) {
      await app.query('begin')
      await app.query(sql)
      await regions.us.sql(take(1, slug))
      expect(await failure(app, 'commit')).toMatch(/^40001 .*has taken a unique value/)
      expect(await app.query(upsert(57, slug))).toMatchObject({ rowCount: 0 })
    }
  }),
)

it(
  'skips the row of an ON CONFLICT DO NOTHING that loses before its answer, in either region',
  withNewValues(async (app) => {
    const home = await connect('shop/1')
    await using stopped = new AsyncDisposableStack()
    const faults = interceptQueries(stopped)
    faults.held = { query: STEPS.requested, earlier: [], action: () => home.query(upsert(1, 'new 1')) }
    expect(await app.query(upsert(57, 'new 1'))).toMatchObject({ rowCount: 0 })

    let second: Promise<unknown> | undefined
    const action = async () => {
      second = home.query(upsert(1, 'new 2'))
      const waiting = `select from pg_locks where not granted and 0 = any(pg_blocking_pids(pid))`
      await regions.until('the writer waits', async () => (await regions.us.sql(waiting)).length > 0)
    }
    faults.held = { query: STEPS.prepared, earlier: [], action }
    expect(await app.query(upsert(57, 'new 2'))).toMatchObject({ rowCount: 1 })
    expect(await second).toMatchObject({ rowCount: 0 })
  }),
)

const bulk = (count: number) =>
  `insert into events (tenant, slug) select 57, 'bulk' || n from generate_series(1, ${count}) n`

it.each([
  ['SERIALIZABLE', 'begin isolation level serializable', take(57, 'last')],
  ['large', 'begin', `${bulk(1_999)}; ${take(57, 'last')}`],
])('refuses the commit of a %s transaction whose value the home has given away meanwhile', async (_, begin, sql) => {
  const [us, eu] = [await connect(), await (await startProxy('eu')).connect('shop/57')]
  await eu.query(`${begin}; ${sql}`)
  await us.query(take(1, 'last'))
  await expect(eu.query('commit')).rejects.toMatchObject({ code: expect.stringMatching(/23505|40001/) })
  await us.query(`delete from events where tenant = 1 and slug = 'last'`)
  await claimed([1, 2, 57])
})

it(
  'asks for a retry if only the snapshot of a transaction still shows the claim of a freed value',
  withNewValues(async (app) => {
    await regions.us.sql(`${take(1, 'new freed')}; ${take(1, 'new kept')}`)
    await claimed([1, 1, 1, 2, 57])
    await app.query('begin isolation level repeatable read; select from events where tenant = 57')
    await regions.us.sql(`delete from events where tenant = 1 and slug = 'new freed'`)
    await claimed([1, 1, 2, 57])
    expect(await failure(app, take(57, 'new freed'))).toMatch(/^40001 /)
    await app.query(`rollback; begin isolation level repeatable read; ${take(57, 'new freed')}; commit`)
    await app.query('begin isolation level repeatable read')
    expect(await failure(app, take(57, 'new kept'))).toMatch(/^23505 /)
    await app.query('rollback')
  }),
)

it('commits concurrent SERIALIZABLE transactions with different values, and leaves no scratch rows', async () => {
  const proxy = await startProxy('eu')
  const apps = await Promise.all([1, 2, 3].map(() => proxy.connect('shop/57')))
  for (const [at, app] of apps.entries())
    await app.query(`begin isolation level serializable; ${take(57, `bulk ${at}`)};
      savepoint undone; ${take(57, `undone ${at}`)}; rollback to undone; set constraints all immediate`)
  await Promise.all(apps.map((app) => app.query('commit')))
  expect(await regions.us.sql(`select from meridian.claim where index_name = 'one_slug' and tenant = 57`)).toHaveLength(
    4,
  )
  const scratch = 'select from meridian.pending_claim union all select from meridian.commit_turn'
  expect(await regions.eu.sql(scratch)).toEqual([])
})

it('refuses a SERIALIZABLE transaction that claims values before and after RESET ALL', async () => {
  const app = await (await startProxy('eu')).connect('shop/57')
  for (const sql of ['begin isolation level serializable', take(57, 'before'), 'reset all']) await app.query(sql)
  await expect(app.query(take(57, 'after'))).rejects.toMatchObject({
    code: '0A000',
    detail: 'Reason: claims-after-reset.',
  })
  await app.query('rollback')
})

it('lets the agent claim and free the values that one request to the home cannot carry', async () => {
  const eu = await (await startProxy('eu')).connect('shop/57')
  await eu.query(bulk(2_100))
  await claimed([1, 2, ...Array(2_104).fill(57)])
  await eu.query(`delete from events where tenant = 57 and slug like 'bulk%'`)
  await claimed([1, 2, 57])
})

it('holds transactions while the home moves, and claims at a former home that still lists the global rows', async () => {
  const { us, eu, until } = regions
  await using faulty = new AsyncDisposableStack()
  const faults = interceptQueries(faulty)
  const app = await connect('shop/1')
  const moveHome = (to: string) =>
    until('the move', () => regions.command(`home move shop --to ${to} --force`), MOVE_ABORTED)
  const begin = async (): Promise<string> => {
    await app.query('begin; update accounts set balance = balance + 1 where tenant = 1')
    return (await us.sql('select xmax::text from accounts where tenant = 1'))[0].xmax
  }
  const rolledBack = (xid: string) =>
    until('the refusal', async () => (await us.sql(`select where pg_xact_status($1) = 'aborted'`, [xid])).length > 0)

  let first: Promise<unknown> | undefined
  const whileFrozen = async () => {
    faults.failing = /delete from meridian.shard/
    const xid = await begin()
    first = app.query(take(1, 'frozen')).then(() => app.query('commit'))
    await rolledBack(xid)
  }
  faults.held = { query: /set state = 'frozen'/, earlier: [], action: whileFrozen }
  await moveHome('eu')
  expect(await first).toMatchObject({ command: 'COMMIT' })

  const closed = `select from meridian.shard where start_key = '' and state = 'closed'`
  await until('the shard is closed', async () => (await us.sql(closed)).length > 0)
  await app.query(take(1, 'closed'))
  expect(await eu.sql(`select from meridian.claim where index_name = 'one_slug' and tenant = 1`)).toHaveLength(3)
  const xid = await begin()
  const second = app.query('insert into people values (3)').then(() => app.query('commit'))
  await Promise.race([second, rolledBack(xid)])
  faults.failing = undefined
  expect(await second).toMatchObject({ command: 'COMMIT' })
  expect(await one(app, 'select balance from accounts where tenant = 1')).toBe(2)

  // The home returns between a claim and its commit.
  await regions.settled()
  await begin()
  await app.query(take(1, 'returned'))
  await moveHome('us')
  expect(await app.query('commit')).toMatchObject({ command: 'COMMIT' })
  await claimed([1, 1, 1, 1, 2, 57])
  await app.query(`delete from events where tenant = 1 and slug <> 'other'`)
  await claimed([1, 2, 57])
  await regions.settled()
})

it('refuses the value of a tenant whose rows may not be in this region', async () => {
  await regions.until('the restriction', () => regions.command('tenant restrict shop/57 --to eu --force'), MOVE_ABORTED)
  const isGone = async () => (await regions.us.sql('select from events where tenant = 57')).length === 0
  await regions.until('the copy is deleted', isGone)
  await expect((await connect()).query(take(1, 'summit'))).rejects.toMatchObject(DUPLICATE)
})

it('names the claimed indexes whose hashes leave the regions of a rule, and not the exempt one', async () => {
  expect(await knownReport(regions, 'shop', [0, 6])).toMatch(
    /: unique indexes whose claims .*\n +one_slug, visits_pkey\n/,
  )
})

it('claims for a direct writer away from the home, and releases after a cascade', async () => {
  await regions.eu.sql(`insert into events (tenant, slug, host) values (57, 'direct', 2)`)
  await claimed([1, 2, 57, 57])
  await regions.us.sql('delete from people where id = 2')
  await claimed([1, 2, 57])
})

async function migrate(sql: string, flags = AMPLE_PAUSE): Promise<string> {
  await using folder = await tempDir('meridian-claims-')
  const file = join(folder.path, 'migration.sql')
  await writeFile(file, sql)
  await regions.settled(0)
  const psql = `${join(servers[0].programs.bin, 'psql')} -Xq -v ON_ERROR_STOP=1 -f ${file}`
  const databases = urls.map((url) => `--database ${url}`).join(' ')
  return await regions.command(`schema run shop ${flags} ${databases} -- ${psql}`)
}

it('while a tenant is restricted, a migration makes a table global only if a person names it', async () => {
  const create = 'create table versions (id int primary key, item_type text, item_id bigint)'
  await expect(migrate(create)).rejects.toThrow('meridian residency allow shop versions')
  expect(await regions.us.sql(`select from pg_tables where (schemaname, tablename) = ('public', 'versions')`)).toEqual(
    [],
  )
  await migrate(create, `${AMPLE_PAUSE} --global versions`)
  expect(await regions.command('residency allow shop')).toMatch(/^allowed on .*any table, in shop\n +versions$/m)
})

it(
  'replays a commit that meets the pause of a migration at the home, so that the pause need not cancel it',
  withNewValues(async (app) => {
    const { us, eu } = regions
    // This lock delays the freeze in `eu`, so the transaction cannot run out of its grace period.
    await using stopped = new AsyncDisposableStack()
    const holder = await eu.database.connect('postgres')
    stopped.defer(() => holder.end())
    await app.query('begin')
    await app.query(take(57, 'new in a pause'))
    await holder.query(`set application_name = 'meridian check'; begin; lock meridian.shard in share mode`)
    const migrated = migrate('alter table events add note text')
    const frozen = `select from meridian.shard where start_key = '' and state <> 'open'`
    await regions.until('the home is paused', async () => (await us.sql(frozen)).length > 0)
    const committed = failure(app, 'commit')
    const gaveWay = `select from meridian.mixed_request where refusal ->> 'message' ~ 'is moving' and at_ms > $1`
    const [{ since }] = await us.sql('select until_ms - 61000 as since from meridian.migration')
    await regions.until('the commit gives way', async () => (await eu.sql(gaveWay, [since])).length > 0)
    await holder.query('rollback')
    await migrated
    expect(await committed).toBe('none')
    await claimed([1, 2, 57, 57])
  }),
)

it('rolls back a reader whose lock keeps a migration waiting while writes are paused', async () => {
  const reader = await connect()
  await reader.query('begin')
  await reader.query('select from events where tenant = 1')
  expect(await migrate('alter table events add remark text')).toContain('Writes were paused 1 time')
  expect(await failure(reader, 'select from events where tenant = 1')).toMatch(/^40001 /)
  await reader.end()
})

it('follows a migration that drops an index, and fills a new one', async () => {
  await migrate(`begin; alter table events drop constraint one_slug, add code text constraint one_code unique;
     update events set code = slug; commit`)
  await claimed([])
  await claimed([1, 2, 57], 'one_code')
  expect(servers.flatMap((server) => server.logs().match(/copies are in doubt, because (?!%).*/g) ?? [])).toEqual([])
})

it('explains a connection that a migration loses at its start', async () => {
  await using stopped = new AsyncDisposableStack()
  const holder = await regions.us.database.connect('postgres')
  stopped.defer(() => holder.end())
  const cut = `select pg_terminate_backend(pid) from pg_stat_activity
    where application_name = 'meridian schema run' and datname = current_database()`
  interceptQueries(stopped).held = { query: /reset lock_timeout$/, earlier: [], action: () => holder.query(cut) }
  await expect(migrate('select')).rejects.toThrow(/UNAVAILABLE: PostgreSQL: /)
})

it('rebuilds the claims that a takeover of the home has lost, and lists only the rows', async () => {
  const { us, eu } = regions
  await regions.settled(0)
  await regions.fenceOpen(us, 3)
  regions.cutStreams('us', true)
  await us.sql(`insert into events (tenant, code) values (3, 'lost')`)
  await eu.sql(`insert into events (tenant, code) values (57, 'kept')`)
  regions.cutOff('us', true)
  await regions.failOver('us')
  await claimed([1, 2, 57, 57], 'one_code', [eu])
  regions.cutOff('us', false)
  const lost = JSON.stringify(await regions.lost())
  expect(lost).toContain('events')
  expect(lost).not.toContain('index_name')
})
