import { join } from 'node:path'
import { waitFor, whyNoHosts } from '@meridian/testkit'
import { RELEASE } from '@meridian/topology'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { startBareMachines } from '../../support/bare-machines.ts'
import { install, unpack, unpackPrevious } from '../../support/installations.ts'
import { LEDGER_SCHEMA } from '../../support/ledger.ts'
import { manualOperator } from '../../support/manual-operator.ts'
import { whyNoPreviousRelease } from '../../support/previous-release.ts'

// Follows "From 0.8.0" in docs/operating/upgrade.md, on machines that the `init` and `join` of 0.8.0 have set up. Applications
// without retries write meanwhile. The tests share one cluster, in this order.

const MACHINES = ['w', 'eu', 'us']
const GLOBAL_TABLE = `set role owner;
create table users (id bigserial primary key, email text not null unique); insert into users (email) values ('a@example.org');
alter table orders add user_id bigint default 1 references users; alter table organizations add unique (name)`
const STEP_MS_MAX = 900_000
const SLOWLY = { timeoutMs: 180_000, everyMs: 1000 }

const forbidden = (await whyNoHosts()) || (await whyNoPreviousRelease())
const opened = new AsyncDisposableStack()
let site
const { typing, machines, ledger } = manualOperator(() => site, [])
let before
let hasFailed = false

const url = (name) => `'postgres://postgres@db.${name}/shop?sslrootcert=/etc/ssl/db-ca.crt'`
const meridian = async (line, on = 'us') => (await typing.done({ on, line: `meridian ${line}` }, '')).out

describe.skipIf(forbidden !== '')(`machines of 0.8.0${forbidden}`, { timeout: STEP_MS_MAX }, () => {
  beforeAll(async () => {
    site = opened.use(await startBareMachines([...MACHINES, 'app'], ['us', 'eu']))
    await unpackPrevious(join(site.folder, 'old'))
    await unpack(join(site.folder, 'new'))
    for (const name of MACHINES) await install(site.machine(name), join(site.folder, 'old'))
    await site.database('us').query('create database shop', 'postgres')
    await site.database('us').query(`${LEDGER_SCHEMA}; ${GLOBAL_TABLE}`)
    await typing.storePasswords()
  }, STEP_MS_MAX)

  beforeEach(({ skip }) => skip(hasFailed, 'an earlier step has failed'))

  afterEach(({ task }) => {
    if (task.result?.state !== 'fail') return
    hasFailed = true
    process.stderr.write(site.logTails())
  })

  afterAll(() => opened.disposeAsync())

  it('serve tenants in two regions', async () => {
    const init = { on: 'us', line: `meridian init ${url('us')} --region us-east --tenant organizations` }
    await typing.restartFor(init, 'us')
    const [region, witness] = typing.tokensIn((await typing.done(init)).out)
    const second = { on: 'eu', line: `meridian join --token ${region} --region eu-west --database ${url('eu')}` }
    await typing.restartFor(second, 'eu')
    await typing.done(second)
    await meridian(`join --token ${witness} --region us-west --witness --yes`, 'w')
    await meridian('tenant move shop/42 --to eu-west')
    const ca = machines.state('us', 'certs/root.crt')
    for (const [name, port, own, distant] of [
      ['us', 24_006, 7, 42],
      ['eu', 24_106, 42, 7],
    ] as const) {
      ledger.write(`direct-${name}`, { host: `db.${name}`, port: 5432, ca: '/etc/ssl/db-ca.crt' }, own)
      for (const tenant of [own, distant])
        ledger.write(`${name}-${tenant}`, { ...machines.proxyOf(name, port), ca }, tenant)
    }
    await typing.healthy('us')
    await ledger.expectFailures()
    expect(await versions()).toEqual(['0.8.0'])
    before = await ownersAndCopies()
  })

  it('go on when their databases are upgraded', async () => {
    for (const name of MACHINES) await install(site.machine(name), join(site.folder, 'new'))
    await meridian('postgres install shop')
    await ledger.expectFailures()
  })

  it.each(MACHINES)('restart %s, and only the sessions of its proxy end', async (name) => {
    process.kill((await machines.supervisor(name)) ?? Number.NaN, 'SIGTERM')
    await waitFor(`${name} to stop`, async () => (await machines.supervisor(name)) === undefined, SLOWLY)
    site.machine(name).begin('exec setsid meridian region up >>state/region-up.log 2>&1')
    await waitFor(`${name} to start`, () => machines.supervisor(name), SLOWLY)
    await typing.doneSoon({ on: 'us', line: 'meridian upgrade run --dry-run' }, '')
    await ledger.expectFailures(...ledger.writers.values().filter((writer) => writer.name.startsWith(`${name}-`)))
  })

  it('are well after the remaining steps, without a takeover or a second copy', async () => {
    await typing.doneSoon({ on: 'us', line: 'meridian upgrade finalize' }, '')
    await meridian('postgres check shop')
    await expect.poll(() => meridian('status'), { timeout: SLOWLY.timeoutMs, interval: 3000 }).toMatch(/^All is well/)
    expect(await versions()).toEqual([RELEASE.version])
    expect(JSON.parse(await meridian('upgrade status --json')).clusterVersion).toBe(RELEASE.format)
    const wanted = { ...before, owners: ownersAfterUpgrade(before.owners) }
    await expect.poll(ownersAndCopies, { timeout: SLOWLY.timeoutMs, interval: 3000 }).toEqual(wanted)
    await ledger.expectFailures()
  })

  it('move a tenant, and have every acknowledged write', async () => {
    await ledger.stopWriters(...ledger.writers.values().filter(({ name }) => name === 'direct-eu'))
    await meridian('tenant move shop/42 --to us-east')
    await ledger.stopWriters(...ledger.writers)
    await meridian('postgres verify shop')
    await ledger.expectWholeLedger()
    expect(ledger.unexpected).toEqual([])
  })
})

async function versions() {
  return [...new Set((await meridian('upgrade status --json')).match(/(?<="version": ?")[^"]+/g))]
}

/** `upgrade finalize` splits the global rows off the first range. */
function ownersAfterUpgrade([first, ...others]) {
  const half = first.replace(/\d+$/, (generation) => Number(generation) + 1)
  return [half, half, ...others]
}

/** A takeover changes a generation, and a second copy changes the `xmin` of its rows. */
async function ownersAndCopies() {
  const { ranges } = JSON.parse(await meridian('range list --json'))
  const rows = 'select id, xmin::text from organizations union all select 0, xmin::text from users order by 1'
  const copies = await Promise.all(['us', 'eu'].map((name) => site.database(name).query(rows)))
  return { owners: ranges.map(({ owner, generation }) => `${owner} ${generation}`), copies }
}
