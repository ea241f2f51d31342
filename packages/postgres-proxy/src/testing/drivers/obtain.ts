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

/** Returns the path of the postgres.js module. The first call installs it with npm. */
export async function obtainPostgresJs(version: string): Promise<string> {
  const folder = await cached(`postgres-js-${version}`, (to) => [
    'npm',
    'install',
    '--ignore-scripts',
    '--no-audit',
    `--prefix=${to}`,
    `postgres@${version}`,
  ])
  return join(folder, 'node_modules/postgres/src/index.js')
}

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
