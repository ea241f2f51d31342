import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cp, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import { MeridianClient } from '@meridian/client'
import { silentLogger } from '@meridian/loop'
import { serverAccount, serverFile, serverFolder } from '@meridian/postgres'
import { TEST_PASSWORD } from '@meridian/postgres/testing'
import { freePort, serverProcess, tempDir, waitFor } from '@meridian/testkit'
import { regionId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { PostgresProxy, routesOf, Users } from '../../../packages/postgres-proxy/src/index.ts'
import { learnKeyspace } from '../../../packages/server/src/postgres-proxy/proxy-inputs.ts'
import { obtainPgBouncer, obtainPrisma, obtainPython, obtainRuby } from '../../support/applications/obtain.ts'
import type { Env } from '../../support/applications/obtain.ts'
import { startApplicationRegions, urlOf } from '../../support/applications/regions.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import type { PostgresRegions } from '../../support/postgres-regions.ts'
import { THIS_SOURCE } from '../../support/program.ts'

// The programs of `support/applications/recipes` use the code of the manual. In each round they ask for a name, and create that
// global user. Then, as tenant 11 and as tenant 21, they read the user and write a ticket. They ask before the write and the commit.

const servers = sharedServers(2)
const read = (path: string): Promise<string> => readFile(join(THIS_SOURCE.home, path), 'utf8')
const page = await read('docs/postgres/applications.md')
/** The blocks that begin with the name of a file. */
const files = new Map(
  Array.from(page.matchAll(/^```\w+\n(?:#|\/\/|;) (\S+)\n(.*?)^```/gms), ([, name = '', text = '']) => [name, text]),
)
const USERS = `"app" "${TEST_PASSWORD}"\n`
const SCHEMA = `create table users (id bigserial primary key, name text not null unique);
  create table tickets (id bigserial primary key, tenant bigint not null, user_id bigint not null references users)`

interface Recipe {
  readonly name: string
  readonly obtain: (project: string) => Promise<Env>
  readonly line: string
  readonly isPooled?: true
}

const RECIPES: readonly Recipe[] = [
  { name: 'Django', obtain: obtainPython, line: 'exec python3 django_rounds.py' },
  { name: 'Rails', obtain: obtainRuby, line: 'exec ruby rails_rounds.rb' },
  { name: 'Prisma', obtain: obtainPrisma, line: 'prisma generate >&2 && exec node prisma_rounds.mjs' },
  { name: 'SQLAlchemy', obtain: obtainPython, line: 'exec python3 sqlalchemy_rounds.py' },
  { name: 'PgBouncer', obtain: obtainPython, line: 'exec python3 sqlalchemy_rounds.py unprepared', isPooled: true },
]

it.for(RECIPES)('the recipe for $name writes each row once while its tenant moves', async (recipe) => {
  await using stack = new AsyncDisposableStack()
  const { path: cwd } = stack.use(await tempDir('meridian-recipe-'))
  await cp(join(THIS_SOURCE.home, 'tests/support/applications/recipes'), cwd, { recursive: true })
  for (const [name, text] of files) await writeFile(join(cwd, name), text)
  const env = await recipe.obtain(cwd)
  const regions = stack.use(
    await startApplicationRegions(servers, { tables: ['tickets'], global: ['users'] }, (databases) =>
      Promise.all(databases.map(async (database) => (await database.session('meridian')).query(SCHEMA))),
    ),
  )
  // Otherwise a move takes a transaction that waits for this test as busy, for as long as Prisma's timeout.
  for (const { database } of regions.sites)
    await (await database.connect('postgres')).query('grant pg_read_all_stats to meridian')
  const proxy = await startProxy(stack, regions, cwd)
  const url = urlOf('app', recipe.isPooled ? await startPgBouncer(stack, proxy) : proxy, 'shop')
  const program = spawn('sh', ['-c', recipe.line], { cwd, env: { ...process.env, ...env, DATABASE_URL: url } })
  const ended = once(program, 'close')
  stack.defer(async () => void (program.kill(), await ended))
  let errors = ''
  program.stderr.on('data', (chunk) => (errors += String(chunk)))
  const lines = createInterface(program.stdout)[Symbol.asyncIterator]()
  const next = async (): Promise<string> =>
    (await lines.next()).value ?? Promise.reject(new Error(errors.replaceAll(/^(\t| {2}).*\n/gm, '')))
  const move = (to: string): Promise<string> => regions.command(`tenant move shop/11 --to ${to}`)

  const names: string[] = []
  /** @returns how often a transaction was begun */
  const round = async (pause?: { at: string; moveTo: string; answer?: string }): Promise<number> => {
    names.push(`user ${names.length}`)
    program.stdin.write(`${names.at(-1)}\n`)
    let [begun, due] = [0, pause]
    for (let question = await next(); question !== 'name?'; question = await next()) {
      if (question === 'write?') begun += 1
      if (question === due?.at) due = await move(due.moveTo).then(() => undefined)
      program.stdin.write(`${pause?.answer ?? ''}\n`)
    }
    return begun
  }
  expect(await next()).toBe('name?')
  expect(await round()).toBe(2)
  expect(await round({ at: 'write?', moveTo: 'eu' })).toBe(3)
  expect(await round({ at: 'commit?', moveTo: 'us' })).toBe(3)
  expect(await round({ at: 'write?', moveTo: 'eu', answer: 'raw' })).toBe(3)
  for (const to of ['us', 'eu']) {
    const moved = move(to)
    do await round()
    while (await Promise.race([moved.then(() => false), new Promise((resolve) => setImmediate(resolve, true))]))
  }
  program.stdin.end('\n')
  expect((await ended)[0], errors).toBe(0)

  await regions.settled()
  expect(await regions.differences()).toEqual([])
  const tickets = `select tenant, array_agg(name order by length(name), name) as names
    from tickets join users on users.id = user_id group by 1 order by 1`
  expect(await regions.eu.sql(tickets)).toEqual(['11', '21'].map((tenant) => ({ tenant, names })))
})

/** That of `eu`, which is not the home. @returns its port */
async function startProxy(stack: AsyncDisposableStack, regions: PostgresRegions, folder: string): Promise<number> {
  const region = regionId('eu')
  const client = new MeridianClient({ servers: [regions.serverOf('eu')], region, bus: regions.bus, name: 'proxy' })
  const { router } = stack.use(client)
  const report = { worked: () => {}, failed: () => {} }
  const keyspace = await learnKeyspace(regions.eu.address, folder, report, AbortSignal.timeout(60_000))
  const users = new Users(USERS, 'users')
  const options = { routes: routesOf(router, region), keyspace, users: () => users, log: silentLogger }
  const port = await freePort()
  await once(stack.use(new PostgresProxy(options)).server.listen(port, '127.0.0.1'), 'listening')
  return port
}

/** @returns its port */
async function startPgBouncer(stack: AsyncDisposableStack, proxy: number): Promise<number> {
  const env = await obtainPgBouncer()
  const [{ path }, port] = [stack.use(await tempDir('meridian-pgbouncer-')), await freePort()]
  await serverFolder(path)
  await serverFile(join(path, 'users'), USERS)
  const settings = files.get('pgbouncer.ini')?.replace(/5433|6432/g, (found) => String(found === '5433' ? proxy : port))
  await serverFile(join(path, 'pgbouncer.ini'), settings ?? '')
  // It refuses to run as root, and another account may be unable to reach the program.
  const account = serverAccount()
  const user = account && (await promisify(execFile)('id', ['-nu', String(account.uid)])).stdout.trim()
  const args = ['pgbouncer', ...(user === undefined ? [] : ['--user', user]), 'pgbouncer.ini']
  const pooler = serverProcess('pgbouncer', '/usr/bin/env', args, path, env)
  stack.defer(() => pooler.kill())
  pooler.spawn()
  await waitFor('PgBouncer listens', () => pooler.logs().includes('process up'), {
    timeoutMs: 60_000,
    giveUp: pooler.exitReason,
    diagnose: pooler.logs,
  })
  return port
}
