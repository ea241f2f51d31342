import { systemClock } from '@meridian/loop'
import { changeKinds, MigrationLogin } from '@meridian/postgres/migrations'
import { codeOf } from '@meridian/topology'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { AMPLE_PAUSE, startLoginRegions } from '../../support/postgres-login.ts'
import { proxyOf } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import { restrictTenants } from '../../support/restricted-tenants.ts'
import { run } from '../../support/run-command.ts'

/** `addresses` gets its second foreign key later, so its only parent is the cart. */
const SCHEMA = `begin;
  create table orgs (id bigint primary key, slug text unique);
  create table members (id int primary key, tenant bigint not null references orgs, token text unique, seen timestamptz default now());
  create table grants (id int primary key, member int not null references members);
  create table carts (id int primary key, tenant bigint not null);
  create table bills (id int primary key, tenant bigint not null);
  create table addresses (id int primary key, cart int references carts);
  create table labels (id int primary key, address int not null references addresses);
  create table uses (id int primary key, cart int references carts, bill int references bills, above int references uses);
  insert into orgs values (1, 'one'), (2, 'two'), (11, 'eleven'), (12, 'twelve');
  insert into members select id, id, slug from orgs; insert into grants select id, id from orgs;
  insert into bills select id, id from orgs;
  commit;
  alter table addresses add bill int references bills, add above int references addresses;`

// One cluster goes through all cases, under writes. `us` is the home and owns the tenants below 10, and `eu` owns the others.
describe('schema kind', () => {
  const servers = sharedServers(2)
  let shop: Awaited<ReturnType<typeof startLoginRegions>>
  let created: readonly object[]
  beforeAll(async () => {
    shop = await startLoginRegions({ servers, database: 'kinds' })
    created = (await shop.migrate(SCHEMA)).tables
  }, 400_000)
  afterAll(() => shop?.[Symbol.asyncDispose]())

  const attempt = (line: string) =>
    run(shop.regions.serverOf('ap'), `schema kind shop ${line} --json ${AMPLE_PAUSE} ${shop.databases}`)
  async function kind(line: string): Promise<object> {
    const { exit, stdout, stderr } = await attempt(line)
    expect(exit, stdout + stderr).toBe(0)
    return JSON.parse(stdout) as object
  }
  async function refusalOf(line: string): Promise<string> {
    const { exit, stdout, stderr } = await attempt(line)
    expect(exit).not.toBe(0)
    return stdout + stderr
  }
  const ids = (table: string): Promise<unknown[]> =>
    shop.everywhere(`select string_agg(id::text, ' ' order by id) from ${table}`)
  const untilIds = (table: string, us: string, eu = us): Promise<unknown> =>
    shop.regions.until(`${table} has ${us} and ${eu}`, async () => (await ids(table)).join() === `${us},${eu}`)
  const untilClaims = (index: string, count: number): Promise<unknown> =>
    shop.regions.until(`${index} has ${count} claims`, async () =>
      (await shop.everywhere(`select count(*) from meridian.claim where index_name = '${index}'`)).every(
        (found) => found === String(count),
      ),
    )
  const copies = (): number[] => shop.regions.sites.map((site) => site.count('copy-rows'))

  it('gives a new table all its possible parents', () => {
    expect(created).toContainEqual(
      expect.objectContaining({ name: 'uses', kind: 'tenant', via: ['bill', 'cart', 'above'] }),
    )
  })

  it('makes a global table a tenant table, and claims its unique values', async () => {
    const { us, eu, command } = shop.regions
    await command(`postgres claims ${shop.databases.replaceAll('--database ', '')} --on`)
    const tables = [{ name: 'orgs', from: { kind: 'global' }, to: { kind: 'tenant', column: 'id' } }]
    expect(await kind('orgs --to tenant --column id --dry-run')).toMatchObject({ dryRun: true, tables })
    await us.sql(`update orgs set slug = slug where id = 11`)
    expect(await kind('orgs --to tenant --column id')).toMatchObject({ tables, version: { number: 3 } })
    await untilClaims('orgs_slug_key', 4)
    await expect(us.sql(`update orgs set slug = slug where id = 11`)).rejects.toThrow('NOT_LEADER')
    await eu.sql(`insert into orgs values (13)`)
    await untilIds('orgs', '1 2 11 12 13')
  })

  it.each([
    ['nothing --to directory', 'there is no table nothing'],
    ['jobs --to global', 'jobs is not replicated'],
    ['users --to tenant', 'users has no column tenant'],
    ['users --to directory --column mail', 'has a tenant of text'],
    ['users --to tenant --via id', 'has no foreign key on id'],
    ['members --to tenant --column id', 'first make it a directory table'],
    ['grants --to directory --column tenant', 'Leave out --column'],
    ['members --to directory', 'run: meridian schema kind shop members grants --to directory'],
  ])('refuses %s', async (line, why) => expect(await refusalOf(line)).toContain(why))

  it('makes a table and its child directory tables, then global, and tenant tables again', async () => {
    const { us, eu } = shop.regions
    const before = copies()
    expect(await kind('members grants --to directory')).toMatchObject({
      tables: [{ to: { kind: 'directory', column: 'tenant' } }, { to: { kind: 'directory', via: 'member' } }],
      copiedTo: [],
    })
    expect(await kind('members grants --to directory')).toMatchObject({ tables: [], pausedMs: 0, version: null })
    await expect(eu.sql('insert into grants values (20, 11)')).rejects.toThrow('NOT_HOME')
    expect(await us.sql('insert into grants values (20, 11) returning *')).toEqual([{ id: 20, member: 11 }])
    await untilIds('grants', '1 2 11 12 20')
    await untilClaims('members_token_key', 0)
    expect((await shop.psql('alter table grants drop member')).stderr).toContain('the directory table grants has no')
    expect(await refusalOf('members --to global')).toContain('grants: has no foreign key on member')

    await kind('grants --to global')
    expect(await shop.everywhere('select count(*) from meridian.directory_table')).toEqual(['1', '1'])
    await kind('grants --to directory --via member')
    await kind('members grants --to tenant')
    expect(await shop.everywhere('select count(*) from meridian.directory_table')).toEqual(['0', '0'])
    await untilClaims('members_token_key', 4)
    await eu.sql('delete from grants where id = 20; insert into grants values (21, 11)')
    await untilIds('grants where tenant = 11', '11 21')
    await shop.sound()
    expect(copies()).toEqual(before)
  })

  describe('with tenant 2 restricted to us, and tenant 12 to eu', () => {
    beforeAll(async () => {
      await shop.regions.us.sql(`insert into addresses (id, bill) values (0, null), (2, 2), (12, 12);
        insert into labels select id, id from addresses`)
      await restrictTenants(shop.regions, { us: 2, eu: 12 })
      await untilIds('members', '1 2 11', '1 11 12')
    }, 400_000)

    it('copies the rows that a database lacks, and deletes them on the way back', async () => {
      await using stack = new AsyncDisposableStack()
      const { connect } = await proxyOf(stack, shop.regions, 'us', 'kinds')
      // One session runs in the proxy's own region, and one at the owner of its tenant.
      const [plain, named, old] = [await connect(), await connect('shop', '-c meridian.key=11'), await connect()]
      const counts = (): Promise<unknown[]> =>
        Promise.all(
          [named, plain].map((client) =>
            client.query('select count(*)::int from members').then(({ rows }) => rows[0].count, codeOf),
          ),
        )
      await old.query('begin isolation level repeatable read; select from users')

      expect(await refusalOf('members grants --to global')).toContain('use --to directory')
      expect(await kind('members grants --to directory')).toMatchObject({ copiedTo: { length: 2 } })
      expect(await ids('members')).toEqual(['1 2 11 12', '1 2 11 12'])
      expect(await ids('grants')).toEqual(['1 2 11 12 21', '1 2 11 12 21'])
      await expect(old.query('select count(*) from members')).rejects.toMatchObject({ code: '40001' })
      await shop.regions.until('the proxy reads the directory', async () => (await counts()).join() === '4,4')
      await shop.regions.us.sql('insert into grants values (22, 12)')
      expect(await kind('members grants --to tenant')).toMatchObject({ deletedFrom: { length: 2 } })
      // No database has all rows now, so any count would be wrong.
      expect(await counts()).toEqual(['0A000', '0A000'])
      expect(await ids('members')).toEqual(['1 2 11', '1 11 12'])
      expect(await ids('grants')).toEqual(['1 2 11 21', '1 11 12 21 22'])
    })

    it('changes nothing if a row would be left without an owner', async () => {
      const { us } = shop.regions
      const unchecked = (sql: string) => us.sql(`begin; set local session_replication_role = replica; ${sql}; commit`)
      await unchecked('insert into addresses (id, bill) values (99, 99)')
      expect(await refusalOf('addresses --to tenant --via cart --via bill')).toMatch(
        /4 rows, and its owners would have 3/,
      )
      expect(await ids('addresses')).toEqual(['0 2 12 99', '0 2 12 99'])
      await us.sql('delete from addresses where id = 99')
      for (const site of shop.regions.sites)
        await shop.regions.until(
          'the delete is over',
          async () => (await site.sql('table meridian.tombstone')).length === 0,
        )
    })

    it('gives global rows and their children the tenant of a second parent', async () => {
      await kind('addresses --to tenant --via cart --via bill')
      for (const table of ['addresses', 'labels']) {
        expect(await ids(table)).toEqual(['0 2', '0 12'])
        expect(await ids(`${table} where tenant = id`)).toEqual(['2', '12'])
      }
      await shop.regions.eu.sql('insert into addresses (id, bill) values (11, 11)')
      await untilIds('addresses where tenant = 11', '11')
    })

    it('gives global rows the tenant of their ancestors in the same table', async () => {
      await shop.regions.us.sql(
        'insert into addresses (id, above) values (30, 11), (31, 30), (32, 0), (33, 2), (34, 33), (35, 34)',
      )
      await untilIds('addresses where id >= 30', '30 31 32 33 34 35')
      await kind('addresses --to tenant --via cart --via bill --via above')
      expect(await ids('addresses where id >= 30')).toEqual(['30 31 32 33 34 35', '30 31 32'])
      expect(await ids('addresses where tenant = 11')).toEqual(['11 30 31', '11 30 31'])
      await shop.regions.eu.sql('insert into addresses (id, above) values (36, 31)')
      await untilIds('addresses where tenant = 11', '11 30 31 36')
    })

    it('is finished by the agent of a database that misses the commit, and by running it again', async () => {
      {
        using login: MigrationLogin = await MigrationLogin.open({
          keyspace: 'shop',
          addresses: shop.regions.sites.map(({ address }) => address),
          pauseMs: 60_000,
          chosenKinds: {},
          clock: systemClock,
          note: () => {},
          beforeChanges: (hold) => hold(),
          async onStep(step) {
            if (step === 'finished') login.databases.members[1]?.follower?.cut(new Error('the test has cut it'))
          },
        })
        const tables = ['members', 'grants'].map((name) => ({ schema: 'public', name }))
        await changeKinds(login, { tables, to: 'directory' })
        expect(login.pauses).toMatchObject([{ outcome: 'committed', late: { length: 1 } }])
      }
      expect(await kind('members grants --to directory')).toMatchObject({ tables: [], version: expect.any(Object) })
      await shop.regions.us.sql('insert into grants values (23, 12)')
      await untilIds('grants', '1 2 11 12 21 22 23')
    })

    it('has left equal copies, and lost no write', async () => {
      await shop.bank.wrote(shop.regions.eu, 2, [11])
      const urls = shop.databases.replaceAll('--database ', '')
      expect(await shop.regions.command(`postgres verify ${urls}`)).toContain('equal')
      expect(servers.flatMap((server) => server.logs().match(/copies are in doubt, because (?!%).*/g) ?? [])).toEqual(
        [],
      )
      expect(await shop.bank.missing()).toEqual([])
    })
  })
})
