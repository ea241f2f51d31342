import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { CLAIMS_ON, install, tablesFile, withDatabase } from '@meridian/postgres'
import { TEST_PASSWORD } from '@meridian/postgres/testing'
import type { TestDatabase } from '@meridian/postgres/testing'
import { freePort, serverProcess } from '@meridian/testkit'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { parse } from 'yaml'
import { obtainPython } from '../../support/applications/obtain.ts'
import { Visitor } from '../../support/applications/visitor.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { proxyOf } from '../../support/postgres-reads.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'

// The Django example runs with an instance in each region. Acme moves to `eu`, and is later restricted to it. Bolt stays at the home.

const EXAMPLE = join(import.meta.dirname, '../../../examples/django')
const PASSWORD = 'a-password-of-tests'
/** Runs `manage.py` with a cheap password hash. */
const MANAGE = [
  '-c',
  `import desk.settings as s; s.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]; import manage`,
]
const servers = sharedServers(2)
const stack = new AsyncDisposableStack()
const instances = {}
let regions, python, ann

const envFor = (user: string, port: number) => ({
  ...python,
  PYTHONDONTWRITEBYTECODE: '1',
  DATABASE_URL: `postgres://${user}:${TEST_PASSWORD}@127.0.0.1:${port}/shop`,
})

async function manage(env: object, ...args: string[]): Promise<string> {
  const options = { cwd: EXAMPLE, env: { ...process.env, ...env } }
  return (await promisify(execFile)('python3', [...MANAGE, ...args], options)).stdout.trim()
}

const newUser = (username: string) => ({ username, password1: PASSWORD, password2: PASSWORD })

async function migrate(database: TestDatabase, at: number): Promise<void> {
  await manage(envFor('meridian', servers[at].port), 'migrate')
  const file = tablesFile.parse({ ...parse(await readFile(join(EXAMPLE, 'desk.yaml'), 'utf8')), keyspace: 'shop' })
  await withDatabase(database.address(), async (db) => {
    // A shared table must be equal in all databases, and the global rows come from the home.
    await db.query(`update public.django_migrations set applied = 'epoch'`)
    if (at > 0) await db.query('truncate public.django_content_type cascade')
    const { rows } = await db.query(`select sequencename from pg_sequences where schemaname = 'public'`)
    for (const { sequencename } of rows)
      await db.query(`alter sequence public.${sequencename} increment by 16 restart ${161 + at}`)
    await install(db, file, { keyType: 'bigint', adopt: at === 0, claims: CLAIMS_ON })
  })
}

beforeAll(async () => {
  python = await obtainPython()
  const prepare = async (databases) => void (await Promise.all(databases.map(migrate)))
  const agent = () => ({ limits: { deleteAfterMs: 1000 } })
  // No fault here ends a lease. A busy machine could, because servers, agents and proxies share one thread.
  const timing = { nodeLeaseMs: 20_000, regionLeaseMs: 30_000 }
  regions = stack.use(await startPostgresRegions({ servers, database: 'shop', prepare, agent, timing }))
  await regions.open()
  await regions.settled()
  for (const { name } of regions.sites) {
    const { login, connect } = await proxyOf(stack, regions, name, 'shop')
    const [env, port] = [envFor('app', login.port), await freePort()]
    const web = serverProcess(name, 'python3', [...MANAGE, 'runserver', '--noreload', String(port)], EXAMPLE, env)
    stack.defer(() => web.stop())
    web.spawn()
    await regions.until('the web server', () => new Visitor(port).get('/login/'))
    instances[name] = { env, port, connect }
  }
  ann = new Visitor(instances.us.port)
  await ann.submit('/signup/', newUser('ann'))
  for (const name of ['Acme', 'Bolt']) await ann.submit('/', { name })
  await regions.us.sql('update auth_user set is_staff = true, is_superuser = true')
}, 400_000)
afterAll(() => stack.disposeAsync())

describe.each(['move', 'restrict'])('after tenant %s', (command) => {
  let acme

  beforeAll(async () => {
    const find = `select id from desk_organization where slug = 'acme'`
    acme = (await regions.us.sql(find))[0].id
    await regions.until(command, () => regions.command(`tenant ${command} shop/${acme} --to eu`), MOVE_ABORTED)
    if (command === 'restrict')
      await regions.until('the copy is deleted', async () => (await regions.us.sql(find)).length === 0)
    await regions.settled(command === 'move' ? 1 : 0)
  }, 400_000)

  // Each test continues from the one before.
  describe.each(['us', 'eu'])('in %s', (region) => {
    const nameOf = (slug: string): string => `${slug}-${command}-${region}`
    const guests = {}
    beforeAll(() => void (ann.port = instances[region].port))

    it.each(['acme', 'bolt'])('an invited user joins %s, logs in and writes a ticket', async (slug) => {
      const [guest, username] = [(guests[slug] = new Visitor(ann.port)), nameOf(slug)]
      const page = await ann.submit(`/o/${slug}/invite/`)
      const link = (await ann.get(page)).text.match(/\/signup\/[\w-]+\//g).at(-1)
      await guest.submit(link, newUser(username))
      // The invitation is used up, so the second user is rolled back.
      expect((await new Visitor(ann.port).post(link, newUser(`${username}-late`))).status).toBe(404)
      const audit = `select action from auth_user u left join desk_auditentry on user_id = u.id where username ^@ $1`
      expect(await regions.us.sql(audit, [username])).toEqual([{ action: 'signed up' }])

      await guest.submit('/logout/')
      await guest.submit('/login/', { username, password: PASSWORD })
      expect((await guest.get('/')).text.match(/\/o\/\w+\//g)).toEqual([page])
      const ticket = await guest.submit(page, { title: username })
      await guest.submit(ticket, { text: 'hello' })
      expect((await ann.get(ticket)).text).toContain(`${username}: hello`)
    })

    it('a new organization gets only a slug that is free in both regions', async () => {
      for (const name of ['Acme', 'Bolt']) expect((await ann.post('/', { name })).text).toContain('This name is taken.')
      expect((await ann.get(await ann.submit('/', { name: nameOf('new') }))).status).toBe(200)
    })

    it('the admin changes an organization together with its global log', async () => {
      await ann.submit(`/admin/desk/organization/${acme}/change/`, { name: nameOf('acme'), slug: 'acme' })
      expect((await ann.get('/o/acme/')).text).toContain(`<h1>${nameOf('acme')}</h1>`)
      const log = await regions.us.sql('select from django_admin_log where object_repr = $1', [nameOf('acme')])
      expect(log).toHaveLength(1)
    })

    it('the job closes the tickets of both owners, unless the other region has its lock', async () => {
      const other = await instances[region === 'us' ? 'eu' : 'us'].connect()
      onTestFinished(() => other.end())
      await other.query(`select pg_advisory_lock(hashtext('close_answered'))`)
      expect(await manage(instances[region].env, 'close_answered')).toBe('Another instance is running.')
      await other.query('select pg_advisory_unlock_all()')
      expect(await manage(instances[region].env, 'close_answered')).toBe('Closed: 2')
    })

    it('a member of both organizations deletes the account', async () => {
      await ann.submit('/o/bolt/members/', { username: nameOf('acme') })
      const [{ id }] = await regions.us.sql('select id from auth_user where username = $1', [nameOf('acme')])
      await guests.acme.submit('/leave/')
      const traces = `select from auth_user where id = $1 union all select from desk_membership where user_id = $1
        union all select from desk_comment where author_id = $1 union all select from desk_ticket where author_id = $1`
      for (const site of regions.sites)
        await regions.until('the cascade ends', async () => (await site.sql(traces, [id])).length === 0)
      expect((await ann.get('/o/acme/')).text).toContain(`${nameOf('acme')}</a> (closed)`)
    })
  })
})
