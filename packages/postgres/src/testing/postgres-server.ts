import { readFile, rename, rm, stat, writeFile } from 'node:fs/promises'
import { readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePort, serverProcess, tempDir, waitFor } from '@meridian/testkit'
import type { ServerControl } from '@meridian/testkit'
import pg from 'pg'
import type { Client } from 'pg'
import { parseAddress } from '../db/address.ts'
import type { DatabaseAddress } from '../db/address.ts'
import { connect } from '../db/connection.ts'
import {
  createServerData,
  runServerCommand,
  serverCommand,
  serverFile,
  serverFolder,
  serverSettings,
} from '../db/local/data-folder.ts'
import { findPostgres } from '../db/local/programs.ts'
import type { PostgresPrograms } from '../db/local/programs.ts'
import { quoteName } from '../db/quoting.ts'
import { grantStatisticsSql } from '../setup/check/physical-standbys.ts'
import { agentGrants } from '../setup/install/agent-role.ts'
import { selfSigned } from './self-signed.ts'

/** The password of every role of a test server. */
export const TEST_PASSWORD = 'password-of-tests'

/** `postgres` is the superuser. `meridian` has the rights of Meridian's agent, and owns the tables. `app` uses them. */
export type TestRole = 'postgres' | 'meridian' | 'app'

export interface PostgresOptions {
  /** The PostgreSQL installation to run, one of `findPostgres()`. Default: the latest. */
  readonly programs?: PostgresPrograms
  /** Settings for `postgresql.conf`. `fsync` is off by default, which loses nothing when only processes are killed. */
  readonly settings?: Readonly<Record<string, string>>
  /** Files for the data folder, by name, such as `server.key`. */
  readonly files?: Readonly<Record<string, string>>
  /** The server accepts only TLS connections, and its URLs verify its certificate. */
  readonly tls?: boolean
  /** Makes the new server a physical standby of this one. */
  readonly standbyOf?: PostgresServer
}

export interface TestDatabase {
  readonly name: string
  /** Returns a URL with `?password_file=`, for Meridian's commands. The default role is `meridian`. */
  url(role?: TestRole): string
  address(role?: TestRole): DatabaseAddress
  /** Connects with Meridian's settings, so names must be schema-qualified. The connection is closed with the server. */
  connect(role?: TestRole): Promise<Client>
  /** Connects as an application does, by default as `app`. The connection is closed with the server. */
  session(role?: TestRole): Promise<Client>
}

/** `kill`, `pause` and `resume` reach all processes of the server. `stop` is a fast shutdown. */
export interface PostgresServer extends ServerControl, AsyncDisposable {
  readonly programs: PostgresPrograms
  readonly port: number
  readonly dataFolder: string
  readonly passwordFile: string
  /** Creates a database. The role `meridian` runs `schema` in it, and `app` may use what that creates. */
  createDatabase(name: string, schema?: string): Promise<TestDatabase>
  /** Returns a handle for an existing database. */
  database(name: string): TestDatabase
}

const READY_TIMEOUT_MS = 60_000

/** Starts a PostgreSQL server for a test on 127.0.0.1, with SCRAM logins. Disposing of it also deletes its data. */
export async function startPostgres(options: PostgresOptions = {}): Promise<PostgresServer> {
  const { standbyOf } = options
  const programs = options.programs ?? standbyOf?.programs ?? findPostgres()[0]
  const port = await freePort()
  const temporary = await tempDir('meridian-postgres-')
  const dataFolder = join(temporary.path, 'data')
  const passwordFile = join(temporary.path, 'password')
  const { command, args, cwd, account } = serverCommand(join(programs.bin, 'postgres'), temporary.path)
  // Many container images leave a superuser's password there, which no stream may use.
  const child = serverProcess(
    'postgres',
    command,
    args,
    cwd,
    { HOME: temporary.path, PGPASSWORD: 'of another role' },
    account,
  )
  const clients: Client[] = []
  const tls = options.tls === true ? await selfSigned(temporary.path) : undefined
  const secure = tls === undefined ? '' : `&sslmode=verify-full&sslrootcert=${encodeURIComponent(tls.file)}`

  const database = (name: string): TestDatabase => {
    const url = (role: TestRole = 'meridian'): string =>
      `postgres://${role}@127.0.0.1:${port}/${encodeURIComponent(name)}?password_file=${encodeURIComponent(passwordFile)}${secure}`
    return {
      name,
      url,
      address: (role) => parseAddress(url(role)),
      async connect(role) {
        const client = await connect(parseAddress(url(role)))
        clients.push(client)
        return client
      },
      async session(user = 'app') {
        const ssl = tls && { ca: tls.cert, host: '127.0.0.1' }
        const client = new pg.Client({ host: '127.0.0.1', port, user, database: name, password: TEST_PASSWORD, ssl })
        clients.push(client.on('error', () => {}))
        await client.connect()
        return client
      },
    }
  }
  const run = async (name: string, role: TestRole, ...statements: string[]): Promise<void> => {
    const client = await database(name).session(role)
    for (const statement of statements) await client.query(statement)
    await client.end()
  }
  /** Signals the postmaster's children one by one, because each has its own process group. */
  const signalAll = (signal: NodeJS.Signals): void => {
    if (!child.running) return
    child.pause()
    for (const pid of readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8').match(/\d+/g) ?? [])
      process.kill(Number(pid), signal)
    if (signal === 'SIGCONT') child.resume()
  }
  const end = async (signal: NodeJS.Signals): Promise<void> => {
    signalAll('SIGCONT')
    if (child.running) process.kill(child.pid, signal)
    await waitFor('PostgreSQL has ended', () => !child.running, { timeoutMs: READY_TIMEOUT_MS, diagnose: child.logs })
  }

  const server: PostgresServer = {
    programs,
    port,
    dataFolder,
    passwordFile,
    database,
    get pid() {
      return child.pid
    },
    logs: child.logs,
    pause: () => signalAll('SIGSTOP'),
    resume: () => signalAll('SIGCONT'),
    stop: () => end('SIGINT'),
    async kill() {
      signalAll('SIGKILL')
      await child.kill()
    },
    async start() {
      const answers = async (): Promise<boolean> => {
        // Spawn at each attempt: PostgreSQL refuses to start while a killed process still has the shared memory.
        child.spawn()
        await run('postgres', 'postgres')
        return true
      }
      await waitFor('PostgreSQL answers', answers, { timeoutMs: READY_TIMEOUT_MS, everyMs: 50, diagnose: child.logs })
    },
    async createDatabase(name, schema = '') {
      await run('postgres', 'postgres', `create database ${quoteName(name)} owner meridian`)
      await run(name, 'postgres', agentGrants(programs.major, 'meridian', name).join(';'))
      const rights = ['tables', 'sequences'].map(
        (kind) => `alter default privileges in schema public grant all on ${kind} to app;`,
      )
      await run(name, 'meridian', rights.join('') + schema)
      return database(name)
    },
    async [Symbol.asyncDispose]() {
      for (const client of clients) client.connection.stream.destroy()
      await end('SIGQUIT')
      await temporary[Symbol.asyncDispose]()
    },
  }

  try {
    await serverFolder(temporary.path)
    await writeFile(passwordFile, `${TEST_PASSWORD}\n`, { mode: 0o600 })
    if (standbyOf === undefined) {
      await runServerCommand({ command: 'cp', args: ['-a', await template(programs), dataFolder], cwd, account })
    } else {
      // `adopt` makes this grant on a server with a physical standby. The upstream server of a cascading standby has it already.
      const upstream = await standbyOf.database('postgres').session('postgres')
      const grant = `do $$ begin if not pg_is_in_recovery() then ${grantStatisticsSql('meridian')}; end if; end $$`
      await upstream.query(grant).finally(() => void upstream.end())
      const from = ['--host=127.0.0.1', `--port=${standbyOf.port}`, '--username=postgres', '--dbname=dbname=postgres']
      const how = ['--write-recovery-conf', '--checkpoint=fast', '--no-sync']
      const backup = serverCommand(join(programs.bin, 'pg_basebackup'), temporary.path, 'data', [...from, ...how])
      await runServerCommand(backup, { PGPASSWORD: TEST_PASSWORD })
    }
    const settings = serverSettings(programs, port, { fsync: 'off', ...(tls && { ssl: 'on' }), ...options.settings })
    const hba = ['all', 'replication'].map((to) => `hostssl ${to} all 127.0.0.1/32 scram-sha-256\n`).join('')
    const tlsFiles = tls && { 'server.crt': tls.cert, 'server.key': tls.key, 'pg_hba.conf': hba }
    for (const [name, text] of Object.entries({ 'postgresql.conf': settings, ...tlsFiles, ...options.files }))
      await serverFile(join(dataFolder, name), text)
    await server.start()
    if (standbyOf === undefined) {
      const roles = ['meridian', 'app'].map((role) => `create role ${role} login password '${TEST_PASSWORD}'`)
      await run('postgres', 'postgres', roles.join(';'), 'alter role meridian set search_path = public')
    }
    return server
  } catch (error) {
    await server[Symbol.asyncDispose]()
    throw error
  }
}

/**
 * Returns a cached data folder to copy. `initdb` takes seconds, so it runs once for each user and build of PostgreSQL.
 */
async function template(programs: PostgresPrograms): Promise<string> {
  const build = await stat(join(programs.bin, 'postgres'))
  const folder = join(tmpdir(), `meridian-initdb-${process.getuid?.()}-${programs.major}-${build.size}-${build.ino}`)
  const exists = (): Promise<boolean> => readFile(join(folder, 'PG_VERSION')).then(Boolean, () => false)
  if (await exists()) return folder
  await using made = await tempDir('meridian-initdb-')
  await createServerData(programs, made.path, TEST_PASSWORD)
  try {
    await rename(join(made.path, 'data'), folder)
  } catch (error) {
    // Unless another test was faster, a cleaner of old files has left empty folders.
    if (await exists()) return folder
    await rm(folder, { recursive: true })
    await rename(join(made.path, 'data'), folder).catch(() => Promise.reject(error))
  }
  return folder
}
