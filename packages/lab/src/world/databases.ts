import { createHash, randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'

import { logFolder, PRIVATE_FILE, privateFolder, replaceFile } from '@meridian/deploy'
import type { Supervisor, Topology } from '@meridian/deploy'
import { readPems } from '@meridian/loop'
import {
  agentGrants,
  CLAIMS_ON,
  createServerData,
  END_BLOCKER_SQL,
  findInstallation,
  findPostgres,
  install,
  parameterGrants,
  parseAddress,
  quoteName,
  quoteTable,
  quoteText,
  runSteps,
  serverCommand,
  serverFile,
  serverSettings,
  transaction,
  UPDATE_OF_STEP,
  value,
  withDatabase,
} from '@meridian/postgres'
import type { Database, DatabaseAddress, PostgresPrograms } from '@meridian/postgres'
import { scramSecret } from '@meridian/postgres/adopt'
import { ROLE_FUNCTIONS_SQL } from '@meridian/postgres/roles'
import { MeridianError } from '@meridian/topology'

import {
  databaseCertificate,
  databasePort,
  databaseProcess,
  hasVerifiedTls,
  regionsWithDatabase,
  secretFiles,
  SERVER_ROOT_FILE,
} from './database-plan.ts'
import type { LabPostgres, WorldPostgres } from './database-plan.ts'
import type { Steps } from './progress.ts'
import { issueForDatabases } from './world-certificates.ts'
import { worldPaths } from './world-folder.ts'
import type { WorldProcessSpec } from './world-processes.ts'

export interface DatabasesOptions {
  readonly postgres?: LabPostgres | undefined
  readonly dataDir: string
  readonly topology: Topology
  readonly supervisor: Supervisor
  readonly steps: Steps
  readonly env: Readonly<Record<string, string>>
  readonly signal: AbortSignal
}

/** After a crash, a database first replays its WAL. */
const READY_MS_MAX = 120_000

/** Starts the database of each region, with its tables and the fence. It continues what an earlier start left undone. */
export async function startDatabases(options: DatabasesOptions): Promise<WorldProcessSpec[]> {
  const { dataDir, topology, supervisor, steps, env, signal } = options
  if (options.postgres === undefined) return []
  const postgres = { ...options.postgres, programs: await programsFor(options, options.postgres.programs) }
  const { programs, settings } = postgres
  return steps.step('postgres', 'starting PostgreSQL', async () => {
    await privateFolder(dirname(secretFiles(dataDir).password))
    if ('begin' in postgres) await postgres.begin()
    const password = await worldPassword(dataDir)
    const tlsFiles = hasVerifiedTls(topology, postgres) ? await issueTlsFiles(dataDir, topology) : undefined
    const starts = regionsWithDatabase(topology).map(async (region, position): Promise<WorldProcessSpec> => {
      const state = worldPaths(dataDir).state(region.id)
      const folder = join(state, 'postgres')
      const address = parseAddress(region.postgres?.[0]?.url ?? '')
      const superuser = { ...address, user: 'postgres', database: 'postgres' }
      await createServerData(programs, folder, password)
      const text = serverSettings(programs, databasePort(topology, region), {
        ...settings,
        ...(tlsFiles && { ssl: 'on' }),
      })
      for (const [name, content] of Object.entries({ ...tlsFiles, 'postgresql.conf': text }))
        await serverFile(join(folder, 'data', name), content)
      const spec = {
        name: databaseProcess(region.id),
        ...serverCommand(join(programs.bin, 'postgres'), folder),
        env,
        logFile: join(logFolder(state), 'postgres.log'),
        ready: () => withDatabase(superuser, () => Promise.resolve(true)),
        readyTimeoutMs: READY_MS_MAX,
        // A fast shutdown waits until every standby has confirmed the last WAL, and they stop at the same time.
        stopSignal: 'SIGQUIT' as const,
      }
      await supervisor.start([spec], signal)
      await withDatabase(superuser, (db) => createRoles(db, password))
      if ('create' in postgres) {
        await createDatabase(postgres, superuser)
        await withDatabase(address, (db) => createTables(db, postgres, position))
      }
      return { kind: 'postgres', region: region.id, stopRank: 1, spec }
    })
    // No start may go on after a failure: it would run a process that nobody stops.
    await Promise.allSettled(starts)
    const result = await Promise.all(starts)
    const addresses = regionsWithDatabase(topology).map((region) => parseAddress(region.postgres?.[0]?.url ?? ''))
    if ('fill' in postgres) await postgres.fill(addresses, programs, (line) => steps.note(line))
    for (const address of addresses) await withDatabase({ ...address, user: 'postgres' }, grantRights)
    return { result, text: `${result.length} databases of PostgreSQL ${programs.major} have the fence` }
  })
}

/** The files of a data folder by which its server proves who it is, and its streams check the others. */
async function issueTlsFiles(dataDir: string, topology: Topology): Promise<Record<string, string>> {
  const folder = databaseCertificate(dataDir)
  await issueForDatabases(worldPaths(dataDir).certs, topology, regionsWithDatabase(topology)[0]?.id ?? '', folder)
  const { cert, key, ca } = await readPems(folder)
  return { 'server.crt': String(cert), 'server.key': String(key), [SERVER_ROOT_FILE]: String(ca) }
}

/** Only the major version that made the databases can open them. */
export async function programsFor(
  { dataDir, topology }: Pick<DatabasesOptions, 'dataDir' | 'topology'>,
  preferred: PostgresPrograms,
): Promise<PostgresPrograms> {
  const file = regionsWithDatabase(topology)
    .map(({ id }) => join(worldPaths(dataDir).state(id), 'postgres/data/PG_VERSION'))
    .find(existsSync)
  const major = file === undefined ? preferred.major : Number(await readFile(file, 'utf8'))
  const programs = major === preferred.major ? preferred : findPostgres().find((each) => each.major === major)
  if (programs !== undefined) return programs
  throw new MeridianError(
    'TOOL_MISSING',
    `the databases in ${dataDir} need PostgreSQL ${major}. Install it, or set MERIDIAN_POSTGRES to the folder of its initdb`,
  )
}

/** One for all roles of a world. It is random, because every user of the machine can reach the ports. */
async function worldPassword(dataDir: string): Promise<string> {
  const files = secretFiles(dataDir)
  if (!existsSync(files.password)) await replaceFile(files.password, randomBytes(18).toString('hex'), PRIVATE_FILE)
  const password = await readFile(files.password, 'utf8')
  await replaceFile(files.users, `"app" "${worldSecret(password)}"\n`, PRIVATE_FILE)
  await replaceFile(files.pgpass, `127.0.0.1:*:*:*:${password}\n`, PRIVATE_FILE)
  return password
}

/** A proxy logs in with the client's proof, so all databases need the same secret, with the same salt. */
function worldSecret(password: string): string {
  return scramSecret(password, createHash('sha256').update(`salt ${password}`).digest().subarray(0, 16))
}

async function createRoles(db: Database, password: string): Promise<void> {
  for (const role of ['meridian', 'app']) {
    if (await value(db, 'select true from pg_roles where rolname = $1', [role])) continue
    await db.query(`create role ${role} login password ${quoteText(worldSecret(password))}`)
  }
  // Otherwise the tables that this role creates would go to the schema of its name.
  await db.query('alter role meridian set search_path = public')
}

/** Some of these rights count only in the database where they are given. */
async function grantRights(db: Database): Promise<void> {
  const parameters = await value<string[]>(db, `select array_agg(name) from pg_settings where context <> 'internal'`)
  await db.query(parameterGrants('meridian', parameters ?? []).join(';'))
  await db.query(END_BLOCKER_SQL)
  await db.query(ROLE_FUNCTIONS_SQL)
  await runSteps(db, [UPDATE_OF_STEP])
}

async function createDatabase({ tables, programs }: WorldPostgres, superuser: DatabaseAddress): Promise<void> {
  const database = tables.keyspace
  await withDatabase(superuser, async (db) => {
    if (await value(db, 'select true from pg_database where datname = $1', [database])) return
    await db.query(`create database ${quoteName(database)} owner meridian`)
  })
  await withDatabase({ ...superuser, database }, (db) =>
    db.query(agentGrants(programs.major, 'meridian', database).join(';')),
  )
}

async function createTables(db: Database, { tables, keyType, create }: WorldPostgres, position: number): Promise<void> {
  const installed = await findInstallation(db)
  const isNew =
    installed === undefined &&
    (await value(db, 'select to_regclass($1)', tables.tables.slice(0, 1).map(quoteTable))) === undefined
  if (isNew) {
    const rights = ['tables', 'sequences'].map(
      (kind) => `alter default privileges in schema public grant all on ${kind} to app`,
    )
    const work = async (): Promise<void> => {
      await db.query(rights.join(';'))
      await create(db, position)
    }
    await transaction(db, work, { search_path: 'public' })
  }
  // Migrations may have added, renamed and dropped tables since the first start.
  await install(db, installed?.complete === true ? installed : tables, {
    keyType,
    adopt: position === 0,
    claims: CLAIMS_ON,
  })
}
