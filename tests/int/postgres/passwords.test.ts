import { scramSecret } from '@meridian/postgres/adopt'
import type { HomeLogin } from '@meridian/postgres/roles'
import { TEST_PASSWORD } from '@meridian/postgres/testing'
import pg from 'pg'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { Users } from '../../../packages/postgres-proxy/src/index.ts'
import type { ProxyOptions } from '../../../packages/postgres-proxy/src/index.ts'
import { failure, one } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { CODE, proxyOf, startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

// What open sessions see while their role changes. `us` is the home, and tenant 57 is restricted to `eu`. Each test has a
// role and a proxy of its own, and gives a change to the databases and the proxy one at a time.

const servers = sharedServers(2)
const stack = new AsyncDisposableStack()
const SECRETS = { first: scramSecret('first'), second: scramSecret('second') }
const AGENT = { user: 'meridian', password: TEST_PASSWORD }
const PAY = 'update accounts set balance = balance + 1 where tenant = 57'
const LOCK = 'select pg_advisory_xact_lock(1)'
let regions, admins
let lastId = 100

/** A transaction that writes a tenant in `eu` and a global row, so that its commit needs a further connection. */
async function signUp(app: pg.Client): Promise<string> {
  for (const sql of ['begin', PAY, `insert into people values (${++lastId})`]) await app.query(sql)
  return failure(app, 'commit')
}

async function start(site: 'us' | 'eu', options: Partial<ProxyOptions> = {}) {
  const [own, user] = [new AsyncDisposableStack(), `clerk_${++lastId}`]
  onTestFinished(() => own.disposeAsync())
  for (const admin of Object.values(admins))
    await admin.query(`create role ${user} login password '${SECRETS.first}' in role app`)
  let atHome: HomeLogin = { isLocked: false, validUntilMs: Infinity, secret: SECRETS.first, hasUnknownPassword: false }
  const users = new Users('', 'users').following(() => atHome)
  const { login } = await proxyOf(own, regions, site, 'passwords', undefined, undefined, {
    users: () => users,
    credentialsAt: () => Promise.resolve(AGENT),
    ...options,
  })
  return {
    user,
    alter: (at: 'us' | 'eu', change: string) => admins[at].query(`alter role ${user} ${change}`),
    tellProxy: (change: Partial<HomeLogin>): void => void (atHome = { ...atHome, ...change }),
    connect: async (password = 'first', database = 'shop/57'): Promise<pg.Client> => {
      const client = new pg.Client({ ...login, user, password, database }).on('error', () => {})
      await client.connect()
      return client
    },
  }
}

const endWatches = (admin: pg.Client) =>
  admin.query(`select pg_terminate_backend(pid, 60000) from pg_stat_activity where application_name = 'meridian proxy'`)

beforeAll(async () => {
  ;({ regions } = await startReading(stack, servers, { database: 'passwords' }))
  admins = { us: await regions.us.database.session('postgres'), eu: await regions.eu.database.session('postgres') }
  await regions.until('the restriction', () => regions.command('tenant restrict shop/57 --to eu'), MOVE_ABORTED)
  const isGone = async () => (await regions.us.sql('select from accounts where tenant = 57')).length === 0
  await regions.until('the copy is deleted', isGone)
  await regions.settled(0)
}, 400_000)
afterAll(() => stack.disposeAsync())

it.each([
  ['a new password', `password '${SECRETS.second}'`, { secret: SECRETS.second }],
  ['a lock', 'nologin', { isLocked: true }],
  ['a connection limit', 'connection limit 1', {}],
])('after %s, a session goes on in its database, also when the shared connections break', async (_, change, told) => {
  const { alter, tellProxy, connect } = await start('eu')
  const app = await connect()
  for (const site of ['us', 'eu'] as const) await alter(site, change)
  tellProxy(told)
  await endWatches(admins.eu)
  await regions.until('a commit', async () => {
    const outcome = await signUp(app).catch((error: Error) => app.query('rollback').then(() => error.message))
    return outcome === 'none'
  })
  expect(await signUp(app)).toBe('none')
})

it.each([
  ['an advisory lock at the home', 'eu', 'shop/57', LOCK],
  ['a global write', 'eu', 'shop/57', 'insert into people values (99)'],
  ['another tenant', 'us', 'shop', PAY],
  ['a probe', 'us', 'shop', `update accounts set balance = 0 where code = '${CODE[57]}'`],
] as const)('a session with a former password ends with 57P01 when it needs %s', async (_, site, database, sql) => {
  const { alter, tellProxy, connect } = await start(site)
  const app = await connect('first', database)
  const ended = new Promise((resolve) => app.once('end', resolve))
  for (const at of ['us', 'eu'] as const) await alter(at, `password '${SECRETS.second}'`)
  const outcome = failure(app, sql)
  tellProxy({ secret: SECRETS.second })
  expect(await outcome).toMatch(/^57P01 .*cannot log in: the password of user "clerk_\d+" has changed/)
  await ended
  await expect(connect('first', database)).rejects.toMatchObject({ code: '28P01' })
  expect(await failure(await connect('second', database), sql)).toBe('none')
})

it.each([
  ['the proxy', 'us', 'first', { secret: SECRETS.first }],
  ['the home', 'eu', 'second', { secret: SECRETS.second }],
] as const)('while %s lacks the new password, clients get 57P03 with that reason', async (_, ahead, password, told) => {
  const { alter, tellProxy, connect } = await start('eu', { limits: { holdMs: 6000, drainMs: 0 } })
  await alter(ahead, `password '${SECRETS.second}'`)
  tellProxy(told)
  const app = await connect(password)
  const reason = expect.stringContaining('the database and the proxy have different passwords')
  await Promise.all([
    expect(app.query(LOCK)).rejects.toMatchObject({ code: '57P03', message: reason }),
    expect(connect(password, 'shop/1')).rejects.toMatchObject({ code: '57P03', message: reason }),
  ])
  expect(await one(app, 'select 1')).toBe(1)
})

it('a statement and a login wait for a database that has yet to get the new password', async () => {
  const { alter, tellProxy, connect } = await start('eu')
  await alter('eu', `password '${SECRETS.second}'`)
  tellProxy({ secret: SECRETS.second })
  const [locked, connected] = [failure(await connect('second'), LOCK), connect('second', 'shop/1')]
  await connect('second')
  await alter('us', `password '${SECRETS.second}'`)
  expect([await locked, await one(await connected, 'select 1')]).toEqual(['none', 1])
})

it('where the role of the proxy is refused, it uses that of a session, and tells when that fails too', async () => {
  const credentialsAt = () => Promise.resolve({ ...AGENT, password: 'wrong' })
  const { user, alter, tellProxy, connect } = await start('eu', { credentialsAt })
  const app = await connect()
  await app.query(PAY)
  const watch = `select count(*)::int from pg_stat_activity where application_name = 'meridian proxy' and usename = $1`
  expect(await one(admins.eu, watch, [user])).toBe(1)

  await alter('eu', 'connection limit 1')
  expect(await signUp(app)).toMatch(/^57P03 .*the commit needs a second connection.*too many connections for role/)
  await alter('eu', `connection limit -1 password '${SECRETS.second}'`)
  tellProxy({ secret: SECRETS.second })
  expect(await signUp(app)).toMatch(/^57P01 .*has changed/)
  expect(await signUp(await connect('second'))).toBe('none')
})
