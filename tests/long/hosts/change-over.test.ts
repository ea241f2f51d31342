import { X509Certificate } from 'node:crypto'
import { existsSync, globSync, readFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { outputOf } from '@meridian/chaos/drills'
import type { Ended } from '@meridian/chaos/drills'
import { childrenOf, lockHolder } from '@meridian/deploy'
import type { Finding } from '@meridian/deploy'
import { waitFor, whyNoHosts } from '@meridian/testkit'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { adminPassword, APP_PASSWORD, startBareMachines, succeeded } from '../../support/bare-machines.ts'
import { install, unpack } from '../../support/installations.ts'
import { LEDGER_SCHEMA, LedgerWriter } from '../../support/ledger.ts'

// A cluster is deployed from copied files. Then it changes over to a recorded topology, as certificates.md says. The tests share one
// cluster, in this order.

const REGIONS = { us: 'us-east', eu: 'eu-west', w: 'us-west' } as const
const MACHINES = ['us', 'eu', 'w'] as const
type Machine = (typeof MACHINES)[number]
const STEP_MS_MAX = 600_000
const PATIENCE = { timeoutMs: 180_000, everyMs: 500 }

const skipped = await whyNoHosts()
const opened = new AsyncDisposableStack()
let site: Awaited<ReturnType<typeof startBareMachines>>
let writer: LedgerWriter
let hasFailed = false

describe.skipIf(skipped !== '')(`a cluster from files${skipped}`, { timeout: STEP_MS_MAX }, () => {
  beforeAll(async () => {
    site = opened.use(await startBareMachines([...MACHINES, 'ap', 'app'], ['us', 'eu', 'ap']))
    await unpack(join(site.folder, 'new'))
    await site.database('us').query('create database shop', 'postgres')
    await site.database('us').query(LEDGER_SCHEMA)
  }, STEP_MS_MAX)

  beforeEach(({ skip }) => skip(hasFailed, 'an earlier step has failed'))

  afterEach(({ task }) => {
    if (task.result?.state !== 'fail') return
    hasFailed = true
    process.stderr.write(site.logTails())
  })

  afterAll(() => opened.disposeAsync())

  it('runs from copied files', async () => {
    for (const name of [...MACHINES, 'ap']) await install(site.machine(name), join(site.folder, 'new'))
    await writeFile(path('us', 'topology.yaml'), topologyText())
    await done('us', `cp -r topology.yaml ../new/regions/wan etc && mkdir -p etc/postgres/shop`)
    await done('us', `cd etc/postgres/shop && echo of-the-agent >password && echo '"app" "${APP_PASSWORD}"' >users`)
    for (const line of ['region render', 'certs init', 'certs issue', 'certs issue us-east --client admin'])
      await done('us', `meridian ${line}`)
    await done('eu', 'cp -r ../us/etc/* etc')
    await done('w', 'cp -r ../us/etc/us-west etc')
    for (const name of MACHINES) await done(name, `cp -r ../us/state/certs/issued/${REGIONS[name]} etc/tls`)

    await site.database('eu').query(`alter role postgres password '${adminPassword('us')}'`, 'postgres')
    await done('us', `meridian postgres inspect '${url('postgres', 'us')}' --tenant organizations --out shop.yaml`)
    const urls = ['us', 'eu'].map(
      (name) => `'${url('agent', name)}&password_file=/etc/meridian/postgres/shop/password'`,
    )
    const adopt = `meridian postgres adopt ${urls.join(' ')} --tables shop.yaml --admin postgres --yes --json`
    expect(await ended('us', adopt)).toMatchObject({ out: expect.stringContaining('needs-restart') })
    for (const name of ['us', 'eu']) await site.database(name).restart()
    expect(await ended('us', adopt)).toMatchObject({ out: expect.stringContaining('needs-agents') })
    await Promise.all(MACHINES.map(start))
    await useCertificate('copied', 'state/certs/issued/clients/admin')
    await eventually(adopt)
    await eventually('meridian status')
    writer = new LedgerWriter(site.machine('app'), 'direct', { host: 'db.us', port: 5432, ca: '/etc/ssl/db-ca.crt' }, 7)
    await writer.settled()
  })

  it('enrolls its machines and records its topology, and no write fails', async () => {
    await done('w', 'cp ../us/etc/topology.yaml etc')
    await done('us', 'meridian certs enroll us-east')
    for (const name of MACHINES) {
      if (name !== 'us') await done(name, (await done('us', `meridian token --machine ${REGIONS[name]}`)).out)
      await stop(name)
      await start(name)
      await eventually('meridian status')
    }
    await useCertificate('renewed', 'state/tls/admin')
    await done('us', 'meridian topology apply')
    await waitFor('all to follow', () => MACHINES.every((name) => existsSync(path(name, 'etc/FOLLOWS'))), PATIENCE)

    await done('us', `meridian topology show >next.yaml && echo 'tls: { life: 1h }' >>next.yaml`)
    await done('us', 'meridian topology apply next.yaml')
    const files = globSync(path('*', 'etc/tls/*/tls.crt'))
    expect(files.length).toBeGreaterThan(12)
    const isRenewed = (file: string): boolean =>
      new X509Certificate(readFileSync(file)).validToDate.getTime() <= Date.now() + 3_600_000
    await waitFor('new certificates', () => files.every(isRenewed), PATIENCE)
    await eventually('meridian certs status us-east')
    expect(await writer.settled()).toEqual([])
  })

  it('lets a region join without a restart, and moves a tenant there', async () => {
    const processes = () =>
      Promise.all(MACHINES.map(async (name) => childrenOf((await supervisor(name)) ?? Number.NaN)))
    const before = await processes()
    const printed = (await done('us', 'meridian token')).out.trim()
    const line = `${printed.replace('REGION', 'ap-south').replace('ADMIN@HOST', 'postgres@db.ap')} --yes`
    expect((await ended('ap', `chmod a-w etc; ${line}; chmod u+w etc`)).err).toContain(
      'keeps files in /etc/meridian/tls',
    )
    expect(await ended('ap', line)).toMatchObject({ code: 6, out: expect.stringContaining('Restart the server') })
    await site.database('ap').restart()
    await done('ap', line)
    await done('ap', 'meridian tenant move shop/42 --to ap-south')
    await waitFor('the new owner has opened its fence', async () => {
      await site.database('ap').query(`insert into orders (organization_id, entry) values (42, 'moved')`)
      return true
    })
    await eventually('meridian status')
    expect(await processes()).toEqual(before)
    expect(await writer.settled()).toEqual([])
    await writer.stop()
    const stored = await site.database('us').query<{ entry: string }>('select entry from orders')
    expect(new Set(writer.acknowledged).difference(new Set(stored.map(({ entry }) => entry)))).toEqual(new Set())
  })

  it('region check tries the databases, and names a broken path between two of them', async () => {
    const check = async (on: string, region = '') => {
      const { code, out } = await ended(on, `meridian region check ${region} --json`)
      const { findings } = JSON.parse(out) as { findings: Finding[] }
      const rows = findings.filter((each) => /^(database|streams) /.test(each.check))
      return {
        code,
        checks: new Set(rows.map((each) => each.check)).size,
        failures: rows.filter(({ verdict }) => verdict === 'failure'),
      }
    }
    expect(await check('ap')).toMatchObject({ checks: 6, failures: [] })
    await site.cut('db.eu', 'db.ap')
    expect(await check('us', 'us-east')).toMatchObject({
      code: 6,
      failures: [
        { check: 'streams to eu-west-shop-agent', text: expect.stringContaining('db.ap') },
        { check: 'streams to ap-south-shop-agent', text: expect.stringContaining('db.eu') },
      ],
    })
    await site.heal()
    await site.cut('us', 'db.ap')
    expect(await check('us', 'us-east')).toMatchObject({
      code: 6,
      failures: [{ check: 'database of ap-south-shop-agent' }],
    })
  })
})

const path = (machine: string, below: string): string => join(site.folder, machine, below)
const url = (role: string, name: string): string => `postgres://${role}@db.${name}/shop?sslrootcert=/etc/ssl/db-ca.crt`

function topologyText(): string {
  const regions = MACHINES.map((name) => {
    const [id, { address }] = [REGIONS[name], site.machine(name)]
    const work =
      name === 'w'
        ? 'witness: true'
        : `servers: 1, etcdMembers: 1, postgres: [{ pool: shop, url: '${url('agent', name)}' }]`
    return `  - { id: ${id}, zones: [${id}-a], address: ${address}, listen: ${address}, ${work} }\n`
  })
  return `name: meridian\nwan: wan/aws.yaml\nregions:\n${regions.join('')}`
}

const begin = (on: string, line: string) => site.machine(on).begin(line, { PGPASSWORD: adminPassword(on) })
const ended = (on: string, line: string): Promise<Ended> => outputOf(begin(on, line)).ended
const done = (on: string, line: string): Promise<Ended> => succeeded(begin(on, line))
const eventually = (line: string): Promise<Ended> =>
  waitFor(line, () => done('us', line), { ...PATIENCE, everyMs: 3000 })
const supervisor = (name: Machine): Promise<number | undefined> =>
  lockHolder(path(name, `state/regions/${REGIONS[name]}`))

const useCertificate = (name: string, folder: string): Promise<Ended> =>
  done(
    'us',
    `meridian context add ${name} --server ${site.machine('us').address}:24020 --tls ${folder} && meridian context use ${name}`,
  )

async function start(name: Machine): Promise<void> {
  site.machine(name).begin(`exec setsid meridian region up ${REGIONS[name]} >>state/region-up.log 2>&1`)
  await waitFor(`${name} to start`, () => supervisor(name), PATIENCE)
}

async function stop(name: Machine): Promise<void> {
  process.kill((await supervisor(name)) ?? Number.NaN, 'SIGTERM')
  await waitFor(`${name} to stop`, async () => (await supervisor(name)) === undefined, PATIENCE)
}
