import { join } from 'node:path'
import { MeridianClient } from '@meridian/client'
import { tempDir } from '@meridian/testkit'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { repeatErasures } from '../../../packages/cli/src/commands/tenant/repeat-erasures.ts'
import { verify } from '../../../packages/postgres/src/index.ts'
import { entriesWith } from '../../../packages/postgres/src/tenant-data/quarantine.ts'
import { countDirectoryRows } from '../../../packages/postgres/src/tenant-data/tenant-rows.ts'
import { SCHEMA, startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import { knownReport, restrictTenants } from '../../support/restricted-tenants.ts'
import { run } from '../../support/run-command.ts'

// `us` is the home. Tenant 60 is restricted to it, and tenant 61 to `eu`. Each test continues from the one before.

const servers = sharedServers(2)
const stack = new AsyncDisposableStack()
const MORE = `
  create table orgs (id bigint primary key, slug text unique, loud text generated always as (upper(slug)) stored);
  create table teams (tenant bigint not null references orgs, id int primary key, name text unique);
  create table seats (team int references teams, person bigint references people, primary key (team, person));
  create table events (tenant bigint not null references orgs, id int primary key, team int references teams);
  create table domains (host text primary key, event int references events, hits int);
  create table links (id int primary key, event int references events, team int references teams);
  create table stars (id int primary key, event int references events on delete cascade, org bigint references orgs,
    target_type text, target_id int);
  create table carts (id int primary key, tenant bigint);
  alter table carts replica identity full;
  create table items (id int primary key, cart int references carts);
  create table coupons (id int primary key, cart int references carts deferrable initially deferred)`
const DIRECTORY = [
  { name: 'orgs', column: 'id' },
  'teams',
  { name: 'seats', via: 'team' },
  { name: 'domains', via: 'event' },
  { name: 'links', via: ['event', 'team'] },
]
const rowsOfTenant = (id: number): string => `
  insert into orgs values (${id}, 'org ${id}'); insert into teams values (${id}, ${id}1, 'a ${id}'), (${id}, ${id}2, 'b ${id}');
  insert into seats values (${id}1, 1); insert into events values (${id}, ${id}1, ${id}1); insert into domains values ('${id}.example', ${id}1);`
let regions, inUs, inEu, folder

const tenant = (line: string, exits = [0], sites = regions.sites) =>
  regions.command(`tenant ${line} ${sites.map(({ database }) => `--database ${database.url()}`).join(' ')}`, exits)
const directoryIn = async ({ sql }): Promise<string[]> => {
  const all = ['orgs', 'teams', 'seats', 'domains'].map((table) => `select t::text from ${table} t`).join(' union all ')
  return (await sql(`${all} order by 1`)).map(({ t }) => t)
}
const verified = async () => {
  const databases = await Promise.all(regions.sites.map(async ({ name, database }) => [name, await database.connect()]))
  const { orphans, unchecked, comparisons } = await verify(new Map(databases), { lagMsMax: 100_000 })
  await Promise.all(databases.map(([, db]) => db.end()))
  const different = comparisons.flatMap((each) => each.different)
  return [...orphans.map(({ table, key }) => `${table} ${key}`), ...unchecked, ...different]
}

beforeAll(async () => {
  const started = await startReading(stack, servers, {
    database: 'directory',
    schema: `${SCHEMA}; ${MORE}`,
    tables: ['accounts', 'members', 'events', 'carts', ...['items', 'coupons'].map((name) => ({ name, via: 'cart' }))],
    global: ['people', 'stars'],
    directory: DIRECTORY,
  })
  regions = started.regions
  inUs = started.connect
  inEu = (await started.startProxy('eu')).connect
  folder = stack.use(await tempDir('directory-')).path
  await regions.us.sql([59, 60, 61].map(rowsOfTenant).join(''))
}, 400_000)
afterAll(() => stack.disposeAsync())

it('names the directory tables and their columns, before and after a restriction', async () => {
  const directory = {
    regions: ['us'],
    tables: [
      { table: 'domains', columns: ['host', 'event', 'hits'] },
      { table: 'links', columns: ['id', 'event', 'team'] },
      { table: 'orgs', columns: ['id', 'slug', 'loud'] },
      { table: 'seats', columns: ['team', 'person'] },
      { table: 'teams', columns: ['tenant', 'id', 'name'] },
    ],
  }
  const forecast = JSON.parse(await regions.command('tenant restrict shop/61 --to eu --dry-run --json', [0, 6]))
  expect([forecast.directory, forecast.globalReferences]).toEqual([directory, null])
  const lines = directory.tables.map(({ table, columns }) => `  ${table}: ${columns.join(', ')}`)
  expect(forecast.warnings.join('\n')).toContain(['so these columns will stay in us:', ...lines].join('\n'))
  await restrictTenants(regions, { us: 60, eu: 61 })

  expect(JSON.parse(await knownReport(regions, '--restricted --json', [0]))).toMatchObject({
    metExceptDirectory: 2,
    ranges: [{ directory: { ...directory, regions: ['eu'] } }, { state: 'met', directory }],
  })
  const text = await knownReport(regions, '--restricted', [0])
  expect(text).toMatch(/directory: seats of shop is also in eu, us, with the columns team, person/)
  expect(text).toMatch(/: global tables without a foreign key .*\n .*\bpeople\b/)
  expect(text).toMatch(/a row without a tenant is global, in shop\n +carts, coupons, items$/m)
  expect(text).toMatch(/2 ranges with a rule: 2 met except for directory tables, 0 violated/)
  expect(text).not.toMatch(/\bmet\b(?! except)/)
  expect(text).toMatch(/^Stored in regions that a rule forbids:\nallowed on .*any table, in shop\n +stars\n/)

  await regions.command('residency allow shop stars --withdraw')
  const unconfirmed = await knownReport(regions, '--restricted', [6])
  expect(unconfirmed).toContain('meridian residency allow shop stars\n')
  expect(unconfirmed).toContain('0 met, 2 unconfirmed')
  for (const line of ['tenant restrict shop/62 --to us --force', 'residency set shop/63 --regions us,eu'])
    expect((await run(regions.serverOf('us'), line)).stderr).toMatch(
      /RESIDENCY_VIOLATION.*nobody has allowed, such as stars/s,
    )
  await regions.command('residency allow shop stars')
  expect(await verified()).toEqual([])
})

it("lets a global row refer to a restricted tenant's row, from any region", async () => {
  const [us, eu] = [await inUs(), await inEu()]
  await us.query(`insert into domains values ('from us', 611)`)
  await eu.query(`insert into domains values ('from eu', 611)`)
  await eu.query(`insert into domains values ('to us', 601)`)
  await us.query(`update domains set event = 611 where host = 'to us'`)
  // PostgreSQL checks an unchanged key again if the transaction has written the row before.
  await us.query('begin')
  for (const hits of [1, 2]) await us.query(`update domains set hits = $1 where host = 'from us'`, [hits])
  await us.query('commit')
  for (const client of [us, eu])
    await expect(client.query(`insert into domains values ('nowhere', 7)`)).rejects.toMatchObject({ code: '23503' })
  expect(await regions.us.sql('select count(*), max(hits) from domains where event = 611')).toEqual([
    { count: '4', max: 2 },
  ])
  await expect(eu.query('delete from events where tenant = 61')).rejects.toMatchObject({ code: '23503' })

  const direct = await regions.us.database.session()
  await expect(direct.query(`insert into domains values ('direct', 611)`)).rejects.toMatchObject({ code: '0A000' })

  await eu.query('insert into events values (61, 612)')
  await us.query('insert into stars values (1, 612)')
  await eu.query('delete from events where tenant = 61 and id = 612')
  expect(await regions.us.sql('table stars')).toEqual([])
  expect(await verified()).toEqual([])
  await us.query(`delete from domains where host !~ 'example'`)
})

it('does not call the parent of a child missing if only another region has it', async () => {
  const [us, direct] = [await inUs(), await regions.us.database.session()]
  // An item without a cart is a global row, which other direct sessions may not write.
  await direct.query(`set application_name = 'meridian test'`)
  await regions.eu.sql('insert into carts values (61, 61)')
  await direct.query('insert into carts values (60, 60); insert into items values (1, 60), (2, null)')
  await direct.query('insert into coupons values (1, 60)')
  for (const client of [us, direct]) {
    for (const [table, id] of [
      ['items', 1],
      ['items', 2],
      ['coupons', 1],
    ]) {
      const pointTo = (cart: number) => client.query(`update ${table} set cart = ${cart} where id = ${id}`)
      await expect(pointTo(61)).rejects.toMatchObject({ code: '0A000', detail: 'Reason: tenant-change.' })
      await expect(pointTo(7)).rejects.toMatchObject({ code: '23503' })
    }
  }
  await expect(direct.query('insert into items values (3, 61)')).rejects.toThrow('NOT_LEADER')
  await us.query('insert into items values (3, 61)')
  expect(await regions.eu.sql('select tenant::int from items where id = 3')).toEqual([{ tenant: 61 }])

  // A child may still come before its parent, without a search.
  const searches = () => regions.us.sql(`select pg_sequence_last_value('meridian.check_tickets')`)
  const before = await searches()
  await direct.query(
    `set local meridian.key = '60'; insert into coupons values (2, 62); insert into carts values (62, 60)`,
  )
  expect(await searches()).toEqual(before)
  await regions.us.sql('delete from coupons; delete from items; delete from carts')
  await regions.eu.sql('delete from items where tenant = 61; delete from carts where tenant = 61')
})

it.each(['read committed', 'repeatable read'])(
  'makes a delete wait for a reference that is on its way back from the home: %s',
  async (isolation) => {
    const [writer, deleter] = [await inEu(), await regions.eu.database.session()]
    await regions.eu.sql('insert into events values (61, 613) on conflict do nothing')
    await writer.query('begin')
    await writer.query(`insert into domains values ('raced', 613)`)
    const deleted = deleter.query(`begin isolation level ${isolation}; delete from events where id = 613; commit`).then(
      () => 'deleted',
      ({ code }) => code,
    )
    const waiting = `select from pg_locks where not granted and locktype = 'transactionid'`
    await regions.until('the delete waits', async () => (await regions.eu.sql(waiting)).length > 0)
    await writer.query('commit')
    expect(['23503', '40001']).toContain(await deleted)
    await deleter.end()
    await regions.until(
      'no reference is due',
      async () => (await regions.eu.sql('table meridian.due_reference')).length === 0,
    )
    await writer.query(`delete from domains where host = 'raced'`)
    await regions.eu.sql('delete from events where id = 613')
  },
)

it("lets the script of a lost transaction write a referenced table, although other tenants' rows are absent", async () => {
  const replay = (operation: string, sql: string) =>
    regions.eu.sql(`select meridian.replay('events', '${operation}', '{61}'); ${sql}`)
  await replay('update', 'update events set team = 611 where id = 611')
  await expect(replay('delete', 'delete from events where id = 611')).rejects.toThrow('domains_event_fkey')
})

it('verify finds a global row whose parent no owner has', async () => {
  await regions.eu.sql('insert into events values (61, 614)')
  await (await inEu()).query(`insert into domains values ('lost', 614)`)
  await regions.eu.sql('begin; set local session_replication_role = replica; delete from events where id = 614; commit')
  expect(await verified()).toEqual(['domains (host, event)=(lost, 614)'])
  await regions.us.sql(`delete from domains where host = 'lost'`)
})

it('does not give a row the tenant of its second parent where the first is absent', async () => {
  const eu = await inEu()
  await eu.query('insert into links values (1, 611, 601), (2, null, 601)')
  const db = await regions.us.database.connect()
  expect((await countDirectoryRows(db, '60')).get('links')).toBe(1)
  await db.end()
  await eu.query('delete from links')
})

it('finds lost directory rows that have only their key, or whose table is a tenant table now', async () => {
  const db = await regions.eu.database.connect()
  for (const [table, change, tenant] of [
    ['teams', { operation: 'delete', key: { id: '5' } }, null],
    ['events', { operation: 'insert', new: { tenant: '61', id: '5' } }, '61'],
  ] as const) {
    const document = JSON.stringify({ changes: [{ ...change, schema: 'public', table, tenant: '0' }] })
    await db.query(`insert into meridian.lost values ('1.1', default, 1, 2, '7', 0, $1, '')`, [document])
    expect([await entriesWith(db, tenant), await entriesWith(db, '60')]).toMatchObject([{ length: 1 }, []])
    await db.query('delete from meridian.lost')
  }
  await db.end()
})

it.each([60, 61])('exports and restores the directory rows of tenant %d', async (id) => {
  const owner = id === 60 ? regions.us : regions.eu
  const [good, original] = [join(folder, String(id)), await directoryIn(regions.us)]
  expect(await tenant(`export shop/${id} ${good} --yes`)).toContain('Exported 6 rows')
  await regions.us
    .sql(`update teams set name = 'x' where id = ${id}1; update teams set name = 'a ${id}' where id = ${id}2;
    update teams set name = 'b ${id}' where id = ${id}1; delete from seats where team = ${id}1; delete from domains where event = ${id}1;
    insert into teams values (${id}, ${id}3, 'later'); insert into seats values (${id}3, 2)`)
  const app = await (id === 60 ? inUs() : inEu())
  for (const { sql } of regions.sites)
    await regions.until(
      'the new team has arrived',
      async () => (await sql(`select from teams where id = ${id}3`)).length > 0,
    )
  await owner.sql(`insert into events values (${id}, ${id}5, ${id}3)`)
  await app.query(`delete from events where tenant = ${id} and id = ${id}1`)
  await app.query(`insert into domains values ('later', ${id}5)`)
  const restore = `restore shop/${id} ${good} --yes`

  // A row of the other region's tenant refers to a team that the restore would delete.
  const [other, otherId] = id === 60 ? [regions.eu, 61] : [regions.us, 60]
  await other.sql(`insert into events values (${otherId}, 1, ${id}3)`)
  const changed = await directoryIn(regions.us)
  await expect(tenant(restore)).rejects.toThrow('events_team_fkey')
  await other.sql('delete from events where id = 1')
  if (id === 61) await expect(tenant(restore, [0], [owner])).rejects.toThrow('takes writes of the directory tables')
  expect([await directoryIn(regions.us), await directoryIn(regions.eu)]).toEqual([changed, changed])

  expect(await tenant(restore)).toMatch(/teams: 3 -> 2 rows.*Restored/s)
  expect([await directoryIn(regions.us), await directoryIn(owner)]).toEqual([original, original])
  expect(await owner.sql(`select id from events where tenant = ${id}`)).toEqual([{ id: id * 10 + 1 }])
  expect(await verified()).toEqual([])
})

it('finishes a restore that was interrupted between its two commits', async () => {
  await regions.eu.sql('begin; set local session_replication_role = replica; delete from events where id = 611; commit')
  expect(await tenant(`restore shop/61 ${folder}/61 --yes`)).toContain('1 row inserted, 0 updated, 0 deleted')
})

it('leaves a directory table as it is if the export is older than that kind', async () => {
  const declare = (sql: string) => Promise.all(regions.sites.map((site) => site.sql(sql)))
  await declare(`create temp table seats_kind as select * from meridian.directory_table where relation = 'seats'::regclass;
    delete from meridian.directory_table where relation = 'seats'::regclass`)
  await tenant(`export shop/61 ${folder}/old --yes`)
  await declare('insert into meridian.directory_table table seats_kind')
  await regions.us.sql('insert into seats values (612, 2)')
  const before = await directoryIn(regions.us)
  expect(await tenant(`restore shop/61 ${folder}/old --yes`)).toContain('seats: left as it is')
  expect(await directoryIn(regions.us)).toEqual(before)
})

it('erases the directory rows everywhere, and again after a restore of the databases', async () => {
  const { us, eu } = regions
  const others = (await directoryIn(us)).filter((row) => !row.includes('61'))
  await us.sql('insert into stars values (2, null, 61)')
  expect(await tenant(`export shop/61 ${join(folder, 'starred')} --yes`)).toMatch(/Not exported: 1 global row of stars/)
  expect(await tenant('erase shop/61 --yes', [6])).toMatch(/1 global row of stars.*is NOT erased/s)
  await us.sql('delete from stars')
  await expect(tenant('erase shop/61 --yes', [0], [eu])).rejects.toThrow('Nothing was changed')
  const lost = (id: string) => ({ operation: 'insert', schema: 'public', table: 'orgs', tenant: '0', new: { id } })
  await eu.sql(`insert into meridian.lost values ('1.1', default, 1, 2, '7', 0, $1, '')`, [
    JSON.stringify({ changes: [lost('61'), lost('62')] }),
  ])

  const report = await tenant('erase shop/61 --yes')
  expect(report).toMatch(/2 rows of the directory table teams.*global tables: people, stars\n.*Erased shop\/61/s)
  expect([await directoryIn(us), await directoryIn(eu)]).toEqual([others, others])
  expect(await eu.sql(`select document::json -> 'changes' as changes from meridian.lost`)).toEqual([
    { changes: [lost('62')] },
  ])
  expect(await verified()).toEqual([])

  // The databases are now as a backup from before the erasure has them. Only `eu` can tell whose domain this is.
  await (await inEu()).query(`insert into orgs values (61, 'back')`)
  await eu.sql('insert into events values (61, 611)')
  await (await inEu()).query(`insert into domains values ('back', 611)`)
  // The backup of `eu` is older: in it, tenant 61 still has a team whose id has since passed to tenant 59.
  await eu.sql(
    'begin; set local session_replication_role = replica; update teams set tenant = 61 where id = 592; commit',
  )
  for (const { sql } of regions.sites) await sql('delete from meridian.erased_tenant')
  const client = stack.use(
    new MeridianClient({ servers: [regions.serverOf('us')], region: 'us', bus: regions.bus, name: 'test' }),
  )
  const databases = await Promise.all(regions.sites.map(({ database }) => database.connect()))
  expect(await repeatErasures(client, 'shop', databases, {})).toMatchObject([{ tenant: '61' }])
  expect([await directoryIn(us), await directoryIn(eu)]).toEqual([
    others,
    others.filter((row) => !row.includes(',592,')),
  ])
})
