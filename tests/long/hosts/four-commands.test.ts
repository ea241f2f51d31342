import { X509Certificate } from 'node:crypto'
import { existsSync, globSync, readFileSync, readlinkSync } from 'node:fs'
import { readdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { outputOf } from '@meridian/chaos/drills'
import { waitFor, whyNoHosts } from '@meridian/testkit'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { parseDocument } from 'yaml'
import { adminPassword, startBareMachines } from '../../support/bare-machines.ts'
import { install, nextPatch, unpack } from '../../support/installations.ts'
import { LEDGER_SCHEMA } from '../../support/ledger.ts'
import type { LedgerWriter } from '../../support/ledger.ts'
import { manualOperator } from '../../support/manual-operator.ts'
import type { Typed } from '../../support/manual-operator.ts'

// Types the commands of docs/operating/deploy.md on hosts of their own, with the installed archive, while an application
// writes. It adds only the tokens and --yes. The tests share one cluster, in this order. day-two.test.ts types the
// remaining sections.

const MACHINES = ['us', 'eu', 'w', 'ap', 'us2']
const STEP_MS_MAX = 600_000

const forbidden = await whyNoHosts()
const opened = new AsyncDisposableStack()
let site: Awaited<ReturnType<typeof startBareMachines>>
const { typing, machines, ledger } = manualOperator(
  () => site,
  ['Change roles', 'Rotate the root', 'Restore the first'],
)
const { untyped, placeholders: tokens, next, begin, ended, done, tokensIn, restartFor, healthy } = typing
const { state, supervisor, processes, proxyOf } = machines
const { writers, unexpected, write, stopWriters, expectFailures } = ledger
let direct: LedgerWriter
let hasFailed = false

describe.skipIf(forbidden !== '')(`the manual's way in and out${forbidden}`, { timeout: STEP_MS_MAX }, () => {
  beforeAll(async () => {
    site = opened.use(await startBareMachines([...MACHINES, 'app'], ['us', 'eu', 'ap']))
    await unpack(join(site.folder, 'first'))
    for (const name of MACHINES) await install(site.machine(name), join(site.folder, 'first'))
    await site.database('us').query('create database shop', 'postgres')
    await site.database('us').query(LEDGER_SCHEMA)
    await typing.storePasswords()
    direct = write('direct', { host: 'db.us', port: 5432, ca: '/etc/ssl/db-ca.crt' }, 7)
    await expectFailures()
  }, STEP_MS_MAX)

  beforeEach(({ skip }) => skip(hasFailed, 'an earlier step has failed'))

  afterEach(({ task }) => {
    if (task.result?.state !== 'fail') return
    hasFailed = true
    process.stderr.write(site.logTails())
  })

  afterAll(() => opened.disposeAsync())

  it('init changes nothing in a dry run, needs one restart, and goes on after kills', async () => {
    const init = next('meridian init')
    const planned = await done(init, '--dry-run --json')
    expect(JSON.parse(planned.out)).toMatchObject({ state: 'planned', address: site.machine('us').address })
    expect((await ended(init, '')).err).toContain('confirm with --yes')
    expect(await readdir(state('us'))).toEqual([])
    expect(await site.database('us').query(`select from pg_roles where rolname ~ '^meridian'`)).toEqual([])

    await restartFor(init, 'us')
    await expectFailures(direct)
    await killWhen(
      init,
      async () => (await site.database('us').query(`select from pg_tables where schemaname = 'meridian'`)).length > 0,
    )
    await killWhen(init, () => existsSync(state('us', 'certs/root.crt')))
    await killWhen(init, async () => (await supervisor('us')) !== undefined)
    const { out } = await done(init)
    const [region, witness] = tokensIn(out)
    tokens.set('T1', region ?? '').set('T2', witness ?? '')
    expect(out).toContain(`the proxy, ${site.machine('us').address}:24006`)
    write('moving', proxyOf('us', 24_006), 42)
    await expectFailures()
  })

  it('join refuses a wrong and an expired token, and leaves nothing behind', async () => {
    const witness = (token: string) =>
      ended({ on: 'w', line: `meridian join --token ${token} --region us-west --witness` })
    const [brief = ''] = tokensIn((await done({ on: 'us', line: 'meridian token --witness --life 1s' }, '')).out)
    const good = tokens.get('T2') ?? ''
    const changed = (at: number): string =>
      `${good.slice(0, at)}${good.at(at) === 'a' ? 'b' : 'a'}${good.slice(at).slice(1)}`
    for (const wrong of ['nonsense', changed(-5), changed(Math.floor(good.length / 2))]) {
      const { code, err } = await witness(wrong)
      expect([code === 0, err]).toEqual([false, expect.stringContaining('meridian token')])
    }
    expect((await witness(brief)).err).toContain('expired')
    expect(await readdir(state('w'))).toEqual([])
  })

  it('a second region joins, also after kills, and its token works only once', async () => {
    const command = next('meridian join')
    expect(JSON.parse((await done(command, '--dry-run --json')).out)).toMatchObject({ state: 'planned', host: 'h1' })
    const mistyped = async (from: RegExp, to: string) =>
      (await ended({ on: 'eu', line: command.line.replace(from, to) })).err
    expect(await mistyped(/\?sslrootcert=[^']+/, '')).toContain('Add sslrootcert=FILE to the URL')
    expect(await mistyped(/db\.eu/, 'db.eu:5433')).toContain('ECONNREFUSED')
    expect(await readdir(state('eu'))).toEqual([])
    await killWhen(command, () => existsSync(state('eu', 'certs/root.crt')))
    await killWhen(
      command,
      async () =>
        (await site.database('eu').query(`select from pg_database where datname = 'shop'`, 'postgres')).length > 0,
    )
    await restartFor(command, 'eu')
    await killWhen(command, () => readFileSync(state('us', 'cluster/topology.yaml'), 'utf8').includes('eu-west'))
    expect((await done(command)).out).toContain('1 voter: us-east')
    expect((await ended({ ...command, on: 'ap' })).err).toContain('used')
    await expectFailures()
  })

  it('the witness brings three voters, and a tenant moves', async () => {
    expect((await done(next('meridian join'))).out).toContain('3 voters: us-east, eu-west, us-west')
    await done(next('meridian tenant move'), '')
    write('moved', proxyOf('eu', 24_106), 42)
    await expectFailures()
    await expectOwner('eu', 42)
    await healthy('eu')
  })

  it('a fourth region and a further host join, and nothing restarts', async () => {
    const before = await Promise.all(['us', 'eu', 'w'].map(processes))
    tokens.set('T3', tokensIn((await done(next('meridian token'), '')).out)[0] ?? '')
    const region = next('meridian join')
    await restartFor(region, 'ap')
    // As if the restart had come after the hour for which the token gives a certificate.
    await rm(state('ap', 'tls/admin/tls.crt'))
    expect((await done(region)).out).toContain('This machine runs meridian-machine.service')
    tokens.set('T4', tokensIn((await done(next('meridian token'), '')).out)[0] ?? '')
    expect((await done(next('meridian join'))).out).toContain('us-east/h2 has joined')
    write('far', proxyOf('us2', 24_006), 43)
    await expectFailures()
    await done({ on: 'ap', line: 'meridian tenant move shop/43 --to ap-south' }, '')
    await expectFailures()
    await expectOwner('ap', 43)
    expect(await Promise.all(['us', 'eu', 'w'].map(processes))).toEqual(
      before.map((pids) => expect.arrayContaining(pids)),
    )
    await healthy('us2')
  })

  it('no password is in a process, a log or the topology', async () => {
    const secrets = [
      ...['us', 'eu', 'ap'].map(adminPassword),
      readFileSync(state('us', 'postgres/shop/password'), 'utf8').trim(),
    ]
    const pids = (await Promise.all(MACHINES.map(processes))).flat()
    const files = [
      ...globSync('*/{log,state/*.{log,json},state/cluster/**/*.*,state/regions/**/logs/*.log}', {
        cwd: site.folder,
      }).map((file) => join(site.folder, file)),
      ...pids.flatMap((pid) => [`/proc/${pid}/cmdline`, `/proc/${pid}/environ`]),
    ]
    expect(files.length).toBeGreaterThan(60)
    expect(files.filter((file) => secrets.some((secret) => readFileSync(file, 'utf8').includes(secret)))).toEqual([])
    expect(existsSync(state('w', 'postgres'))).toBe(false)
  })

  it('every machine restarts with a new version, and only the sessions of its proxy end', async () => {
    const [first, second] = [join(site.folder, 'first'), join(site.folder, 'second')]
    const version = await nextPatch(first, second)
    const through: Record<string, string> = { us: 'moving', eu: 'moved', us2: 'far' }
    for (const name of MACHINES) {
      await install(site.machine(name), second)
      if (name === 'ap') await done({ on: name, line: 'meridian join' })
      process.kill((await supervisor(name)) ?? Number.NaN, 'SIGTERM')
      await waitFor(`${name} to stop`, async () => (await supervisor(name)) === undefined, { timeoutMs: 120_000 })
      await start(name)
      await healthy('eu')
      await expectFailures(...writers.values().filter((writer) => writer.name === through[name]))
    }
    const programs = (await Promise.all(MACHINES.map(processes))).flat().map((pid) => readlinkSync(`/proc/${pid}/exe`))
    expect(new Set(programs)).toEqual(
      new Set(['node', 'etcd', 'nats-server'].map((name) => join(second, 'libexec', name))),
    )
    const { out } = await done({ on: 'us', line: 'meridian upgrade status --json' }, '')
    expect(new Set(out.match(/(?<="version": ?")[^"]+/g))).toEqual(new Set([version]))
    await rm(first, { recursive: true })
  })

  it('certificates that live for a minute renew by themselves', async () => {
    const topology = parseDocument(readFileSync(state('us', 'cluster/topology.yaml'), 'utf8'))
    topology.setIn(['tls', 'life'], '1m')
    await writeFile(join(site.machine('us').home, 'topology.yaml'), String(topology))
    await done({ on: 'us', line: 'meridian topology apply topology.yaml' }, '')
    const ends = (): number[] =>
      globSync('*/state/tls/*/tls.crt', { cwd: site.folder })
        .filter((file) => !file.includes('/admin/'))
        .map((file) => new X509Certificate(readFileSync(join(site.folder, file))).validToDate.getTime())
    await waitFor('short lives', () => ends().every((end) => end <= Date.now() + 60_000), {
      timeoutMs: 120_000,
      everyMs: 500,
    })
    const firstEnd = Math.max(...ends())
    await waitFor('two generations to expire', () => Math.min(...ends()) > firstEnd + 75_000, {
      timeoutMs: 240_000,
      everyMs: 500,
    })
    await healthy('us')
    await expectFailures()
  })

  it('without any process of Meridian, a person forces the database open, and the cluster comes back', async () => {
    // By default, writes would go on for five minutes.
    await done({ on: 'us', line: 'meridian range policy shop --failover manual --budget 20s' }, '')
    await healthy('us')
    await Promise.all(MACHINES.map((name) => site.machine(name).powerOff()))
    await direct.refused('NO_REGION_LEASE')
    await done(next('meridian postgres force-open'), '')
    await direct.settled()
    const expiry = (name: string): number =>
      new X509Certificate(readFileSync(state(name, 'tls/admin/tls.crt'))).validToDate.getTime()
    await waitFor('the certificates to expire', () => Date.now() > expiry('us'), { timeoutMs: 90_000, everyMs: 500 })
    await Promise.all(MACHINES.map(start))
    await healthy('us')
    await expectFailures(...writers.values().filter((writer) => writer !== direct))
  })

  it('the application leaves, and has every acknowledged write', async () => {
    await done({ on: 'us', line: 'meridian tenant move shop/43 --to us-east' }, '')
    await done(next('meridian tenant move'), '')
    await done(next('meridian replication set'), '')
    await stopWriters(...writers.values().filter((writer) => writer !== direct))
    const { out } = await typing.doneSoon(next('meridian postgres uninstall'))
    expect(out).toContain('run uninstall for db.ap:5432/shop too')
    await Promise.all(MACHINES.map((name) => site.machine(name).powerOff()))
    await stopWriters(direct)

    expect(await site.database('us').query(`select from pg_namespace where nspname = 'meridian'`)).toEqual([])
    await ledger.expectWholeLedger()
    expect(untyped).toEqual([])
  })

  it('no other step has failed a write', () => {
    expect(unexpected).toEqual([])
  })
})

/** Kills the command when it has come that far. It may be faster, and end by itself. */
async function killWhen(command: Typed, hasCome: () => boolean | Promise<boolean>): Promise<void> {
  const child = begin(command)
  const output = outputOf(child)
  const giveUp = () => ([null, 0, 6].includes(child.exitCode) ? undefined : output.text.err)
  await waitFor('the moment for a kill', hasCome, {
    timeoutMs: 180_000,
    everyMs: 50,
    giveUp,
    diagnose: () => output.text.out,
  })
  child.kill('SIGKILL')
  await output.ended
}

/** As a service manager does. Linux shares the CPU among sessions, and in that of the test the keeper would starve. */
async function start(name: string): Promise<void> {
  if (name === 'ap') await done({ on: name, line: 'systemctl enable --now meridian-machine.service' }, '')
  else site.machine(name).begin('exec setsid meridian region up >>state/region-up.log 2>&1')
  await waitFor(`${name} to start`, () => supervisor(name), { timeoutMs: 120_000 })
}

/** Only the owner's fence lets a direct write through. */
async function expectOwner(owner: string, tenant: number): Promise<void> {
  const touch = (name: string) =>
    site.database(name).query(`update organizations set name = name where id = ${tenant} returning id`)
  expect(await touch(owner)).toHaveLength(1)
  await expect(
    site.database('us').query(`insert into orders (organization_id, entry) values (${tenant}, 'stray')`),
  ).rejects.toThrow('NOT_LEADER')
}
