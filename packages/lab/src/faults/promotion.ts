import { randomBytes } from 'node:crypto'
import { readFile, realpath, rename, rm, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import type { ProcessSpec, Supervisor } from '@meridian/deploy'
import type { Promotion, StartedFault } from '@meridian/drill/faults/fault'
import { waitUntil } from '@meridian/drill/wait-until'
import { systemClock } from '@meridian/loop'
import {
  parseAddress,
  quoteText,
  runServerCommand,
  serverCommand,
  serverFile,
  value,
  withDatabase,
} from '@meridian/postgres'
import type { Database, DatabaseAddress } from '@meridian/postgres'
import { formatMs, MeridianError } from '@meridian/topology'
import type { WorldProcessSpec } from '../world/world-processes.ts'
import type { WorldDatabase } from '../world/world.ts'
import { relaySpec } from './relay.ts'

// A failover inside a region, as Patroni makes it with its defaults: the standby is asynchronous, and has no failover slots.
//
// The agent tells a promotion from a restore by the time at which the server started, so the standby must not restart. It listens on
// another loopback address, and a relay on the region's address leads to it afterwards, as HAProxy would.

export type Promoted = Pick<StartedFault, 'hit' | 'note' | 'proof'>

export interface PromotionParts {
  readonly database: Pick<WorldDatabase, 'url' | 'passwordFile' | 'port' | 'processName'>
  /** Has the data directories. `data` is that of the primary, or a link to it. */
  readonly folder: string
  /** The folder of PostgreSQL's programs. */
  readonly bin: string
  readonly supervisor: Supervisor
  /** Those of the lab. The promoted server takes the place of the former primary in this list. */
  readonly processes: WorldProcessSpec[]
}

/** A fast shutdown waits for every subscriber, also for one that is cut off. Below the supervisor's limit for a stop, ms. */
const SHUTDOWN_MS_MAX = 4000
const WAITING = { clock: systemClock, signal: AbortSignal.any([]), limitMs: 120_000 }
/** A standby in production has run for long. This one has done so once it has replayed a heartbeat from after its start. */
const HAS_NEW_MARK = `select true from meridian.mark where term = '' and wall_ms > extract(epoch from pg_postmaster_start_time()) * 1000`
const TIMELINE = `select ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int`

/** Resolves when the promoted server accepts writes at the region's address. */
export async function promoteStandby(parts: PromotionParts, { region, loseMs }: Promotion): Promise<Promoted> {
  const { supervisor, database, folder, processes } = parts
  const former = processes.find((each) => each.kind === 'postgres' && each.region === region)
  if (former === undefined) throw new Error(`assertion: ${region} has no database`)
  const number = supervisor.list().filter(({ name }) => name.startsWith(database.processName)).length + 1
  const host = former.spec.args.includes('127.0.0.2') ? '127.0.0.3' : '127.0.0.2'
  const primary = { ...parseAddress(database.url), user: 'postgres' }
  const standby = { ...primary, hosts: [{ host, port: database.port }] }
  const directory = `data-${randomBytes(4).toString('hex')}`
  const spec: ProcessSpec = {
    ...former.spec,
    name: `${database.processName}-${number}`,
    ...serverCommand(join(parts.bin, 'postgres'), folder, directory, ['-h', host]),
    ready: () => withDatabase(standby, () => Promise.resolve(true)),
  }

  let writtenLsn: string | undefined
  try {
    await startStandby(parts, spec, directory, standby)
    if (loseMs > 0) {
      await withDatabase(standby, async (db) => {
        await follow(db, '')
        await waitUntil(
          WAITING,
          'the standby to disconnect',
          async () => !(await value(db, 'select true from pg_stat_wal_receiver')),
        )
      })
      await systemClock.sleep(loseMs)
    }
    writtenLsn = await withDatabase(primary, (db) => value<string>(db, 'select pg_current_wal_flush_lsn()::text'))
  } catch (error) {
    if (supervisor.list().some(({ name }) => name === spec.name)) await supervisor.stop(spec.name)
    await rm(join(folder, directory), { recursive: true, force: true })
    throw error
  }

  const isClean = await shutDown(supervisor, former.spec.name)
  const relays = supervisor.list().filter(({ name }) => name.startsWith(`${region}/relay-`))
  await Promise.all(relays.map(({ name }) => supervisor.stop(name)))
  processes[processes.indexOf(former)] = { ...former, spec }
  const { lostBytes, timeline } = await withDatabase(standby, async (db) => {
    await db.query('select pg_promote(false)')
    await waitUntil(WAITING, 'the promotion', async () => !(await value(db, 'select pg_is_in_recovery()')))
    await follow(db, '')
    const lacking = await value(db, 'select $1::pg_lsn - pg_last_wal_replay_lsn()', [writtenLsn])
    return { lostBytes: Number(lacking), timeline: await value<number>(db, TIMELINE) }
  })
  const relay = relaySpec({ ...spec, name: `${region}/relay-${number}` }, database.port, host)
  await supervisor.start([{ ...relay, ready: () => withDatabase(primary, () => Promise.resolve(true)) }])
  await makePrimary(folder, directory)

  if (lostBytes > 0 !== loseMs > 0) {
    const found = lostBytes > 0 ? `${lostBytes} bytes of WAL, and should lack none` : 'no WAL, and should lack some'
    throw new MeridianError('INTERNAL', `the promoted standby of ${region} lacks ${found}: see ${spec.logFile}`)
  }
  const loss = loseMs > 0 ? `without the last ${formatMs(loseMs)} of WAL, ${lostBytes} bytes or more` : 'with all WAL'
  return {
    hit: [former.spec.name],
    proof: `a physical standby of ${region} was promoted to timeline ${timeline}, ${loss}`,
    note: isClean
      ? 'The former primary shut down cleanly, so the other regions have received all its commits.'
      : 'The former primary was stopped before every other region had confirmed its last commits.',
  }
}

/** Makes a base backup in `directory`, and resolves when its server streams from the primary. */
async function startStandby(
  { database, folder, bin, supervisor }: PromotionParts,
  spec: ProcessSpec,
  directory: string,
  address: DatabaseAddress,
): Promise<void> {
  const password = await readFile(database.passwordFile, 'utf8')
  const primary = `host=127.0.0.1 port=${database.port} user=postgres`
  const backup = [`--dbname=${primary}`, '--checkpoint=fast', '--no-sync', '--no-manifest']
  await runServerCommand(serverCommand(join(bin, 'pg_basebackup'), folder, directory, backup), { PGPASSWORD: password })
  await serverFile(join(folder, directory, 'standby.signal'), '')
  await supervisor.start([spec])
  await withDatabase(address, async (db) => {
    await follow(db, `${primary} password=${password}`)
    await waitUntil(
      WAITING,
      'the standby to get a heartbeat of the agent',
      async () => (await value(db, HAS_NEW_MARK)) === true,
    )
  })
}

/** @param conninfo empty: no server */
async function follow(db: Database, conninfo: string): Promise<void> {
  await db.query(`alter system set primary_conninfo = ${quoteText(conninfo)}`)
  await db.query('select pg_reload_conf()')
}

/** A fast shutdown, and an immediate one if that takes too long. @returns whether the fast one has sent all WAL */
async function shutDown(supervisor: Supervisor, name: string): Promise<boolean> {
  let isClean = true
  const timer = setTimeout(() => {
    isClean = false
    void supervisor.kill(name, 'SIGQUIT')
  }, SHUTDOWN_MS_MAX)
  await supervisor.stop(name, 'SIGINT').finally(() => clearTimeout(timer))
  return isClean
}

/** Lets the next start of the lab use `directory`, and deletes that of the former primary. */
async function makePrimary(folder: string, directory: string): Promise<void> {
  const [data, former] = [join(folder, 'data'), join(folder, `before-${directory}`)]
  await rename(data, former)
  await symlink(directory, data)
  await rm(await realpath(former), { recursive: true })
  await rm(former, { force: true })
}
