import { join } from 'node:path'
import { outputOf } from '@meridian/chaos/drills'
import { waitFor, whyNoHosts } from '@meridian/testkit'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { adminPassword, APP_PASSWORD, startBareMachines, succeeded } from '../../support/bare-machines.ts'
import { install, unpack } from '../../support/installations.ts'
import { LEDGER_SCHEMA } from '../../support/ledger.ts'

// An application without any knowledge of regions uses both proxies of a deployment on separate hosts, with TLS and without a
// superuser. Tenant 42 is restricted to eu-west, and tenant 7 stays at the home in us-east.

const SCHEMA = `${LEDGER_SCHEMA};
  create unique index on orders (entry);
  create table users (id bigserial primary key, email text unique);
  create table members (organization_id bigint references organizations, user_id bigint references users on delete cascade,
    primary key (organization_id, user_id));
  grant all on all tables in schema public to app; grant all on all sequences in schema public to app`
const PORTS = { us: 24_006, eu: 24_106 }
const SLOWLY = { timeoutMs: 180_000, everyMs: 1_000 }

const forbidden = await whyNoHosts()
const opened = new AsyncDisposableStack()
let site

const url = (name: string) => `'postgres://postgres@db.${name}/shop?sslrootcert=/etc/ssl/db-ca.crt'`
const meridian = (on: string, line: string) =>
  site.machine(on).begin(`exec meridian ${line}`, { PGPASSWORD: adminPassword(on) })

/** Runs `init` or `join`, which first asks for a restart of PostgreSQL. */
async function enroll(on: string, line: string): Promise<string> {
  expect((await outputOf(meridian(on, `${line} --yes`)).ended).out).toContain('max_prepared_transactions')
  await site.database(on).restart()
  return (await succeeded(meridian(on, `${line} --yes`))).out
}

/** Runs a script in psql. Returns its output, in which an error is its SQLSTATE. */
async function psql(proxy: string, script: string): Promise<string> {
  const { address, home } = site.machine(proxy)
  const target = `host=${address} port=${PORTS[proxy]} dbname=shop user=app sslmode=verify-full sslrootcert=${join(home, 'state/certs/root.crt')}`
  const line = `printf %s "$SCRIPT" | psql '${target}' -qAt -v ON_ERROR_STOP=1 -v VERBOSITY=sqlstate 2>&1`
  return (
    await outputOf(site.machine('app').begin(line, { SCRIPT: script, PGPASSWORD: APP_PASSWORD })).ended
  ).out.trim()
}

const invite = (
  email: string,
  tenant: number,
) => `begin; insert into users (email) values ('${email}') returning id \\gset
  insert into members values (${tenant}, :id); commit;`
const tenantOf = (email: string) =>
  `select organization_id from members join users on id = user_id where email = '${email}';`
const order = (tenant: number, entry: string) =>
  `insert into orders (organization_id, entry) values (${tenant}, '${entry}');`

describe.skipIf(forbidden !== '')(`a restricted tenant on separate hosts${forbidden}`, { timeout: 400_000 }, () => {
  beforeAll(async () => {
    site = opened.use(await startBareMachines(['us', 'eu', 'w', 'app'], ['us', 'eu']))
    await unpack(join(site.folder, 'program'))
    for (const name of ['us', 'eu', 'w']) await install(site.machine(name), join(site.folder, 'program'))
    await site.database('us').query('create database shop', 'postgres')
    await site.database('us').query(SCHEMA)
    const printed = await enroll('us', `init ${url('us')} --region us-east --tenant organizations`)
    const [region, witness] = printed.match(/(?<=meridian join --token )\S+/g)
    await enroll('eu', `join --token ${region} --region eu-west --database ${url('eu')}`)
    await succeeded(meridian('w', `join --token ${witness} --region us-west --witness --yes`))
    await succeeded(meridian('us', 'residency allow shop users'))
    await succeeded(meridian('us', 'tenant restrict shop/42 --to eu-west'))
  }, 900_000)
  afterAll(() => opened.disposeAsync())

  it.each([
    ['us', 7],
    ['us', 42],
    ['eu', 7],
    ['eu', 42],
  ])('the proxy of %s serves tenant %i', async (proxy, tenant) => {
    const name = `${proxy} ${tenant}`
    expect(await psql(proxy, invite(name, tenant) + tenantOf(name))).toBe(String(tenant))
    expect(await psql(proxy, `begin; select pg_try_advisory_xact_lock(1); ${order(tenant, name)} commit;`)).toBe('t')
    expect(await psql(proxy, order(tenant === 7 ? 42 : 7, name))).toContain('23505')
  })

  it('counts the rows of all tenants, although us-east has none of the restricted one', async () => {
    expect(await psql('us', 'select count(*) from orders')).toBe('4')
    expect(await site.database('us').query('select from orders where organization_id = 42')).toEqual([])
  })

  it('serves local rows while the databases are cut apart, and commits no half of a transaction', async () => {
    for (const [one, other] of [
      ['db.us', 'db.eu'],
      ['us', 'db.eu'],
      ['eu', 'db.us'],
    ])
      await site.cut(one, other)
    expect(await psql('us', `select organization_id from orders where entry = 'us 7'`)).toBe('7')
    expect(await psql('eu', `select organization_id from orders where entry = 'eu 42'`)).toBe('42')
    const both = `begin; ${order(42, 'cut')} insert into users (email) values ('cut'); commit;`
    expect(await psql('eu', both)).toContain('57P03')
    await site.heal()
    // A half of the first attempt would now violate a unique index.
    await waitFor('the commit', async () => !(await psql('eu', both)).includes('ERROR'), SLOWLY)
    const isWell = async () => (await outputOf(meridian('us', 'status')).ended).code === 0
    await waitFor('a good status', isWell, SLOWLY)
    expect(await site.database('us').query('table pg_prepared_xacts')).toEqual([])
  })
})
