import { cp, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { MeridianClient } from '@meridian/client'
import { TenantDataServiceDefinition } from '@meridian/protocol'
import { tempDir } from '@meridian/testkit'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { repeatErasures } from '../../../packages/cli/src/commands/tenant/repeat-erasures.ts'
import { knownReport, restrictTenants } from '../../support/restricted-tenants.ts'
import { SCHEMA, startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

// `us` owns all tenants, and `eu` is its standby. Each test continues from the one before.

const servers = sharedServers(2)
const stack = new AsyncDisposableStack()
const TABLES = ['accounts', 'members', 'teams', 'players', 'events', 'addresses', 'handles']
const MORE = `
  create table teams (tenant bigint not null, id bigint generated always as identity primary key, name text, captain bigint,
    loud text generated always as (upper(name)) stored, unique (tenant, name), constraint of_team unique (tenant, id));
  create table players (tenant bigint not null, id bigint primary key, team bigint not null references teams);
  alter table teams add foreign key (captain) references players, replica identity using index of_team, enable row level security;
  create policy everybody on teams using (true);
  alter table players replica identity full;
  create table events (tenant bigint not null, day int, body text) partition by range (day);
  create table early partition of events for values from (0) to (10);
  create table late partition of events default;
  alter table events replica identity full; alter table early replica identity full; alter table late replica identity full;
  create table addresses (id int primary key, tenant bigint, team bigint references teams, player bigint references players);
  create table favourites (id int primary key, team bigint references teams on delete cascade);
  create table handles (tenant bigint not null, id bigserial primary key, n bigserial, name text, ratio float8, span int4range,
    constraint by_name unique (n, name), constraint by_span exclude using gist (span with &&));
  create unique index by_ratio on handles (n, abs(ratio)) nulls not distinct where name <> 'free';
  alter table addresses replica identity full; alter table handles replica identity full;
  create materialized view names as select name from teams`
let regions, connect, folder, good, original

const tenant = (line: string, exits = [0], sites = regions.sites) =>
  regions.command(`tenant ${line} ${sites.map(({ database }) => `--database ${database.url()}`).join(' ')}`, exits)
const rowsOf = (id: number, site = regions.us) =>
  site.sql(
    `${TABLES.map((table) => `select t::text from ${table} t where tenant = ${id}`).join(' union all ')} order by 1`,
  )
const waitingPid = (condition: string) =>
  regions.until('a session waits', async () => {
    const sql = `select pid from pg_locks join pg_stat_activity using (pid) where not granted and ${condition}`
    return (await regions.us.sql(sql))[0]?.pid
  })

beforeAll(async () => {
  ;({ regions, connect } = await startReading(stack, servers, {
    database: 'data',
    schema: `${SCHEMA}; ${MORE}`,
    tables: TABLES,
    global: ['people', 'favourites'],
  }))
  folder = stack.use(await tempDir('tenant-data-')).path
  good = join(folder, 'good')
  await regions.us.sql(`insert into teams (tenant, name) values (57, 'secret a'), (57, 'secret b'), (1, 'other');
    insert into players select tenant, id, id from teams; update teams set captain = id;
    insert into events values (57, 1, 'secret'), (57, 1, 'secret'), (57, 20, E'a,"b"\\n\\\\.\\né'), (57, 20, ''), (57, null, null)`)
  original = await rowsOf(57)
  expect(await tenant(`export shop/057 ${good}`)).toContain('Exported 11 rows of shop/57')
}, 400_000)
afterAll(() => stack.disposeAsync())

it('refuses a damaged or foreign export, and changes nothing without a confirmation', async () => {
  await regions.us.sql('update accounts set balance = 0 where tenant = 57')
  const before = await rowsOf(57)
  const bad = join(folder, 'bad')
  const edit = (from: string, to: string) => async (file: string) =>
    writeFile(file, (await readFile(file, 'utf8')).replace(from, to))
  for (const [file, damage] of [
    ['1-accounts.csv', edit('1000', '9000')],
    ['1-accounts.csv', rm],
    ['manifest.json', edit('"rows": 1', '"rows": 0')],
    ['manifest.json', rm],
  ]) {
    await cp(good, bad, { recursive: true })
    await damage(join(bad, file))
    await expect(tenant(`restore shop/57 ${bad} --yes`)).rejects.toThrow('damaged or incomplete')
  }
  await expect(tenant(`restore shop/1 ${good} --yes`)).rejects.toThrow('is an export of shop/57')
  await expect(tenant(`export shop/57 ${good}`)).rejects.toThrow('not empty')
  await expect(tenant('erase shop/0 --yes')).rejects.toThrow('global rows')
  for (const line of [`restore shop/57 ${good}`, 'erase shop/57']) {
    await expect(tenant(line)).rejects.toThrow('confirm with --yes')
    expect(await tenant(`${line} --dry-run`)).toMatch(/events: 5 -> 5 rows|us-pg: 11 rows/)
  }
  expect(await rowsOf(57)).toEqual(before)
})

it('restores the rows at the owner and its standby, and saves those that it replaces', async () => {
  await regions.us
    .sql(`update teams set name = 'x' where name = 'secret a'; update teams set name = 'secret a' where name = 'secret b';
    update teams set name = 'secret b' where name = 'x'; delete from members where tenant = 57; insert into events values (57, 2, 'later')`)
  const [replaced, others] = [await rowsOf(57), await rowsOf(1)]
  await tenant(`restore shop/57 ${good} --yes --save-to ${folder}/saved`)
  expect([await rowsOf(57), await rowsOf(1)]).toEqual([original, others])
  expect(await regions.differences()).toEqual([])
  await tenant(`restore shop/57 ${folder}/saved --yes`)
  expect(await rowsOf(57)).toEqual(replaced)
})

it('lets no writer of the tenant pass a restore, and leaves the old rows if it is killed', async () => {
  const [blocker, direct, proxied] = [
    await regions.us.database.session(),
    await regions.us.database.session(),
    await connect(),
  ]
  const before = await rowsOf(57)
  // The restore stops at its last table.
  await blocker.query('begin; select from teams where tenant = 57 for update')
  const atRow = `application_name = 'meridian tenant' and locktype = 'transactionid'`
  const killed = tenant(`restore shop/57 ${good} --yes`).catch(String)
  await regions.us.sql('select pg_terminate_backend($1, 60000)', [await waitingPid(atRow)])
  expect(await killed).toContain('No row was changed')
  expect(await rowsOf(57)).toEqual(before)

  const restored = tenant(`restore shop/57 ${good} --yes`)
  await waitingPid(atRow)
  await expect(direct.query(`insert into events values (57, 3, 'passed')`)).rejects.toMatchObject({ code: '40001' })
  await expect(proxied.query(`insert into events values (57, 3, 'passed')`)).rejects.toMatchObject({ code: '40001' })
  await (await connect()).query(`insert into events values (1, 3, 'neighbour')`)
  const bulk = (await regions.us.database.session()).query(
    `insert into events select n, 4, 'bulk' from generate_series(20, 57) n`,
  )
  await waitingPid(`usename = 'app' and locktype = 'advisory'`)
  const update = direct.query('update accounts set balance = balance + 1 where tenant = 57').then(
    ({ rowCount }) => rowCount,
    ({ code }) => code,
  )
  await waitingPid(`usename = 'app' and locktype = 'transactionid'`)
  await blocker.query('commit')
  await Promise.all([restored, bulk])
  // The waiting UPDATE must not miss its row.
  expect([1, '40001']).toContain(await update)
})

it('refuses to leave a reference dangling', async () => {
  await regions.us.sql(
    `with team as (insert into teams (tenant, name) values (57, 'new') returning id) insert into players select 1, 999, id from team`,
  )
  await expect(tenant(`restore shop/57 ${good} --yes`)).rejects.toThrow('players_team_fkey')
  await regions.us.sql('delete from players where id = 999; delete from people where id = 2')
  await expect(tenant(`restore shop/57 ${good} --yes`)).rejects.toThrow('members_person_fkey')
  await regions.us.sql('insert into people values (2)')
})

it('erases the tenant everywhere, and says which database it could not check', async () => {
  const change = (id: string, body: string) => ({
    operation: 'insert',
    schema: 'public',
    table: 'events',
    tenant: id,
    new: { tenant: id, body },
  })
  for (const changes of [[change('57', 'secret')], [change('57', 'secret'), change('1', 'kept')]])
    await regions.eu.sql(`insert into meridian.lost values ('1.1', default, 1, 2, '7', 0, $1, 'secret')`, [
      JSON.stringify({ changes }),
    ])
  for (const { sql } of regions.sites) await sql('refresh materialized view names; analyze teams, events, names')
  const secrets = ({ sql }) =>
    sql(`select * from (select tablename || concat(most_common_vals, histogram_bounds) from pg_stats where schemaname = 'public'
      union all select name from names union all select l::text from meridian.lost l) texts (text) where text ~* 'secret'`)
  const others = await rowsOf(1)

  expect(await tenant('erase shop/57 --yes', [6], [regions.us])).toMatch(
    /us-pg is clean.*eu-pg is NOT finished.*NOT complete/s,
  )
  expect(await secrets(regions.eu)).not.toEqual([])
  const report = await tenant('erase shop/57 --yes --reason asked')
  expect(report).toMatch(/eu-pg is clean.*global tables: favourites, people.*local tables: jobs.*Erased shop\/57/s)
  for (const site of regions.sites)
    expect([await rowsOf(57, site), await secrets(site), await rowsOf(1, site)]).toEqual([[], [], others])
  expect(await regions.eu.sql('select statements from meridian.lost')).toEqual([
    { statements: expect.stringContaining('kept') },
  ])
  await regions.until('the audit log has both commands', async () =>
    /tenant-restore shop: tenant 57.*erased shop: tenant 57.*asked/s.test(
      await regions.command('audit log --key shop/57', [0, 6]),
    ),
  )
})

it('lets no erased tenant return', async () => {
  const client = stack.use(
    new MeridianClient({ servers: [regions.serverOf('us')], region: 'us', bus: regions.bus, name: 'test' }),
  )
  const databases = await Promise.all(regions.sites.map(({ database }) => database.connect()))
  const repeat = (options = {}) => repeatErasures(client, 'shop', databases, options)
  // A new tenant under the old id is left alone.
  await regions.us.sql(`insert into events values (57, 1, 'back')`)
  expect(await repeat()).toEqual([])

  // The databases are now as a backup from before the erasure has them.
  for (const { sql } of regions.sites) await sql('delete from meridian.erased_tenant')
  await expect(tenant(`restore shop/57 ${good} --yes`)).rejects.toThrow('was erased')
  expect(await repeat({ dryRun: true })).toMatchObject([{ tenant: '57' }])
  expect(await repeat()).toMatchObject([{ tenant: '57' }])
  expect(await rowsOf(57)).toEqual([])

  // Only one database knows of this erasure, as after the loss of the control plane.
  await tenant(`export shop/20 ${folder}/20`)
  await regions.eu.sql(`insert into meridian.erased_tenant values ('20', meridian.now_ms(), true)`)
  await expect(tenant(`restore shop/20 ${folder}/20 --yes`)).rejects.toThrow('was erased')
  expect(await repeat()).toEqual([{ tenant: '20', rows: 1 }])
  const { erasures } = await client.calls
    .of(TenantDataServiceDefinition, {})
    .listErasures({ keyspace: 'shop', pageToken: '' })
  expect(erasures).toMatchObject([{ tenant: '20' }, { tenant: '57' }])
  expect(await regions.differences()).toEqual([])
})

it('counts the global rows that refer to a tenant, before and after its restriction, and does not erase it', async () => {
  const { us, command } = regions
  await us.sql(`insert into teams (tenant, id) overriding system value values (61, 61); insert into players values (61, 61, 61);
    insert into addresses values (1, null, 61, 61), (2, null, null, 61), (3, 61, 61, null), (4, null, null, null);
    insert into favourites values (1, 61), (2, null)`)
  const tables = [
    { table: 'addresses', rows: 2 },
    { table: 'favourites', rows: 1 },
  ]
  const references = { tables, regions: ['us'], unknown: '' }
  const forecast = JSON.parse(await command('tenant restrict shop/61 --to eu --dry-run --json', [0, 6]))
  expect(forecast.globalReferences).toEqual(references)
  expect(forecast.warnings).toContainEqual(expect.stringMatching(/^2 global rows of addresses .* will stay in us/))
  await restrictTenants(regions, { us: 60, eu: 61 })

  const report = async () => JSON.parse(await command('residency report --restricted --json', [0, 6])).ranges
  expect(JSON.parse(await knownReport(regions, '--restricted --json', [6])).ranges).toMatchObject([
    { state: 'met', globalReferences: null },
    { state: 'violated', globalReferences: references },
  ])
  expect(await knownReport(regions, '', [6])).toMatch(/forbidden: 1 global row of favourites .* in us/)
  const rows = await rowsOf(61, regions.eu)
  expect(await tenant('erase shop/61 --yes', [6])).toMatch(/2 global rows of addresses.*is NOT erased/s)
  const erased = JSON.parse(await tenant('erase shop/61 --dry-run --json', [6]))
  expect([erased.globalReferences, erased.complete, await rowsOf(61, regions.eu)]).toEqual([tables, false, rows])

  await us.sql('delete from addresses where tenant is null; delete from favourites')
  await regions.until('the rules are met', async () => (await report()).every(({ state }) => state === 'met'))
  const locker = await regions.eu.database.connect()
  await locker.query('begin; lock public.favourites')
  expect((await report())[1]).toMatchObject({
    state: 'unknown',
    globalReferences: { tables: [], unknown: expect.stringMatching(/^eu: /) },
  })
  await locker.end()
})

it('refuses to repeat a unique value of a tenant that only another database has', async () => {
  const { us, eu } = regions
  const restore = `restore shop/60 ${folder}/60 --yes`
  await us.sql(`insert into handles values (60, 7, 7, 'ann', 1.5, '[1,5)'), (60, 8, 8, 'bo', null, null)`)
  await tenant(`export shop/60 ${folder}/60 --yes`)
  await us.sql('delete from handles')
  for (const [key, row] of [
    ['handles_pkey', `7, 1, 'cy', 2, null`],
    ['by_name', `1, 7, 'ann', 2, null`],
    ['by_ratio', `1, 7, 'cy', -1.5, null`],
    ['by_ratio', `1, 8, 'cy', null, null`],
    ['by_span', `1, 1, 'cy', 2, '[4,9)'`],
  ]) {
    await eu.sql(`delete from handles; insert into handles values (61, ${row})`)
    await expect(tenant(restore)).rejects.toThrow(new RegExp(`tenant 61 in eu-pg now has .* ${key}\\.`))
  }
  await eu.sql(`delete from handles; insert into handles values (61, 1, 7, 'free', 1.5, '[5,9)')`)
  await expect(tenant(restore, [0], [us])).rejects.toThrow("cannot check the export's unique values")
  expect(await rowsOf(60)).toEqual([])
  expect(await tenant(restore)).toContain('2 rows inserted')
})
