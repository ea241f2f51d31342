import { existsSync, readFileSync } from 'node:fs'
import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { outputOf } from '@meridian/chaos/drills'
import type { Ended } from '@meridian/chaos/drills'
import { waitFor, whyNoHosts } from '@meridian/testkit'
import type { HostProcess } from '@meridian/testkit'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { adminPassword, APP_PASSWORD, startBareMachines, succeeded } from '../../support/bare-machines.ts'
import { install, unpack } from '../../support/installations.ts'
import { LEDGER_SCHEMA } from '../../support/ledger.ts'

// Loses and replaces each kind of machine, on hosts of their own. The only backup is a copy of `certs/` from just after `init`.
// The tests share one cluster, in this order.

const MACHINES = ['us', 'us2', 'us3', 'eu', 'eu2', 'eu3', 'w', 'w2']
const STEP_MS_MAX = 900_000
/** The mistyped region keeps the second slot of ports. */
const EU_PROXY = 24_206

const forbidden = await whyNoHosts()
const opened = new AsyncDisposableStack()
let site: Awaited<ReturnType<typeof startBareMachines>>
let [first, written, hasFailed] = ['us', 0, false]

const url = (name: string): string => `'postgres://postgres@db.${name}/shop?sslrootcert=/etc/ssl/db-ca.crt'`
const INIT = `init ${url('us')} --region us-east --tenant organizations --yes`
const RESTORE = 'machine restore ../us/backup --yes'

describe.skipIf(forbidden !== '')(`lost machines${forbidden}`, { timeout: STEP_MS_MAX }, () => {
  beforeAll(async () => {
    // Nothing runs on `nat`. Its address stands for a public one that does not lead back to its machine.
    site = opened.use(await startBareMachines([...MACHINES, 'nat'], ['us', 'eu']))
    await unpack(join(site.folder, 'program'))
    for (const name of MACHINES) await install(site.machine(name), join(site.folder, 'program'))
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

  it('a lone machine behind a NAT is restored from the backup and its database', async () => {
    await withRestart('us', `${INIT} --address ${address('nat')}`)
    await succeeded(site.machine('us').begin('cp -a state/certs backup'))
    await serves('us')
    const restore = `${RESTORE} --database ${url('us')} --address ${address('nat')}`
    await refused('us2', restore, 'is still used by meridian_shop')
    await lose('us')
    await refused('us', INIT, 'meridian machine restore')
    await done('us', restore)
    await serves('us')
  })

  it('a lone machine changes its address', async () => {
    await done('us', `${INIT} --address ${address('us')}`)
    await serves('us')
  })

  it('mistyped joins are undone', async () => {
    await withRestart('eu', `${await invitation()} --region eu-wset --database ${url('eu')}`)
    await refused('eu', 'machine reset --yes', 'meridian machine remove eu-wset/h1')
    await done('us', 'machine remove eu-wset --keep-root --yes')
    await done('eu', 'machine reset --yes')
    await done('eu', `postgres uninstall ${url('eu')} --force --yes`)
    await site.database('eu').query('drop database shop with (force)', 'postgres')
    await done('eu', `${await invitation()} --region eu-west --database ${url('eu')}`)

    await done('us2', await invitation('--host-of us-east'))
    await done('us', 'machine remove us-east/h2 --keep-root --yes')
    await done('us2', 'machine reset --yes')
  })

  it('before the witness has joined, a restore starts no second global tier', async () => {
    await site.machine('us').powerOff()
    const { code, out } = await ended('us3', `${RESTORE} --from ${address('eu')} --address ${address('us')}`)
    expect([code, out]).toEqual([6, expect.stringContaining('nothing was started')])
    await lose('us3')
    begin('us', 'region up >>state/region-up.log 2>&1')
    await serves('us')
  })

  it('the witness joins, and a tenant moves', async () => {
    await done('w', `${await invitation('--witness')} --region us-west --witness`)
    expect(enrolled()).toEqual(['eu-west/h1', 'us-east/h1', 'us-west'])
    await done('us', 'range policy shop --max-lag 30s')
    await done('us', 'tenant move shop/42 --to eu-west')
    await serves('us')
  })

  it('the first machine is restored at another address after a takeover, despite kills', async () => {
    const restore = `${RESTORE} --from ${address('eu')}`
    await refused('us2', restore, 'us-east/h1 still runs')
    await refused('us', `${INIT} --address ${address('nat')}`, 'other machines know this one')
    await site.machine('us').powerOff()
    // Only the owner's fence lets a direct write through.
    const touch = 'update organizations set name = name where id = 7 returning id'
    const isTakenOver = async (): Promise<boolean> => (await site.database('eu').query(touch)).length === 1
    await waitFor('the takeover', isTakenOver, { timeoutMs: 180_000, everyMs: 500 })
    await refused('us2', `${RESTORE} --database ${url('us')}`, 'shares its tenants with another region')
    await done('us2', `${restore} --dry-run`)
    expect(existsSync(state('us2', 'certs'))).toBe(false)
    for (const file of ['certs/root.key', 'machine.json', 'regions/us-east/h1/lock']) await killAt('us2', restore, file)
    await done('us2', restore)
    first = 'us2'
    expect(enrolled()).toEqual(['eu-west/h1', 'us-east/h1', 'us-west'])
    await done('us2', 'region return us-east')
    await serves('us2')
  })

  it('the former first machine does no harm if it starts again', async () => {
    begin('us', 'region up >/dev/null 2>&1')
    const grep = 'grep -q "permanently removed" state/regions/us-east/h1/logs/us-east-etcd-global.log'
    await eventually('its voter to be turned away', () => site.machine('us').begin(grep))
    await serves('us2')
    await lose('us')
  })

  it('the first machine is restored at the same address, while a second host keeps its region alive', async () => {
    await done('us3', await invitation('--host-of us-east'))
    await lose('us2')
    await done('us2', `${RESTORE} --from ${address('us3')}`)
    await done('us2', 'region return us-east')
    await serves('us3')
  })

  it('the witness is replaced at another address', async () => {
    const command = await invitation('--machine us-west')
    await refused('w2', command, 'us-west still runs')
    await lose('w')
    await done('w2', command)
    await serves('us2')
  })

  it("the second region's machine is replaced, and opens a tenant that has no standby", async () => {
    await done('us2', 'replication set shop/42 --standbys none')
    await lose('eu')
    await done('eu', await invitation('--machine eu-west/h1'))
    await done('eu', 'replication set shop/42 --standbys us-east')
    await serves('eu')
  })

  it("a further host is replaced, with its member of the region's etcd", async () => {
    for (const name of ['eu2', 'eu3']) await done(name, await invitation('--host-of eu-west'))
    await refused('us2', 'machine remove eu-west/h3 --yes', 'which the region needs')
    await lose('eu3')
    await done('eu3', await invitation('--machine eu-west/h3'))
    await serves('eu3')
  })
})

const address = (name: string): string => site.machine(name).address
const state = (name: string, path = ''): string => join(site.machine(name).home, 'state', path)

const begin = (on: string, line: string): HostProcess =>
  site.machine(on).begin(`exec meridian ${line}`, { PGPASSWORD: adminPassword(/@db\.(\w+)/.exec(line)?.[1] ?? 'none') })
const ended = (on: string, line: string): Promise<Ended> => outputOf(begin(on, line)).ended
const done = (on: string, line: string): Promise<Ended> => succeeded(begin(on, line))

async function refused(on: string, line: string, reason: string): Promise<void> {
  const { code, err } = await ended(on, line)
  expect([code === 0, err]).toEqual([false, expect.stringContaining(reason)])
}

/** The first run asks for a restart of the machine's database. */
async function withRestart(on: string, line: string): Promise<void> {
  expect(await ended(on, line)).toMatchObject({ code: 6 })
  await site.database(on).restart()
  await done(on, line)
}

async function invitation(options = ''): Promise<string> {
  const { token } = JSON.parse((await done(first, `token ${options} --json`)).out) as { token: string }
  return `join --token ${token} --yes`
}

function enrolled(): string[] {
  const { machines } = JSON.parse(readFileSync(state(first, 'certs/machines.json'), 'utf8')) as {
    machines: { name: string }[]
  }
  return machines.map(({ name }) => name).toSorted()
}

async function lose(name: string): Promise<void> {
  await site.machine(name).powerOff()
  for (const each of [...(await readdir(state(name))), '../.config'])
    await rm(state(name, each), { recursive: true, force: true })
}

/** Kills the command when it has written this file. */
async function killAt(on: string, line: string, file: string): Promise<void> {
  const child = begin(on, line)
  const output = outputOf(child)
  const giveUp = () => (child.exitCode === null ? undefined : output.text.err)
  await waitFor(file, () => existsSync(state(on, file)), { timeoutMs: 180_000, everyMs: 20, giveUp })
  child.kill('SIGKILL')
  await output.ended
}

async function eventually(what: string, start: () => HostProcess): Promise<string> {
  let last: Ended | undefined
  const options = { timeoutMs: 180_000, everyMs: 3000, diagnose: () => `${last?.out}${last?.err}` }
  await waitFor(what, async () => (last = await outputOf(start()).ended).code === 0, options)
  return last?.out ?? ''
}

/** Writes through a machine's proxy, which must verify with the backup's root. @returns how many entries the tenant has */
async function write(on: string, tenant: number): Promise<number> {
  const proxy = `host=${on === 'us' && written < 3 ? '127.0.0.1' : address(on)} port=${on.startsWith('us') ? 24_006 : EU_PROXY}`
  const login = `${proxy} user=app dbname=shop/${tenant} sslmode=verify-full sslrootcert=../us/backup/root.crt`
  const sql = `insert into orders (organization_id, entry) values (${tenant}, '${written}');
    select count(distinct entry) from orders where organization_id = ${tenant}`
  const psql = () => site.machine(on).begin(`psql -XAtq '${login}' -c "${sql}"`, { PGPASSWORD: APP_PASSWORD })
  return Number(await eventually(`a write of tenant ${tenant}`, psql))
}

/** Both tenants take a write and have all earlier ones, and the cluster is healthy. */
async function serves(on: string): Promise<void> {
  written += 1
  expect([await write(on, 7), await write(on, 42)]).toEqual([written, written])
  await eventually('status to exit with 0', () => begin(on, 'status'))
}
