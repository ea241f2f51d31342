import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { startWorld, World } from '../../packages/lab/src/index.ts'
import { serverCommand } from '../../packages/postgres/src/index.ts'
import type { PostgresPrograms, tablesFile } from '../../packages/postgres/src/index.ts'
import type { worldDefaults } from '../../packages/server/src/world.ts'
import { tempDir, waitFor } from '../../packages/testkit/src/index.ts'
import { store } from './archive.ts'
import { launcherOf } from './lab-of.ts'
import { BASE_PORT } from './sample-data.ts'
import { sqlAt, WITHOUT_CACHES, withSmallSegments } from './stored-server.ts'

// Stores a stopped cluster with PostgreSQL, which `postgres.long.int.test.ts` opens. Each of its three databases has both ranges. The
// first region has failed with transactions that no standby has, and another has taken over. So it still owes their list.

const SCHEMA = `
  create table plans (id int primary key, name text not null);
  create table accounts (tenant int, id int, email text unique, primary key (tenant, id));
  create table ledger (tenant bigint, id text, amount numeric, note text, primary key (tenant, id)) partition by hash (tenant);
  create table ledger_0 partition of ledger for values with (modulus 2, remainder 0);
  create table ledger_1 partition of ledger for values with (modulus 2, remainder 1);
  create table orders (tenant bigint not null, id uuid primary key);
  create table lines (id uuid primary key, of uuid not null references orders)`
const TABLES = {
  keyspace: 'shop',
  column: 'tenant',
  tables: ['accounts', 'ledger', 'orders', { name: 'lines', via: 'of' }],
  global: ['plans'],
}
const FIRST_ROWS = `
  insert into plans values (1, 'free'), (2, 'paid');
  insert into accounts select tenant, id, format('%s.%s@example.org', tenant, id) from unnest('{1,7,42,99}'::int[]) tenant, generate_series(1, 3) id;
  insert into ledger select tenant, 'first-' || id, id / 4.0, repeat('naïve 🍈', id * id) from accounts;
  insert into orders select tenant, gen_random_uuid() from accounts;
  insert into lines select gen_random_uuid(), id from orders`
const LOST = ['lost-1', 'lost-2', 'lost-3']
const WAIT = { timeoutMs: 150_000, everyMs: 200 }

/** The file `sample.json` of a stored cluster. */
export interface PostgresSample {
  /** The SQL that has created the tables, and their tables file. */
  readonly schema: string
  readonly tables: object
  /** What the owners have, by table. */
  readonly rows: Readonly<Record<string, unknown>>
  /** The ids in `ledger` that only the first region has. */
  readonly lost: readonly string[]
}

/** All rows of these tables, in a fixed order. */
export async function rowsAt(url: string, tables: readonly string[]): Promise<PostgresSample['rows']> {
  const all = tables.map((name) => `(select jsonb_agg(t order by t::text) from ${name} t) as ${name}`)
  return (await sqlAt<PostgresSample['rows']>(url, `select ${all.join(', ')}`, 'postgres'))[0] ?? {}
}

/** Inserts a row into `ledger`, in whichever of these databases accepts it first. */
export const writeLedger = (urls: readonly string[], tenant: number, id: string): Promise<unknown> =>
  waitFor(
    `a write of tenant ${tenant}`,
    () => Promise.any(urls.map((url) => sqlAt(url, `insert into ledger values (${tenant}, '${id}', 1)`))),
    WAIT,
  )

export const databaseUrls = ({ regions }: World): string[] => regions.map(({ database }) => database?.url ?? '')

/** Stores a cluster of the checkout `home`, whose schema `meridian` has this version. */
export async function storePostgres(home: string, version: number): Promise<void> {
  await using folder = await tempDir('release-')
  const data = join(folder.path, 'cluster')
  const programs = await withSmallSegments(folder.path)
  let regions: readonly string[]
  {
    await using world = await startLab(home, data, programs)
    regions = world.regions.map(({ id }) => id)
    const rows = await writeHistory(home, world, folder.path)
    const sample: PostgresSample = { schema: SCHEMA, tables: TABLES, rows, lost: LOST }
    await writeFile(join(folder.path, 'sample.json'), JSON.stringify(sample))
  }
  for (const region of regions) {
    // The lab stops its databases at once. This recovers them without any replication, and removes needless WAL.
    const server = join(data, 'state', region, 'postgres')
    const { command, args, cwd, account } = serverCommand(join(programs.bin, 'postgres'), server, 'data', ['--single'])
    const single = promisify(execFile)(command, [...args, 'postgres'], { ...account, cwd })
    single.child.stdin?.end()
    await single
  }
  store('schema', version, [
    ...WITHOUT_CACHES,
    '-C',
    folder.path,
    '.',
    '-C',
    home,
    'regions/topology.yaml',
    'regions/wan',
  ])
}

async function startLab(home: string, data: string, programs: PostgresPrograms): Promise<World> {
  const modules = ['lab/src/index.ts', 'server/src/world.ts', 'postgres/src/index.ts']
  const release = Object.assign(
    {},
    ...(await Promise.all(modules.map((name) => import(join(home, 'packages', name))))),
  ) as {
    startWorld: typeof startWorld
    worldDefaults: typeof worldDefaults
    tablesFile: typeof tablesFile
  }
  return release.startWorld({
    ...release.worldDefaults(data),
    postgres: {
      programs,
      keyType: 'bigint',
      tables: release.tablesFile.parse(TABLES),
      create: async (db) => void (await db.query(SCHEMA)),
      settings: { fsync: 'off', wal_recycle: 'off' },
    },
    calibrationSamples: 5,
    basePort: BASE_PORT,
    regions: 3,
    etcdMembers: 1,
    fresh: true,
    insecure: true,
  })
}

/** Also exports the tenant 42 and the audit logs into `folder`. @returns the rows of the owners at the end */
async function writeHistory(home: string, world: World, folder: string): Promise<PostgresSample['rows']> {
  const run = launcherOf(home, world.dataDir)
  const [first = '', second = '', third = ''] = world.regions.map(({ id }) => id)
  const urls = databaseUrls(world)
  const [failing = '', ...others] = urls
  const names = [...TABLES.tables, ...TABLES.global].map((table) => (typeof table === 'string' ? table : table.name))
  const equalRows = (among: readonly string[]): Promise<PostgresSample['rows']> =>
    waitFor(
      'equal rows',
      async () => {
        const all = await Promise.all(among.map((url) => rowsAt(url, names)))
        return new Set(all.map((rows) => JSON.stringify(rows))).size === 1 && all[0]
      },
      WAIT,
    )
  const settled = (among: readonly string[]): Promise<unknown> =>
    waitFor(
      'the end of the initial copies',
      async () => {
        const pending = `select from meridian.copy where document ->> 'state' not in ('leading', 'following')`
        return (await Promise.all(among.map((url) => sqlAt(url, pending, 'postgres')))).flat().length === 0
      },
      WAIT,
    )

  await run('keyspace', 'create', 'shop', '--pool', 'shop', '--owner', first, '--standbys', `${second},${third}`)
  await run('range', 'policy', 'shop/', '--failover', 'manual')
  await run('range', 'open', 'shop/')
  await waitFor('the first rows', () => sqlAt(failing, FIRST_ROWS, 'meridian'), WAIT)
  await equalRows(urls)
  await run('shard', 'split', 'shop/42')
  await run('range', 'split', 'shop/42')
  await run('range', 'transfer', 'shop/42', '--to', second)
  for (const tenant of [7, 42]) await writeLedger(urls, tenant, 'moved')
  await equalRows(urls)
  await settled(urls)
  await run('tenant', 'export', 'shop/42', join(folder, 'tenant-42'))
  await run('audit', 'export', join(folder, 'audit'))

  for (const { pid } of await sqlAt<{ pid: number }>(failing, 'select pid from pg_stat_replication', 'postgres'))
    process.kill(pid, 'SIGSTOP')
  for (const id of LOST) await writeLedger([failing], 7, id)
  await powerOff(world, first)
  await run('region', 'failover', first, '--powered-off', '--yes', '--reason', 'sample')
  for (const tenant of [7, 42]) await writeLedger(others, tenant, 'taken-over')
  await equalRows(others)
  await settled(others)
  return equalRows(others)
}

async function powerOff(world: World, region: string): Promise<void> {
  const processes = world.processes().filter((each) => each.region === region)
  for (const { name } of processes) world.pause(name)
  // The children of PostgreSQL have process groups of their own.
  for (const { pid } of processes) {
    for (const child of readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? [])
      process.kill(Number(child), 'SIGKILL')
  }
  await Promise.all(processes.map(({ name }) => world.kill(name)))
}
