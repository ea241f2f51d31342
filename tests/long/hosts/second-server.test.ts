import { join } from 'node:path'
import { waitFor, whyNoHosts } from '@meridian/testkit'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { startBareMachines } from '../../support/bare-machines.ts'
import { install, unpack } from '../../support/installations.ts'
import { LEDGER_SCHEMA } from '../../support/ledger.ts'
import { manualOperator } from '../../support/manual-operator.ts'

// A second database server joins beside us-east, as in docs/postgres/growth.md. Tenant 42 moves there, tenant 7 stays in us-east,
// and tenant 9 is restricted to us-east. Then all four machines of that site lose power. The tests share one cluster, in this order.

const SCHEMA = `${LEDGER_SCHEMA};
  create table users (id bigserial primary key, email text);
  create table members (organization_id bigint references organizations, user_id bigint references users,
    primary key (organization_id, user_id));
  insert into users (email) values ('first'); insert into members values (42, 1)`
const MACHINES = ['us', 'us2', 'eu', 'w']
const STEP_MS_MAX = 900_000

const forbidden = await whyNoHosts()
const opened = new AsyncDisposableStack()
let hosts: Awaited<ReturnType<typeof startBareMachines>>
const { typing, machines, ledger } = manualOperator(() => hosts, [])
let hasFailed = false

const url = (name: string) => `'postgres://postgres@db.${name}/shop?sslrootcert=/etc/ssl/db-ca.crt'`
const meridian = (on: string, line: string) => typing.done({ on, line: `meridian ${line}` }, '')
const attempt = (on: string, line: string) => typing.ended({ on, line: `meridian ${line}` }, '')
const column = async (name: string, sql: string) => (await hosts.database(name).query(sql)).flatMap(Object.values)

async function enroll(on: string, line: string) {
  await typing.restartFor({ on, line: `meridian ${line}` }, on)
  return meridian(on, `${line} --yes`)
}

describe.skipIf(forbidden !== '')(`a second server at one site${forbidden}`, { timeout: STEP_MS_MAX }, () => {
  beforeAll(async () => {
    hosts = opened.use(await startBareMachines([...MACHINES, 'app'], ['us', 'us2', 'eu']))
    await unpack(join(hosts.folder, 'program'))
    for (const name of MACHINES) await install(hosts.machine(name), join(hosts.folder, 'program'))
    await hosts.database('us').query('create database shop', 'postgres')
    await hosts.database('us').query(SCHEMA)
    await typing.storePasswords()
    const { out } = await enroll('us', `init ${url('us')} --region us-east --tenant organizations`)
    const [region, witness] = typing.tokensIn(out)
    await enroll('eu', `join --token ${region} --region eu-west --database ${url('eu')}`)
    await meridian('w', `join --token ${witness} --region us-west --witness --yes`)
    await meridian('us', 'residency allow shop users')
    await meridian('us', 'tenant restrict shop/9 --to us-east')
  }, STEP_MS_MAX)
  beforeEach(({ skip }) => skip(hasFailed, 'an earlier step has failed'))
  afterEach(({ task }) => {
    if (task.result?.state !== 'fail') return
    hasFailed = true
    process.stderr.write(hosts.logTails())
  })
  afterAll(() => opened.disposeAsync())

  it('joins without a vote, and gets the global rows but no tenant', async () => {
    const [token] = typing.tokensIn((await meridian('us', 'token')).out)
    const { out, err } = await enroll(
      'us2',
      `join --token ${token} --region us-east-2 --beside us-east --database ${url('us2')}`,
    )
    expect(out).toContain('3 voters: us-east, eu-west, us-west.')
    expect(err).toContain('residency keeps 1 range of shop out of us-east-2')
    expect(await column('us2', 'select email from users')).toEqual(['first'])
    expect(await column('us2', 'select id from organizations')).toEqual([])
  })

  it('takes a tenant under writes, whose standby stays at the other site', async () => {
    for (const tenant of [7, 42]) ledger.write(`tenant-${tenant}`, machines.proxyOf('eu', 24_106), tenant)
    await meridian('us', 'tenant move shop/42 --to eu-west')
    // The standby is now us-east, which would be lost together with the next owner.
    const { out } = await meridian('us', 'tenant move shop/42 --to us-east-2')
    expect(out).toMatch(/eu-west -> us-east-2 +us-east -> eu-west/)
    expect(await column('us2', 'select id from organizations')).toEqual(['42'])
    await ledger.expectFailures()
    expect(ledger.unexpected).toEqual([])
  })

  it('takes a restricted tenant only after its rule has changed, and reports copies at one site', async () => {
    expect((await attempt('us', 'tenant move shop/9 --to us-east-2')).err).toContain('outside its residency')
    const { out, err } = await meridian('us', 'tenant restrict shop/9 --to us-east,us-east-2')
    expect(out + err).toContain('1 tenant with all copies at one site')
    expect((await attempt('us', 'status --json')).out).toContain('1 range with all copies at the site us-east')
    const planned = await meridian('us', 'replication set shop/42 --standbys us-east --dry-run')
    expect(planned.err).toContain('1 range of shop with all copies at one site')
  })

  it('survives the loss of the whole site without an operator', async () => {
    // Replication is asynchronous, so only the writes that have arrived are certain to survive.
    const written = new Set([...ledger.writers].flatMap(({ acknowledged }) => acknowledged))
    const hasAll = async () => written.isSubsetOf(new Set(await column('eu', 'select entry from orders')))
    await waitFor('the standby to catch up', hasAll, { timeoutMs: 60_000 })
    await Promise.all(['us', 'us2', 'db.us', 'db.us2'].map((name) => hosts.machine(name).powerOff()))
    await ledger.expectFailures(...ledger.writers)
    expect(await hasAll()).toBe(true)
    const writing = `select distinct organization_id from orders where entry in (${[...ledger.writers].map(({ acknowledged }) => `'${acknowledged.at(-1)}'`).join()}) order by 1`
    expect(await column('eu', writing)).toEqual(['7', '42'])
    expect(JSON.parse((await attempt('eu', 'home show shop --json')).out).owner).toBe('eu-west')
    expect(await column('eu', 'select id from organizations where id = 9')).toEqual([])
  })
})
