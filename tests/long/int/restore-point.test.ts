import { appendFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { tempDir } from '@meridian/testkit'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { archivingServer, setUpPgBackRest } from '../../support/pgbackrest.ts'
import { AMPLE_PAUSE } from '../../support/postgres-login.ts'
import { proxyOf } from '../../support/postgres-reads.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'
import type { PostgresRegions, Site } from '../../support/postgres-regions.ts'

// At the point, `us` is the home and owns tenant 1. `eu` owns 42, and 57, which is restricted to it. Each transaction inserts a
// global user and a tenant's seat with the same id.

const SCHEMA = `create table users (id int primary key);
  create table seats (tenant bigint, id int references users, note text, primary key (tenant, id))`
const TENANTS = [1, 42, 57]
const servers = sharedServers(2, archivingServer())
const stack = new AsyncDisposableStack()
let regions: PostgresRegions
let pgbackrest, proxy, targets, restored
let lastId = 0
/** Each acknowledged transaction, and whether it ended before `restore-point create` began, or began after it had ended. */
const ledger: { id: number; tenant: number; when: 'before' | 'during' | 'after' }[] = []
let phase: (typeof ledger)[number]['when'] = 'before'

const urls = (flag = ''): string => regions.sites.map(({ database }) => `${flag}${database.url()}`).join(' ')
const move = (line: string) => regions.until(line, () => regions.command(line), MOVE_ABORTED)
const idsAt = async (site: Site, from: string): Promise<number[]> =>
  (await site.sql<{ id: number }>(`select id from ${from} order by id`)).map(({ id }) => id)
const sortedIds = (entries: typeof ledger): number[] => entries.map(({ id }) => id).toSorted((a, b) => a - b)

async function signUp(tenant: number): Promise<void> {
  const app = await proxy.connect(`shop/${tenant}`)
  const [id, begun] = [++lastId, phase]
  try {
    await app.query('begin')
    await app.query('select from seats where tenant = $1 and id = 0 for update', [tenant])
    await app.query('insert into users values ($1)', [id])
    await app.query(`insert into seats values ($1, $2, 'paid')`, [tenant, id])
    await app.query('commit')
    ledger.push({ id, tenant, when: begun === phase ? phase : 'during' })
  } finally {
    await app.end()
  }
}

/** Follows the manual, and returns the users that the home was restored with. */
async function restoreAll(restore: (at: number, target) => Promise<unknown>): Promise<number[]> {
  const { us, eu, sites, command, until } = regions
  await command('takeovers pause --for 2h --reason restore')
  for (const server of servers) await server.stop()
  for (const [at, site] of sites.entries()) {
    await restore(
      at,
      targets.find(({ database }) => database === `${site.name}-pg`),
    )
    await servers[at].start()
    await until('the promotion', async () => (await site.sql('select where not pg_is_in_recovery()')).length > 0)
    expect(await site.sql('table pg_prepared_xacts')).toEqual([])
  }
  const users = await idsAt(us, 'users')
  const kept = ledger.filter(({ id }) => users.includes(id))
  const expectRows = async (): Promise<void> => {
    for (const site of sites) expect(await idsAt(site, 'users')).toEqual(sortedIds(kept))
    expect(await idsAt(eu, `seats where note = 'paid'`)).toEqual(sortedIds(kept))
    expect(await idsAt(us, 'seats')).toEqual(sortedIds(kept.filter(({ tenant }) => tenant !== 57)))
  }
  await expectRows()
  expect(ledger.filter((entry) => entry.when === (kept.includes(entry) ? 'after' : 'before'))).toEqual([])
  await command(`postgres rejoin ${urls()} --all --yes`)
  await command('takeovers resume')
  await until('the standbys have their rows again', async () => {
    await expectRows()
    return true
  })
  await Promise.all(TENANTS.map((tenant) => signUp(tenant)))
  expect(await regions.lost()).toEqual([])
  return users
}

beforeAll(async () => {
  pgbackrest = await Array.fromAsync(servers, (server) => setUpPgBackRest(server))
  regions = stack.use(
    await startPostgresRegions({ servers, schema: SCHEMA, tables: ['seats'], global: ['users'], database: 'shop' }),
  )
  await regions.open()
  await regions.settled()
  await move('tenant move shop/42 --to eu')
  await move('tenant restrict shop/57 --to eu')
  await Promise.all(pgbackrest.map((run) => run('backup', '--type=full')))
  proxy = await proxyOf(stack, regions, 'eu', 'shop')
}, 600_000)
afterAll(() => stack.disposeAsync())

it('creates a point under writes, none of which fails', async () => {
  const { command, until } = regions
  const countOf = (tenant: number, when: string): number =>
    ledger.filter((each) => each.tenant === tenant && each.when === when).length
  const write = async (tenant: number): Promise<void> => {
    while (countOf(tenant, 'after') < 5) await signUp(tenant)
  }
  const create = async (): Promise<void> => {
    await until('all tenants have written', () => TENANTS.every((tenant) => countOf(tenant, 'before') >= 5))
    phase = 'during'
    await command(`restore-point create shop before-release ${urls('--database ')}`).finally(() => (phase = 'after'))
  }
  await Promise.all([create(), ...TENANTS.map((tenant) => write(tenant))])
  for (const run of pgbackrest) await run('check')
  const show = `restore-point show shop before-release --json ${urls('--database ')}`
  ;({ targets } = JSON.parse(await until('the point is archived', () => command(show), ['FINDINGS'])))
})

it('undoes moves and a bad migration with the printed options of pgBackRest', async () => {
  await move('tenant move shop/42 --to us')
  await move('tenant move shop/1 --to eu')
  await Promise.all(TENANTS.map((tenant) => signUp(tenant)))
  await using folder = await tempDir('restore-point-')
  const file = join(folder.path, 'bad.sql')
  await writeFile(file, 'alter table seats drop column note')
  const psql = `${join(servers[0].programs.bin, 'psql')} -X -v ON_ERROR_STOP=1 -f ${file}`
  await regions.command(`schema run shop ${AMPLE_PAUSE} ${urls('--database ')} -- ${psql}`)
  restored = await restoreAll((at, target) => pgbackrest[at]('restore', '--delta', ...target.pgbackrest))
})

it('gives the same rows again with the printed settings in one database, and the time in the other', async () => {
  const again = await restoreAll(async (at, { settings, time }) => {
    const lines = at === 0 ? settings.with(0, `recovery_target_time = '${time}'`) : settings
    await pgbackrest[at]('restore', '--delta')
    await appendFile(join(servers[at].dataFolder, 'postgresql.auto.conf'), `${lines.join('\n')}\n`)
  })
  expect(again).toEqual(restored)
})
