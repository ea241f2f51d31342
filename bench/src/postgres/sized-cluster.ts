import { globSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { waitUntil } from '@meridian/drill/wait-until'
import { globalLeader, startWorld } from '@meridian/lab'
import type { World, WorldPostgres } from '@meridian/lab'
import { connect, findPostgres, parseAddress, tablesFile, value, withDatabase } from '@meridian/postgres'
import type { Database, DatabaseAddress } from '@meridian/postgres'
import { EXIT_CODES } from '@meridian/protocol'
import { MeridianError } from '@meridian/topology'
import { costOf, runCommand } from './run-command.ts'
import type { Cost } from './run-command.ts'
import { hasCompleteCopies, SHOP } from './shop.ts'
import type { ShopOptions } from './shop.ts'
import { fillDatabase, tableNames } from './sized-database.ts'
import type { Size } from './sized-database.ts'

// With full pages, the first reading of a new copy would write all of it to the WAL again.
const SETTINGS = { shared_buffers: '256MB', max_sync_workers_per_subscription: '12', full_page_writes: 'off' }
const WAIT = { everyMs: 250, limitMs: 3_600_000 }
const IS_UNPROVEN = `select true from meridian.copy where document -> 'unproven' is not null`
const IS_BEHIND = 'select true from pg_replication_slots where pg_current_wal_lsn() - confirmed_flush_lsn > 32e6'

export interface SizedRegion {
  readonly id: string
  readonly url: string
  readonly proxyPort: number
  readonly admin: Database
}

export interface SizedCluster extends AsyncDisposable {
  readonly world: World
  /** The owner, its standby, and a region without rows. */
  readonly regions: readonly [SizedRegion, SizedRegion, SizedRegion]
}

/** @param name ends the name of a process, such as `agent` */
export const pidsOf = (world: World, name: string): (number | undefined)[] =>
  world.processes().flatMap((each) => (each.name.endsWith(name) ? [each.pid] : []))

export function until({ clock, signal }: ShopOptions, what: string, holds: () => Promise<boolean>): Promise<void> {
  return waitUntil(
    { clock, signal, limitMs: WAIT.limitMs },
    what,
    async () => (await holds()) || clock.sleep(WAIT.everyMs, signal).then(() => false),
  )
}

/** `meridian postgres adopt`, up to where it needs the agents. */
export async function adopt(
  options: ShopOptions,
  addresses: readonly DatabaseAddress[],
  tables: object,
): Promise<Cost> {
  const { dataDir } = options
  const [file, passwordFile = ''] = [join(dataDir, 'tables.yaml'), addresses[0]?.passwordFile]
  await writeFile(file, JSON.stringify(tables))
  const urls = addresses.map(
    ({ user, hosts: [at] }) =>
      `postgres://${user}@${at?.host}:${at?.port}/${SHOP}?password_file=${encodeURIComponent(passwordFile)}`,
  )
  const admin = ['--admin', 'postgres', '--admin-password-file', passwordFile]
  const args = ['postgres', 'adopt', ...urls, '--tables', file, ...admin, '--yes']
  const { out, ...cost } = await runCommand(options, dataDir, args, [EXIT_CODES.findings])
  if (!out.includes('All databases have the fence'))
    throw new MeridianError('UNAVAILABLE', `adopt has stopped:\n${out}`)
  return cost
}

/** Fills a database, adopts it, and gives it a standby. Resolves when all are at rest. Its files go with it. */
export async function openSizedCluster(
  options: ShopOptions,
  size: Size,
  onCost: (what: string, cost: Cost) => void,
): Promise<SizedCluster> {
  const { topologyFile, insecure, basePort, binaries, lacking, signal, progress } = options
  const dataDir = join(options.dataDir, 'sizes')
  const file = { keyspace: SHOP, column: 'tenant', tables: tableNames(size) }
  const server = { programs: findPostgres()[0], tables: tablesFile.parse(file), settings: SETTINGS }
  const postgres: WorldPostgres = { ...server, keyType: 'bigint', create: (db) => fillDatabase(db, size, signal) }
  const fill = async (addresses: readonly DatabaseAddress[]): Promise<void> => {
    for (const first of addresses.slice(0, 1)) {
      const admin = { ...first, user: 'postgres' }
      await withDatabase({ ...admin, database: 'postgres' }, (db) => db.query(`create database ${SHOP} owner app`))
      progress('writing the rows')
      await withDatabase(admin, (db) => postgres.create(db, 0))
    }
    progress('adopting the database')
    onCost('adopt', await adopt(options, addresses, file))
  }
  await using open = new AsyncDisposableStack()
  const world = await startWorld({
    topologyFile,
    dataDir,
    fresh: true,
    insecure,
    regions: 3,
    etcdMembers: 1,
    basePort,
    binaries,
    lacking,
    postgres: { ...server, begin: () => Promise.resolve(), fill },
    signal,
    progress: (event) => options.onWorld?.(event),
  })
  open.defer(async () => {
    for (const folder of globSync('**/postgres/data', { cwd: dataDir }))
      await rm(join(dataDir, folder), { recursive: true })
  })
  open.use(world)
  const regions: SizedRegion[] = []
  for (const { id, database } of world.regions) {
    if (database === undefined) continue
    const admin = await connect({ ...parseAddress(database.url), user: 'postgres' })
    open.defer(() => void admin.connection.stream.destroy())
    regions.push({ ...database, id, admin })
  }
  const [owner, standby, third] = regions
  if (!owner || !standby || !third) throw new Error('assertion: a cluster without three databases')

  const agents = pidsOf(world, 'agent')
  await options.openKeyspace(world, postgres)
  onCost('first copy', await costOf(agents, () => until(options, 'the copy', () => hasCompleteCopies(standby.admin))))
  const isProven = async (): Promise<boolean> => !(await value(standby.admin, IS_UNPROVEN))
  onCost('its comparison', await costOf(agents, () => until(options, 'the comparison', isProven)))

  progress('letting the databases come to rest')
  await standby.admin.query('vacuum analyze')
  for (const { admin } of regions) {
    await admin.query('checkpoint')
    await until(options, 'the slots', async () => !(await value(admin, IS_BEHIND)))
  }
  await runCommand(options, dataDir, ['leader', 'prefer', owner.id])
  await until(options, 'the leader', async () => (await globalLeader(world).catch(() => undefined)) === owner.id)
  const owned = open.move()
  return { world, regions: [owner, standby, third], [Symbol.asyncDispose]: () => owned.disposeAsync() }
}
