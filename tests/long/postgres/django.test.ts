import { execFile } from 'node:child_process'
import { cp, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { loadProcessConfig, splitHostPort } from '@meridian/deploy'
import { parseAddress } from '@meridian/postgres'
import { startPostgres, TEST_PASSWORD } from '@meridian/postgres/testing'
import { freeBasePort, freePort, serverProcess, tempDir, waitFor } from '@meridian/testkit'
import { messageOf } from '@meridian/topology'
import pg from 'pg'
import { expect, it } from 'vitest'
import { obtainPython } from '../../support/applications/obtain.ts'
import { Visitor } from '../../support/applications/visitor.ts'
import { CommandError, untilWith } from '../../support/command-error.ts'
import { meridian } from '../../support/meridian.ts'
import { lostIn } from '../../support/postgres-bank.ts'
import { MAIN, THIS_SOURCE } from '../../support/program.ts'

const REGIONS = ['us-east', 'eu-west', 'ap-southeast']
const PASSWORD = 'a-password-of-tests'
const BACKFILL = `from django.db import migrations

def fill(apps, _):
    for ticket in apps.get_model("desk", "Ticket").objects.filter(title__startswith="urgent").order_by("id"):
        ticket.priority = len(ticket.title)
        ticket.save()

class Migration(migrations.Migration):
    dependencies = [("desk", "0002_ticket_priority")]
    operations = [migrations.RunPython(fill)]
`

const readme = await readFile(join(THIS_SOURCE.home, 'examples/django/README.md'), 'utf8')
/** A command of the README. */
const typed = (line: string): string => (expect(readme.split('\n')).toContain(line), line)

const signUp = (visitor: Visitor, username: string): Promise<string> =>
  visitor.submit('/signup/', { username, password1: PASSWORD, password2: PASSWORD })

it('the help desk keeps its users and its writes through a move, a migration and the loss of regions', async () => {
  await using stack = new AsyncDisposableStack()
  const desk = await copyOfExample(stack)
  const { sh, until, command } = desk

  // Plain PostgreSQL.
  const source = stack.use(await startPostgres())
  await source.createDatabase('desk')
  const plain = { DATABASE_URL: `postgres://meridian@127.0.0.1:${source.port}/desk`, PGPASSWORD: TEST_PASSWORD }
  await sh(typed('./manage.py migrate'), plain)
  await sh('./manage.py createsuperuser --noinput --username root --email root@example.com', plain)
  const ann = new Visitor(await desk.serve(plain))
  await signUp(ann, 'ann')
  const acme = await ann.submit('/', { name: 'Acme' })
  const first = await ann.submit(acme, { title: 'urgent, from before' })
  await ann.submit(first, { text: 'an old comment' })
  expect(acme).toBe('/o/acme/')

  // Three regions. The users come to the one that never owns anything.
  const lab = await startLab(desk, plain)
  ann.port = await desk.serve(lab.proxy('ap-southeast'))
  expect((await ann.get(first)).text).toContain('ann: an old comment')
  const [bob, root] = [new Visitor(ann.port), new Visitor(ann.port)]
  await signUp(bob, 'bob')
  await bob.submit('/logout/')
  expect((await bob.get('/')).location).toBe('/login/?next=/')
  await bob.submit('/login/', { username: 'bob', password: PASSWORD })
  const bobs = await bob.submit('/', { name: 'Bob and Sons' })
  await bob.submit(bobs, { title: 'urgent, of bob' })
  await ann.submit(`${acme}members/`, { username: 'bob' })
  await root.submit('/admin/login/', { username: 'root', password: PASSWORD, next: '/admin/' })

  // Tickets are rows of the tenant, and groups are global.
  const tickets = keepWriting(stack, until, 'ticket', (title) => ann.submit(acme, { title }))
  const groups = keepWriting(stack, until, 'group', (name) => root.submit('/admin/auth/group/add/', { name }))
  const wrote = async (): Promise<void> => void (await Promise.all([tickets.wrote(), groups.wrote()]))
  await wrote()
  await sh(typed('meridian tenant move desk/1 --to eu-west'))
  await wrote()
  expect(await lab.ownerOf(1)).toBe('eu-west')
  const bobsTicket = await bob.submit(acme, { title: 'urgent, in eu-west' })
  await bob.submit(first, { text: 'a new comment' })
  expect((await ann.get(first)).text).toContain('bob: a new comment')

  // A new user is at once known in the region of the tenant, and founds an organization from there.
  const eve = new Visitor(await desk.serve(lab.proxy('eu-west')))
  await signUp(eve, 'eve')
  await eve.submit(await eve.submit('/', { name: 'Eve Ltd' }), { title: 'of eve' })
  await ann.submit(`${acme}members/`, { username: 'eve' })
  await eve.submit(first, { text: 'hello' })

  await sh(typed(`echo '    priority = models.IntegerField(db_default=0)' >> desk/models.py`))
  await sh(typed('./manage.py makemigrations'), lab.proxy('us-east'))
  await writeFile(join(desk.cwd, 'desk/migrations/0003_backfill.py'), BACKFILL)
  await sh(typed('meridian schema run desk -- ./manage.py migrate'))
  await wrote()
  for (const region of REGIONS) {
    const filled = await lab.column(region, 'select title from desk_ticket where priority = length(title) order by 1')
    expect(filled, region).toEqual(['urgent, from before', 'urgent, in eu-west', 'urgent, of bob'])
  }

  // The admin writes its global log in the same transaction as the tenant.
  expect((await root.get('/admin/desk/ticket/')).status).toBe(200)
  await root.submit('/admin/desk/organization/1/change/', { name: 'Apex', slug: 'acme' })
  expect((await ann.get(acme)).text).toContain('<h1>Apex</h1>')
  expect(await lab.column('us-east', 'select object_repr from django_admin_log')).toContain('Apex')

  const [bobsId] = await lab.column('us-east', `select id from auth_user where username = 'bob'`)
  await root.submit(`/admin/auth/user/${bobsId}/delete/`, { post: 'yes' })
  const traces = `select 'member' from desk_membership where user_id = ${bobsId}
    union all select text from desk_comment where author_id = ${bobsId}
    union all select title from desk_ticket where author_id = ${bobsId}`
  for (const region of REGIONS)
    await until(`${region} has nothing of bob`, async () => (await lab.column(region, traces)).length === 0)
  expect((await ann.get(bobsTicket)).text).toContain('urgent, in eu-west')
  expect((await bob.get('/')).location).toBe('/login/?next=/')

  // Each job stays in the database that its application reads, wherever the tenant is.
  const worker = desk.start('./manage.py worker', lab.proxy('ap-southeast'))
  const mailed = [tickets.acknowledged[0], tickets.acknowledged.at(-1)]
  await until('the mail is sent', () =>
    mailed.every((title) => worker.logs().includes(`Subject: Received: ${title}\n`)),
  )
  await worker.stop()
  expect(await lab.column('ap-southeast', 'select subject from desk_mail')).toEqual([])
  expect([...tickets.failures, ...groups.failures]).toEqual([])

  await sh(typed('meridian range policy desk --max-lag 30s'))
  const lost = new Set<string | undefined>()
  for (const [region, tenant] of [
    ['eu-west', 1],
    ['us-east', 0],
  ] as const) {
    expect(await lab.ownerOf(tenant)).toBe(region)
    await until(`${region} can be lost`, () => command(`region what-if ${region}`), ['FINDINGS'])
    await sh(`meridian lab kill ${region}`)
    await until(`${region} is taken over`, async () => (await lab.ownerOf(tenant)) !== region)
    // Commands ask the first region by default, which is lost in the second round.
    expect(await command('outage show', [0, 6])).toContain(`${region} did not renew its lease`)
    await wrote()
    await signUp(new Visitor(ann.port), `after-${region}`)
    await sh(`meridian lab start ${region}`)
    for (const { document } of await lostIn({ until, command }))
      for (const change of document.changes ?? []) lost.add(change.new?.['title'] ?? change.new?.['name'])
  }

  await Promise.all([tickets.stop(), groups.stop()])
  expect([...tickets.failures, ...groups.failures].filter((each) => each.includes('?next='))).toEqual([])
  expect((await ann.get(first)).text).toContain('Log out ann')
  const acknowledged = [...tickets.acknowledged, ...groups.acknowledged]
  for (const region of REGIONS) {
    await until(`${region} has each write that is not listed as lost`, async () => {
      const rows = await lab.column(region, 'select title from desk_ticket union all select name from auth_group')
      expect(acknowledged.filter((each) => rows.includes(each) === lost.has(each))).toEqual([])
      expect(rows).toHaveLength(new Set(rows).size)
      return true
    })
  }
  await until('the copies agree', () => command('postgres verify desk'), ['FINDINGS'])
}, 1_500_000)

type Desk = Awaited<ReturnType<typeof copyOfExample>>

/** Sends one form after the other, each with a new text. */
function keepWriting(
  stack: AsyncDisposableStack,
  until: Desk['until'],
  kind: string,
  send: (text: string) => Promise<unknown>,
) {
  const [acknowledged, failures]: [string[], string[]] = [[], []]
  const stopped = new AbortController()
  const writing = (async () => {
    for (let count = 0; !stopped.signal.aborted; count++) {
      await send(`${kind} ${count}`).then(
        () => acknowledged.push(`${kind} ${count}`),
        (error: unknown) => failures.push(messageOf(error)),
      )
      await delay(100)
    }
  })()
  const stop = (): Promise<void> => (stopped.abort(), writing)
  stack.defer(stop)
  return {
    acknowledged,
    failures,
    stop,
    async wrote(): Promise<void> {
      const enough = acknowledged.length + 2
      await until(
        `${kind}s are written`,
        () => acknowledged.length >= enough || Promise.reject(new Error(failures.at(-1))),
      )
    },
  }
}

/** The lab with a copy of this database. */
async function startLab(desk: Desk, source: object) {
  const line = typed('meridian up --postgres --from "$DATABASE_URL" --tables desk.yaml')
  const up = desk.start(`${line} --base-port ${await freeBasePort()}`, source)
  await waitFor('the lab', () => up.logs().includes('Ctrl-C'), {
    timeoutMs: 400_000,
    giveUp: up.exitReason,
    diagnose: up.logs,
  })
  const printed = await desk.sh(`${/export DATABASE_URL=.*/.exec(up.logs())?.[0]}; echo $DATABASE_URL`)
  const urls = new Map<string, Record<'proxy' | 'database', string>>()
  const urlAt = (port: number | undefined): string => Object.assign(new URL(printed), { port }).href
  for (const region of REGIONS) {
    const { proxies: [proxy] = [] } = await loadProcessConfig(join(desk.data, 'regions', region, 'meridian.yaml'))
    const [listens, database] = [splitHostPort(proxy?.listen ?? ''), parseAddress(proxy?.url ?? '').hosts[0]]
    urls.set(region, { proxy: urlAt(listens.port), database: urlAt(database?.port) })
  }
  return {
    proxy: (region: string) => ({ DATABASE_URL: urls.get(region)?.proxy }),
    /** The first column of a query in the database of a region. */
    async column(region: string, text: string): Promise<string[]> {
      const db = new pg.Client(urls.get(region)?.database).on('error', () => {})
      await db.connect()
      const { rows } = await db.query<string[]>({ text, rowMode: 'array' }).finally(() => db.end())
      return rows.flat()
    },
    ownerOf: async (tenant: number): Promise<string> =>
      (
        JSON.parse(await desk.command(`tenant show desk/${tenant} --json --region ap-southeast`, [0, 6])) as {
          owner: string
        }
      ).owner,
  }
}

/** A folder with the example, in which `meridian` is the compiled program. */
async function copyOfExample(stack: AsyncDisposableStack) {
  const { path } = stack.use(await tempDir('meridian-django-'))
  const [cwd, data] = [join(path, 'django'), join(path, 'world')]
  await cp(join(THIS_SOURCE.home, 'examples/django'), cwd, { recursive: true })
  await writeFile(join(path, 'meridian'), `#!/bin/sh\nexec '${process.execPath}' '${MAIN}' "$@"\n`, { mode: 0o755 })
  const env = {
    ...(await obtainPython()),
    PATH: `${path}:${process.env['PATH']}`,
    MERIDIAN_DATA: data,
    DJANGO_SUPERUSER_PASSWORD: PASSWORD,
  }
  const started: ReturnType<typeof serverProcess>[] = []
  const diagnose = (): string => started.map((each) => each.logs().slice(-2500)).join('\n')
  const until = untilWith({ timeoutMs: 120_000, everyMs: 300, diagnose })
  const start = (line: string, more: object = {}) => {
    const child = serverProcess(line, 'sh', ['-c', `exec ${line}`], cwd, { ...env, ...more })
    stack.defer(() => child.stop())
    started.push(child)
    child.spawn()
    return child
  }
  return {
    cwd,
    data,
    async command(this: void, line: string, exits: readonly number[] = [0]): Promise<string> {
      const { code, out, err } = await meridian(data, ...line.split(' '))
      if (!exits.includes(code ?? -1)) throw new CommandError(line, code, out + err)
      return out || err || 'done'
    },
    until,
    start,
    async sh(this: void, line: string, more: object = {}): Promise<string> {
      const running = promisify(execFile)('sh', ['-c', line], { cwd, env: { ...process.env, ...env, ...more } })
      const { stdout } = await running.catch((error: Error & { stdout: string }) => {
        throw new Error(`${error.message}${error.stdout}`)
      })
      return stdout
    },
    /** Starts a web server. @returns its port */
    async serve(more: object): Promise<number> {
      const port = await freePort()
      start(`./manage.py runserver --noreload ${port}`, more)
      await until('the web server', () => new Visitor(port).get('/login/'))
      return port
    },
  }
}
