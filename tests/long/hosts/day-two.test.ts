import { readFileSync } from 'node:fs'
import { copyFile, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { outputOf } from '@meridian/chaos/drills'
import { waitFor, whyNoHosts } from '@meridian/testkit'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { APP_PASSWORD, startBareMachines, succeeded } from '../../support/bare-machines.ts'
import { install, unpack } from '../../support/installations.ts'
import { LEDGER_SCHEMA } from '../../support/ledger.ts'
import { manualOperator } from '../../support/manual-operator.ts'

// Types the routine operations of docs/operating/deploy.md on the manual's three machines. An application without retries
// writes through both proxies meanwhile, and verifies TLS with the copy of the root that it took after `init`. The tests share
// one cluster, in this order.

const MACHINES = ['us', 'eu', 'w']
const REGIONS = { us: { port: 24_006, tenant: 7 }, eu: { port: 24_106, tenant: 42 } }
const NEW_PASSWORD = 'a new password'
const STEP_MS_MAX = 600_000
const SLOWLY = { timeoutMs: 120_000, everyMs: 500 }

const forbidden = await whyNoHosts()
const opened = new AsyncDisposableStack()
let site: Awaited<ReturnType<typeof startBareMachines>>
const { typing, machines, ledger } = manualOperator(() => site, ['Add a region', 'If Meridian is down'])
const { placeholders, next, done, doneSoon } = typing
const { writers, write, stopWriters, expectFailures } = ledger
let serversBefore: string[]
let hasFailed = false

describe.skipIf(forbidden !== '')(`the manual's routine operations${forbidden}`, { timeout: STEP_MS_MAX }, () => {
  beforeAll(async () => {
    site = opened.use(await startBareMachines([...MACHINES, 'app'], ['us', 'eu']))
    await unpack(join(site.folder, 'program'))
    for (const name of MACHINES) await install(site.machine(name), join(site.folder, 'program'))
    await site.database('us').query('create database shop', 'postgres')
    await site.database('us').query(LEDGER_SCHEMA)
    await typing.storePasswords()
    serversBefore = await servers()
    placeholders
      .set('/var/lib/meridian/certs', machines.state('us', 'certs'))
      .set('/mnt/safe/certs', join(site.folder, 'safe'))
      .set('10.2.0.1', site.machine('eu').address)
  }, STEP_MS_MAX)

  beforeEach(({ skip }) => skip(hasFailed, 'an earlier step has failed'))

  afterEach(({ task }) => {
    if (task.result?.state !== 'fail') return
    hasFailed = true
    process.stderr.write(site.logTails())
  })

  afterAll(() => opened.disposeAsync())

  it('deploys, and moves a tenant', async () => {
    const init = next('meridian init')
    await typing.restartFor(init, 'us')
    const [region = '', witness = ''] = typing.tokensIn((await done(init)).out)
    placeholders.set('T1', region).set('T2', witness)
    await copyFile(machines.state('us', 'roots.pem'), proxy('us').ca)
    const second = next('meridian join')
    await typing.restartFor(second, 'eu')
    await done(second)
    await done(next('meridian join'))
    for (const [name, { tenant }] of Object.entries(REGIONS)) write(`${name}-first`, proxy(name), tenant)
    await done({ on: 'us', line: 'meridian range policy shop --max-lag 30s' }, '')
    await done(next('meridian tenant move'), '')
    await healthy('us')
    const roundTrips = async () => (await done({ on: 'us', line: 'meridian rtt --json' }, '')).out
    await waitFor('the round trip to the witness', async () => (await roundTrips()).includes('us-west'), SLOWLY)
    await expectFailures()
  })

  it('a new password works everywhere, and the old one nowhere', async () => {
    await done(next('psql'), '')
    await expectLogins('app', NEW_PASSWORD, 'written')
    await expectLogins('app', APP_PASSWORD, 'password authentication failed')
    // The application is deployed with its new password, and then the old instances end.
    const old = [...writers]
    for (const [name, { tenant }] of Object.entries(REGIONS))
      write(name, { ...proxy(name), password: NEW_PASSWORD, reconnects: true }, tenant)
    await stopWriters(...old)
  })

  it('a new role writes everywhere until it is locked', async () => {
    await done(next('psql'), '')
    await expectLogins('intern', 'another one', 'written')
    await done(next('psql'), '')
    await expectLogins('intern', 'another one', 'FATAL')
    await doneSoon(next('meridian postgres roles'), '')
    await expectLocked()
    await expectFailures()
  })

  it('the root is rotated', async () => {
    await done(next('meridian certs root add'), '')
    await done(next('cp'), '')
    for (const _ of MACHINES) await done(next('meridian certs root reload'), '')
    await doneSoon(next('meridian certs root switch'), '')
    await doneSoon(next('meridian certs root retire'), '')
    for (const _ of MACHINES) await done(next('meridian certs root reload'), '')
    const oldRoot = readFileSync(proxy('us').ca, 'utf8').trim()
    for (const on of MACHINES) {
      await waitFor(
        `${on} to follow`,
        () => !readFileSync(machines.state(on, 'certs/root.crt'), 'utf8').includes(oldRoot),
        SLOWLY,
      )
      await doneSoon({ on, line: 'meridian certs status' }, '')
    }
    await healthy('eu')
    await expectFailures()
  })

  it('the first machine is lost and restored, and only its own sessions fail', async () => {
    await site.machine('us').powerOff()
    for (const name of await readdir(machines.state('us'))) await rm(machines.state('us', name), { recursive: true })
    await rm(join(site.machine('us').home, '.config'), { recursive: true, force: true })
    const isTakenOver = async () => (await logIn('eu', 7, 'app', NEW_PASSWORD)).includes('written')
    const ownsTenant = `select where meridian.open_token('7') is not null`
    await waitFor(
      'the takeover',
      async () => (await site.database('eu').query(ownsTenant)).length > 0 && isTakenOver(),
      SLOWLY,
    )
    write('taken-over', { ...proxy('eu'), password: NEW_PASSWORD }, 7)

    await done(next('meridian machine restore'))
    await expectFailures(...writers.values().filter(({ name }) => name === 'us'))
    expect((await typing.ended({ on: 'us', line: 'meridian status' }, '')).out).toContain('region return us-east')
    await done(next('meridian region return'), '')
    expect(await site.database('us').query(ownsTenant)).toHaveLength(1)
    await healthy('us')
    await expectLocked()
    await done({ on: 'us', line: 'meridian token' }, '')
    await expectFailures()
  })

  it('the application leaves with every acknowledged write, and both servers are as they were', async () => {
    await done(next('meridian tenant move'), '')
    await done(next('meridian replication set'), '')
    await stopWriters(...writers)
    const direct = write('direct', { host: 'db.us', port: 5432, ca: '/etc/ssl/db-ca.crt', password: NEW_PASSWORD }, 42)
    const { out } = await doneSoon(next('meridian postgres uninstall'))
    for (const on of MACHINES) await done({ on, line: 'meridian machine reset --force' })
    const [forUs = '', forEu = ''] = out.match(/(^ {2}.*\n)+/gm) ?? []
    await administer('us', 'shop', `${forUs}drop role intern;`)
    await administer('eu', 'shop', forEu)
    await administer('eu', 'postgres', /(?<=run: ).*/.exec(forEu)?.[0] ?? '')
    await stopWriters(direct)
    await ledger.expectWholeLedger()
    for (const name of Object.keys(REGIONS)) await site.database(name).restart()
    expect(await servers()).toEqual(serversBefore)
    expect(typing.untyped).toEqual([])
  })

  it('no other step has failed a write', () => {
    expect(ledger.unexpected).toEqual([])
  })
})

async function healthy(on: string): Promise<void> {
  const status = async () => (await typing.ended({ on, line: 'meridian status' }, '')).out
  await expect.poll(status, { timeout: 180_000, interval: 3_000 }).toMatch(/^All is well/)
}

const proxy = (name: string) => ({
  ...machines.proxyOf(name, REGIONS[name].port),
  ca: join(site.machine('app').home, 'roots.pem'),
})

/** Logs in to a proxy with psql, and writes a tenant. Returns what psql prints. */
async function logIn(name: string, tenant: number, user: string, password: string): Promise<string> {
  const { host, port, ca } = proxy(name)
  const target = `host=${host} port=${port} dbname=shop user=${user} sslmode=verify-full sslrootcert=${ca}`
  const line = `psql '${target}' -qAtc "update organizations set name = name where id = ${tenant} returning 'writ' || 'ten'" 2>&1`
  return (await outputOf(site.machine('app').begin(line, { PGPASSWORD: password })).ended).out
}

/** Waits for this answer from each proxy, for the tenant of each region. */
async function expectLogins(user: string, password: string, answer: string): Promise<void> {
  for (const name of Object.keys(REGIONS))
    for (const { tenant } of Object.values(REGIONS))
      await expect.poll(() => logIn(name, tenant, user, password), { timeout: 60_000, interval: 500 }).toContain(answer)
}

async function expectLocked(): Promise<void> {
  const sql = `select rolcanlogin from pg_roles where rolname = 'intern'`
  for (const name of Object.keys(REGIONS))
    expect(await site.database(name).query(sql)).toEqual([{ rolcanlogin: false }])
}

async function administer(name: string, database: string, script: string): Promise<string> {
  const line = `printf %s "$SCRIPT" | psql -h "$HOME" -U postgres -qAt -v ON_ERROR_STOP=1 ${database}`
  return (await succeeded(site.machine(`db.${name}`).begin(line, { SCRIPT: script }))).out
}

/** The schemas, roles, settings, slots and origins of each server. */
function servers(): Promise<string[]> {
  const script = `\\! pg_dumpall -h "$HOME" -U postgres --schema-only --no-role-passwords | grep -v 'restrict '
    select name, setting from pg_settings; table pg_replication_slots; table pg_replication_origin;`
  return Promise.all(
    Object.keys(REGIONS).map(async (name) => {
      const state = await administer(name, 'postgres', script)
      expect(state).toContain('cluster dump complete')
      return state
    }),
  )
}
