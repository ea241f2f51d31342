import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { outputOf } from '@meridian/chaos/drills'
import { DEFAULT_TIMING, lockHolder } from '@meridian/deploy'
import { waitFor, whyNoHosts } from '@meridian/testkit'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { findOrphans } from '../../../packages/deploy/src/orphans.ts'
import { loadedSpare } from '../../../packages/deploy/src/spare.ts'
import { adminPassword, startBareMachines, succeeded } from '../../support/bare-machines.ts'
import { install, unpack } from '../../support/installations.ts'
import { LEDGER_SCHEMA, LedgerWriter } from '../../support/ledger.ts'

// Walks through "One process dies" of docs/concepts/guarantees.md. After each kill, no new Node process of the machine gets
// past its first line until a whole lease has passed.

const SLOW_START = `
const isOfMachine = process.env.MERIDIAN_RUNS_FOR !== undefined || process.argv.includes('up')
while (isOfMachine && require('node:worker_threads').isMainThread && require('node:fs').existsSync(__dirname + '/slow'))
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100)`
const WITH_SPARES = ['us-east-h1-s1', 'us-east-shop-agent']
const SLOWLY = { timeoutMs: 180_000, everyMs: 1_000 }

const forbidden = await whyNoHosts()
const opened = new AsyncDisposableStack()
let site
let writers: LedgerWriter[]

const url = (name: string) => `'postgres://postgres@db.${name}/shop?sslrootcert=/etc/ssl/db-ca.crt'`
const data = (): string => join(site.machine('us').home, 'state/regions/us-east/h1')
const meridian = (on: string, line: string) =>
  site.machine(on).begin(`exec meridian ${line}`, {
    PGPASSWORD: adminPassword(on),
    NODE_OPTIONS: `--require ${join(site.folder, 'slow-start.cjs')}`,
  })
const status = async (on: string, options = ''): Promise<string> =>
  (await outputOf(meridian(on, `status ${options}`)).ended).out

/** Runs `init` or `join`, which first asks for a restart of PostgreSQL. */
async function enroll(on: string, line: string): Promise<string> {
  await outputOf(meridian(on, `${line} --yes`)).ended
  await site.database(on).restart()
  return (await succeeded(meridian(on, `${line} --yes`))).out
}

async function untilSparesAreLoaded(): Promise<void> {
  for (const name of WITH_SPARES) await waitFor(`the spare of ${name}`, () => loadedSpare(join(data(), name)), SLOWLY)
}

describe.skipIf(forbidden !== '')(`a machine of init${forbidden}`, { timeout: 400_000 }, () => {
  beforeAll(async () => {
    site = opened.use(await startBareMachines(['us', 'eu', 'w', 'app'], ['us', 'eu']))
    await writeFile(join(site.folder, 'slow-start.cjs'), SLOW_START)
    await unpack(join(site.folder, 'program'))
    for (const name of ['us', 'eu', 'w']) await install(site.machine(name), join(site.folder, 'program'))
    await site.database('us').query('create database shop', 'postgres')
    await site.database('us').query(LEDGER_SCHEMA)
    const printed = await enroll('us', `init ${url('us')} --region us-east --tenant organizations`)
    const [region, witness] = printed.match(/(?<=meridian join --token )\S+/g)
    await enroll('eu', `join --token ${region} --region eu-west --database ${url('eu')}`)
    await succeeded(meridian('w', `join --token ${witness} --region us-west --witness --yes`))
    // Without the default budget, a process that is not replaced within a lease stops the writes.
    await succeeded(meridian('us', 'range policy shop --max-lag 30s'))
    const { address, home } = site.machine('us')
    writers = Object.entries({
      direct: { host: 'db.us', port: 5432, ca: '/etc/ssl/db-ca.crt' },
      proxied: { host: address, port: 24_006, ca: join(home, 'state/certs/root.crt') },
    }).map(([name, target]) => new LedgerWriter(site.machine('app'), name, target, 7))
    for (const writer of writers) await writer.settled()
  }, 900_000)
  afterAll(() => opened.disposeAsync())

  it('has redundancy for everything but the machine', async () => {
    await untilSparesAreLoaded()
    const { regions } = JSON.parse((await succeeded(meridian('us', 'status --json --region us-east'))).out)
    expect(regions[0].status).toMatchObject({ noRedundancy: [{ kind: 'host' }], away: [] })
  })

  it.each([
    'us-east-h1-s1',
    'region up',
    'us-east-shop-agent',
    'us-east-h1-etcd-1',
    'us-east-etcd-global',
    'us-east-h1-nats',
  ])('fails no write when %s is killed', async (name) => {
    await untilSparesAreLoaded()
    const pid = name === 'region up' ? await lockHolder(data()) : (await findOrphans(data(), [name])).get(name)?.pid
    await writeFile(join(site.folder, 'slow'), '')
    process.kill(pid ?? Number.NaN, 'SIGKILL')
    const endMs = performance.now() + DEFAULT_TIMING.regionLeaseMs + 1000
    await waitFor('a lease has passed', () => performance.now() > endMs, SLOWLY)
    await rm(join(site.folder, 'slow'))
    for (const writer of writers) expect(await writer.settled()).toEqual([])
  })

  it('is taken over when it is lost, and status says how its tenants come back', async () => {
    await site.machine('us').powerOff()
    const command = await waitFor(
      'the takeover',
      async () => /meridian (region return \S+)/.exec(await status('eu', '--region eu-west'))?.[1],
      SLOWLY,
    )
    site.machine('us').begin('exec setsid meridian region up >>state/region-up.log 2>&1')
    const isOnlyAway = async () => (await status('eu')).startsWith('Needs attention: tenants of us-east are away.')
    await waitFor('us-east to be healthy', isOnlyAway, SLOWLY)
    await succeeded(meridian('eu', command))
    await waitFor('a good status', async () => (await status('eu')).startsWith('All is well'), SLOWLY)
  })
})
