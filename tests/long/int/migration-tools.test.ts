import { execFile } from 'node:child_process'
import { mkdir, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { tempDir } from '@meridian/testkit'
import { codeOf } from '@meridian/topology'
import { expect, it } from 'vitest'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { MIGRATION_TOOLS } from '../../support/applications/migration-tools.ts'
import { startApplicationRegions, urlOf } from '../../support/applications/regions.ts'
import { AMPLE_PAUSE } from '../../support/postgres-login.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import type { Site } from '../../support/postgres-regions.ts'
import { MAIN } from '../../support/program.ts'
import { restrictTenants } from '../../support/restricted-tenants.ts'

const servers = sharedServers(2)
const OLD = `insert into tickets (tenant, title) select $1, 'old ' || repeat('x', n) from generate_series(1, 10) n`

const CASES = ['everywhere', 'restricted', 'restricted to one region, and --rows'].flatMap((state) =>
  MIGRATION_TOOLS.map((tool) => ({
    ...tool,
    state,
    isRestricted: state === 'restricted',
    hasRows: state.endsWith('--rows'),
  })).filter(({ name, hasRows }) => !hasRows || ['Django', 'Rails'].includes(name)),
)

it.for(CASES)('$name migrates all regions through `schema run` under writes, with tenants $state', async (tool) => {
  await using stack = new AsyncDisposableStack()
  const { path: cwd } = stack.use(await tempDir('meridian-tool-'))
  const env = { ...process.env, ...(await tool.obtain(cwd)) }
  const sh = (line: string, more: object = {}) =>
    promisify(execFile)('sh', ['-c', line], { cwd, env: { ...env, ...more } })
  const write = async (files: Readonly<Record<string, string>>): Promise<void> => {
    for (const [name, text] of Object.entries(files)) {
      await mkdir(dirname(join(cwd, name)), { recursive: true })
      await writeFile(join(cwd, name), text)
    }
  }
  await write(tool.first)
  const regions = stack.use(
    await startApplicationRegions(servers, { tables: ['tickets'], shared: tool.history }, async (databases) => {
      const [url, other] = servers.map(({ port }, at) => urlOf('meridian', port, databases[at]?.name ?? ''))
      await sh(tool.line, { DATABASE_URL: url })
      const bin = servers[0]?.programs.bin
      await sh(`'${bin}/pg_dump' --no-acl ${url} | '${bin}/psql' --set ON_ERROR_STOP=1 ${other}`)
    }),
  )
  const { us, eu, sites, until } = regions
  const owners = new Map([
    [1, us],
    [21, eu],
  ])
  for (const [tenant, site] of owners) await site.sql(OLD, [tenant])
  if (tool.isRestricted) {
    await restrictTenants(regions, { us: 2, eu: 22 })
    await us.sql(OLD, [2])
  } else if (tool.hasRows) {
    await until('tenant 22 is only in eu', () => regions.command('tenant restrict shop/22 --to eu'), MOVE_ABORTED)
    await regions.settled(0)
  }
  if (tool.isRestricted || tool.hasRows) await eu.sql(OLD, [22])

  const acknowledged: string[] = []
  const stopped = new AbortController()
  const keepWriting = async ([tenant, site]: [number, Site]): Promise<void> => {
    const app = await site.database.session()
    for (let count = 0; !stopped.signal.aborted; count++) {
      const title = `new ${tenant} ${count}`
      await app.query('insert into tickets (tenant, title) values ($1, $2)', [tenant, title]).then(
        () => acknowledged.push(title),
        (error: unknown) => (codeOf(error) === '40001' ? undefined : Promise.reject(error)),
      )
      await delay(30)
    }
  }
  const writers = Promise.all([...owners].map(keepWriting))
  writers.catch(() => stopped.abort())
  stack.defer(async () => void (stopped.abort(), await writers))
  const wrote = async (): Promise<void> => {
    const from = acknowledged.length
    const has = (tenant: number): boolean =>
      acknowledged.slice(from).some((title) => title.startsWith(`new ${tenant} `))
    await until('both owners take writes', () => stopped.signal.aborted || (has(1) && has(21)))
  }

  await wrote()
  await write(tool.later)
  // The backfill in code stays. The rows of `notes` are left out, because Rails makes them together with their table.
  if (tool.hasRows) await write(Object.fromEntries(Object.entries(tool.remedy).slice(1)))
  const databases = sites.flatMap(({ database }) => ['--database', database.url()])
  if (tool.hasRows) databases.push('--rows')
  const args = [
    MAIN,
    '--server',
    regions.serverOf('ap'),
    'schema',
    'run',
    'shop',
    ...AMPLE_PAUSE.split(' '),
    ...databases,
    '--',
  ]
  const migrate = (words = tool.line.split(' ')) =>
    promisify(execFile)(process.execPath, [...args, ...words], { cwd, env })
  if (tool.isRestricted) {
    await expect(migrate()).rejects.toThrow(/database holds every tenant.*tenant by tenant through the proxy/)
    await write(tool.remedy)
    if (tool.retry !== undefined) await migrate([`${servers[0]?.programs.bin}/psql`, '-Xc', tool.retry])
  }
  await migrate()
  await wrote()
  stopped.abort()
  await writers

  // The new table is fenced and streamed, and the regions draw different ids for it.
  const note = `insert into notes (tenant, ticket_id) select tenant, max(id) from tickets where tenant = $1 group by 1`
  for (const [tenant, site] of owners) await site.sql(note, [tenant])
  await expect(us.sql(note, [21])).rejects.toThrow('NOT_LEADER')
  if (tool.isRestricted || tool.hasRows) {
    const hasNotes = async (site: Site): Promise<boolean> => (await site.sql('select from notes')).length === 2
    await until('the notes are streamed', async () => (await hasNotes(us)) && hasNotes(eu))
    const tenants = sites.map(async (site) =>
      (await site.sql('select distinct tenant::int from tickets order by 1')).map(({ tenant }) => tenant),
    )
    expect(await Promise.all(tenants)).toEqual([tool.hasRows ? [1, 21] : [1, 2, 21], [1, 21, 22]])
    const histories = tool.history.map((table) => `select t::text from ${table} t`).join(' union all ')
    expect(await eu.sql(`${histories} order by 1`)).toEqual(await us.sql(`${histories} order by 1`))
  } else {
    await regions.settled()
    expect(await regions.differences()).toEqual([])
  }
  for (const site of sites) {
    const [found] = await site.sql(`select
      (select count(*)::int from tickets where title like 'old%' and weight = length(title)) as filled,
      (select array_agg(title order by title collate "C") from tickets where weight = 0) as titles,
      (select count(*)::int from notes) as notes,
      (select indisvalid from pg_index where indexrelid = 'by_size'::regclass) as indexed`)
    expect(found, site.name).toEqual({
      ...(tool.isRestricted ? { filled: 30, notes: 2 } : { filled: 20, notes: 22 }),
      ...(tool.hasRows && { filled: site === eu ? 30 : 20, notes: 2 }),
      titles: acknowledged.toSorted(),
      indexed: true,
    })
  }
})
