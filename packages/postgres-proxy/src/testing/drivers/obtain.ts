// Downloads the PostgreSQL drivers with which the long tests exercise the proxy, and caches them.

import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

const CACHE = fileURLToPath(new URL('../../../../../.cache/drivers', import.meta.url))
const PSYCOPG = '3.2.10'
const ASYNCPG = '0.32.0'
const PG_BOSS = '12.40.0'
const JDBC = '42.7.8'

/** A folder for PYTHONPATH. The first call installs psycopg and asyncpg with pip. */
export const obtainPythonDrivers = (): Promise<string> =>
  cached(`psycopg-${PSYCOPG}-asyncpg-${ASYNCPG}`, (to) => [
    'python3',
    '-m',
    'pip',
    'install',
    `--target=${to}`,
    `psycopg[binary]==${PSYCOPG}`,
    `asyncpg==${ASYNCPG}`,
  ])

/** A folder with the JAR. The first call gets it with Maven. */
export const obtainJdbc = (): Promise<string> =>
  cached(`jdbc-${JDBC}`, (to) => [
    'mvn',
    '--quiet',
    'dependency:copy',
    `-Dartifact=org.postgresql:postgresql:${JDBC}`,
    `-DoutputDirectory=${to}`,
  ])

/** Returns a `node_modules` folder with this package. The first call installs it with npm. */
async function obtainFromNpm(folder: string, spec: string): Promise<string> {
  const prefix = await cached(folder, (to) => [
    'npm',
    'install',
    '--ignore-scripts',
    '--no-audit',
    `--prefix=${to}`,
    spec,
  ])
  return join(prefix, 'node_modules')
}

/** Returns the path of the postgres.js module. */
export const obtainPostgresJs = async (version: string): Promise<string> =>
  join(await obtainFromNpm(`postgres-js-${version}`, `postgres@${version}`), 'postgres/src/index.js')

/** Returns a `node_modules` folder with pg-boss. */
export const obtainPgBoss = (): Promise<string> => obtainFromNpm(`pg-boss-${PG_BOSS}`, `pg-boss@${PG_BOSS}`)

/** Builds the test program for pgx, and returns its path. Go downloads pgx, and keeps what it has compiled. */
export async function obtainPgxShell(): Promise<string> {
  const program = join(CACHE, 'pgx-shell')
  await promisify(execFile)('go', ['build', '-buildvcs=false', '-o', program], {
    cwd: join(import.meta.dirname, 'pgx'),
  })
  return program
}

async function cached(name: string, command: (to: string) => [string, ...string[]]): Promise<string> {
  const folder = join(CACHE, name)
  if (existsSync(folder)) return folder
  await rm(`${folder}.part`, { recursive: true, force: true })
  const [program, ...args] = command(`${folder}.part`)
  await promisify(execFile)(program, args)
  await rename(`${folder}.part`, folder)
  return folder
}
