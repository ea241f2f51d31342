import { copyFile, rename, rm, symlink } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { CLAIMS_ON, findPostgres, install, tablesFile, withDatabase } from '@meridian/postgres'
import { startPostgres } from '@meridian/postgres/testing'
import { tempDir } from '@meridian/testkit'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { serverFolder } from '../../../packages/postgres/src/db/local/data-folder.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { backUp, runBeside } from '../../support/postgres-backups.ts'
import { dumpedLines, restoreScripts, shell } from '../../support/postgres-dumps.ts'
import { proxyOf } from '../../support/postgres-reads.ts'
import { dropSlots, startPostgresRegions } from '../../support/postgres-regions.ts'

// PostgreSQL's own backups of two regions that use every feature which leaves something in a database. `eu` runs the oldest
// PostgreSQL, and is the home. `us` has the quarantine of a takeover, and tenant 57, which is restricted to
// it. Each test continues from the one before.

vi.setConfig({ testTimeout: 400_000 })
const SCHEMA = `create type mood as enum ('up', 'down');
  create table events (gone int, tenant bigint not null, id bigserial, slug text constraint slug unique, phone text constraint phone unique,
    mood mood, primary key (tenant, id), unique (id));
  alter table events drop gone, enable row level security; create policy everybody on events using (true);
  create unique index mood on events (mood, lower(slug)) where mood is not null;
  create table people (id bigint generated always as identity primary key, name text unique, favorite bigint references events (id));
  create table members (tenant bigint, person bigint references people on delete cascade, primary key (tenant, person));
  create table talks (id bigserial primary key, event bigint not null references events (id) on delete cascade);
  create table visits (tenant bigint, day int, primary key (tenant, day)) partition by range (day);
  create table all_visits partition of visits default;
  create table jobs (name text); create table countries (code text primary key); insert into countries values ('de');
  create materialized view slugs as select slug from events; create unique index on slugs (slug)`
const TABLES = tablesFile.parse({
  keyspace: 'shop',
  column: 'tenant',
  tables: ['events', 'members', 'visits', { name: 'talks', via: 'event' }],
  global: ['people'],
  local: ['jobs'],
  shared: ['countries'],
})
const EMPTY_SHOP = 'dropdb --if-exists --force shop; createdb --owner meridian shop'
const [latest, oldest] = [findPostgres()[0], findPostgres().at(-1)]
const stack = new AsyncDisposableStack()
let regions, us, eu, usServer, euServer, spare, connect, urls
let round = 0

beforeAll(async () => {
  // The server of `eu` runs its programs through a link, which the upgrade points to the latest ones.
  const { path } = stack.use(await tempDir('meridian-programs-'))
  await serverFolder(path)
  await symlink(oldest.bin, join(path, 'bin'))
  usServer = stack.use(await startPostgres())
  euServer = stack.use(await startPostgres({ programs: { ...oldest, bin: join(path, 'bin') } }))
  spare = stack.use(await startPostgres())
  const prepare = async (databases) => {
    for (const [at, database] of databases.entries()) {
      await withDatabase(database.address(), async (db) => {
        for (const table of ['events', 'people', 'talks'])
          await db.query(`alter sequence public.${table}_id_seq increment 16 restart ${at + 1}`)
        await install(db, TABLES, { keyType: 'bigint', claims: { ...CLAIMS_ON, exempt: ['phone'] } })
      })
      // A superuser adds the event triggers.
      await withDatabase(database.address('postgres'), (db) => install(db, TABLES, { keyType: 'bigint' }))
    }
  }
  const servers = [usServer, euServer]
  regions = stack.use(await startPostgresRegions({ servers, schema: SCHEMA, database: 'shop', prepare }))
  ;({ us, eu } = regions)
  urls = regions.sites.map(({ database }) => database.url())
  await regions.open()
  await regions.settled()
  const admins = regions.sites.map(({ database }) => `--admin ${database.url('postgres')}`).join(' ')
  await regions.command(`postgres roles ${urls.join(' ')} ${admins} --yes`)
  await regions.command(`postgres read-checks ${urls.join(' ')} --on`)
  await regions.until('the first write', () =>
    us.sql(`insert into events (tenant, slug, phone, mood) values (1, 'one', '1', 'up'), (9, 'erased', '9', null), (57, 'restricted', '57', 'up');
      insert into talks (event) select id from events; insert into visits values (1, 1), (57, 1); insert into jobs values ('job')`),
  )
  const databases = urls.map((url) => `--database ${url}`).join(' ')
  await regions.command(`tenant erase shop/9 --yes --reason test ${databases}`)
  await us.sql(
    `insert into people (name, favorite) select 'fan', id from events where tenant = 57; refresh materialized view slugs`,
  )
  await regions.until('eu has the rows', async () => (await eu.sql('table people')).length > 0)
  await regions.settled()

  regions.cutStreams('us', true)
  await us.sql(`insert into events (tenant, slug) values (1, 'lost')`)
  regions.cutOff('us', true)
  await regions.failOver('us')
  regions.cutOff('us', false)
  await regions.lost()
  await regions.settled()
  for (const line of ['region return us', 'range transfer shop/ --to eu']) {
    await regions.until(line, () => regions.command(line), MOVE_ABORTED)
    await regions.settled()
  }
  await regions.until('the restriction', () => regions.command('tenant restrict shop/57 --to us --force'), MOVE_ABORTED)
  await regions.until(
    'eu lacks the tenant',
    async () => (await eu.sql('select from events where tenant = 57')).length === 0,
  )
  ;({ connect } = await proxyOf(stack, regions, 'us', 'shop'))
  await expectAllFeatures()
}, 600_000)
afterAll(() => stack.disposeAsync())

/** Uses each feature once, and checks that what the databases had before is still there. */
async function expectAllFeatures(): Promise<void> {
  const name = `round ${++round}`
  await Promise.all([regions.fenceOpen(us, 57), regions.fenceOpen(eu, 1)])
  await regions.until('both regions have complete copies and claims', async () => {
    const copy = await us.sql(`select where meridian.watch_copy(false, 0) ->> 'state' = 'complete'`)
    const claims = await regions.command(`postgres claims ${urls.join(' ')}`)
    return copy.length === 1 && claims.match(/(mood|slug) is claimed|phone is exempt/g)?.length === 6
  })
  // This transaction writes a tenant, a child, a global row and a claim, away from the home.
  await regions.until('a mixed transaction commits', async () => {
    const app = await connect('shop/57')
    await using _ = { [Symbol.asyncDispose]: () => app.end() }
    await app.query('begin')
    const event = `insert into events (tenant, slug, phone) values (57, $1, $1) returning id`
    const [{ id }] = (await app.query(event, [name])).rows
    expect((await app.query('insert into talks (event) values ($1) returning tenant', [id])).rows).toEqual([
      { tenant: '57' },
    ])
    await app.query('insert into people (name) values ($1)', [name])
    return await app.query('commit')
  })
  for (const slug of ['restricted', name]) {
    const duplicate = eu.sql('insert into events (tenant, slug) values (1, $1)', [slug])
    await expect(duplicate).rejects.toMatchObject({ code: '23505', constraint: 'slug' })
  }
  await eu.sql('insert into members select 1, id from people where name = $1', [name])
  await regions.until('us follows', async () => (await us.sql('table members')).length === round)
  await eu.sql('refresh materialized view slugs')
  await regions.until(
    'us refreshes the view',
    async () => (await us.sql('select from slugs where slug = $1', [name])).length > 0,
  )
  await expect(eu.sql('insert into visits values (57, 2)')).rejects.toThrow('NOT_LEADER')
  expect(await eu.sql('select from events where tenant in (9, 57)')).toEqual([])
  expect(JSON.stringify(await regions.lost())).toContain("'lost'")
  for (const site of regions.sites) {
    const server = site === us ? usServer : euServer
    await expect(shell(server, `psql -c 'alter table events add extra int' shop`)).rejects.toThrow('in one region only')
    expect(await site.sql(`select from meridian.claim where index_name = 'phone'`)).toEqual([])
    expect(await site.sql('select tenant from meridian.erased_tenant')).toEqual([{ tenant: '9' }])
  }
  await shell(euServer, `psql -c 'alter role app connection limit ${100 + round}'`)
  const limit = `select from pg_roles where rolname = 'app' and rolconnlimit = ${100 + round}`
  await regions.until('the role follows', async () => (await us.sql(limit)).length > 0)
}

it('a dump restores in every usual way, with all definitions, privileges and rows', async () => {
  await shell(
    spare,
    `pg_dump --port ${usServer.port} --no-subscriptions -Fc -f shop.dump shop; pg_restore -f shop.sql shop.dump`,
  )
  const dumped = await dumpedLines(spare, 'cat shop.sql')
  for (const restore of [
    `${EMPTY_SHOP}; psql -Xq -v ON_ERROR_STOP=1 -f shop.sql shop`,
    `${EMPTY_SHOP}; pg_restore -d shop shop.dump`,
    `${EMPTY_SHOP}; pg_restore --single-transaction -d shop shop.dump`,
    `${EMPTY_SHOP}; pg_restore --jobs 4 -d shop shop.dump`,
    `${EMPTY_SHOP}; ${(await restoreScripts()).unchecked}`,
  ]) {
    await shell(spare, restore)
    expect(await dumpedLines(spare, 'pg_dump shop'), restore).toEqual(dumped)
  }
})

it('the manual restores the dump of a region whose global row refers to a tenant that it lacks', async () => {
  await shell(spare, `pg_dump --port ${euServer.port} --no-subscriptions -Fc -f shop.dump shop`)
  // On PostgreSQL 15 the agent's role is a superuser, and owns an event trigger.
  if (oldest.major === 15) await shell(spare, `psql -c 'alter role meridian superuser'`)
  await expect(shell(spare, `${EMPTY_SHOP}; pg_restore -d shop shop.dump`)).rejects.toThrow(
    /violates foreign key constraint "people_favorite_fkey".*errors ignored on restore: 1/s,
  )
  await shell(spare, `${EMPTY_SHOP}; ${(await restoreScripts()).unchecked}`)
  const rows = (source: string) => dumpedLines(spare, `${source} --data-only --schema public`)
  expect(await rows('pg_dump shop')).toEqual(await rows('pg_restore -f - shop.dump'))
  const key = `select convalidated from pg_constraint where conname = 'people_favorite_fkey'`
  expect(await shell(spare, `psql -XAtc "${key}" shop`)).toBe('t\n')
})

it('a region works after a restore of its dump', async () => {
  await us.stopAgent()
  await shell(usServer, 'pg_dump --no-subscriptions -Fc -f shop.dump shop')
  await regions.command(`postgres uninstall ${urls[0]} --force --yes`)
  await shell(usServer, `${EMPTY_SHOP}; pg_restore --jobs 2 -d shop shop.dump`)
  await regions.command(`postgres rejoin ${urls[0]} --accept-loss --yes`)
  await us.startAgent()
  await expectAllFeatures()
})

it('a region works after a restore of its base backup', async () => {
  await us.stopAgent()
  const restore = await backUp(usServer)
  await restore()
  await regions.command(`postgres rejoin ${urls[0]} --accept-loss --yes`)
  await us.startAgent()
  await expectAllFeatures()
})

it('the home works after pg_upgrade from the oldest PostgreSQL to the latest', async () => {
  await regions.command('region evacuate eu')
  await regions.settled(0)
  await eu.stopAgent()
  const isMissed = `select from meridian.mark where term = '' and wall_ms < meridian.now_ms() - 10000`
  await regions.until('us has missed it', async () => (await eu.sql(isMissed))[0])
  await dropSlots(eu, `starts_with(slot_name, 'meridian_')`)
  await euServer.stop()

  const { dataFolder, programs } = euServer
  const next = join(dirname(dataFolder), 'next')
  await rm(programs.bin)
  await symlink(latest.bin, programs.bin)
  const checksums = oldest.major < 18 && latest.major >= 18 ? ['--no-data-checksums'] : []
  await runBeside(
    euServer,
    'initdb',
    '-D',
    next,
    '-U',
    'postgres',
    '-A',
    'trust',
    '-E',
    'UTF8',
    '--locale=C',
    '-N',
    ...checksums,
  )
  await copyFile(join(dataFolder, 'postgresql.conf'), join(next, 'postgresql.conf'))
  await runBeside(euServer, 'pg_upgrade', '-N', '-b', oldest.bin, '-B', latest.bin, '-d', dataFolder, '-D', next)
  await copyFile(join(dataFolder, 'pg_hba.conf'), join(next, 'pg_hba.conf'))
  await rm(dataFolder, { recursive: true })
  await rename(next, dataFolder)
  await euServer.start()
  expect(await shell(euServer, `psql -XAtc 'show server_version'`)).toMatch(new RegExp(`^${latest.major}\\b`))

  const copies = eu.count('copy-rows')
  await eu.startAgent()
  await regions.until('eu copies again', () => eu.count('copy-rows') > copies)
  await regions.until('eu is back', () => regions.command('region return eu'), MOVE_ABORTED)
  await expectAllFeatures()
})
