// Starts single PostgreSQL servers outside the cluster, for the parts of `meridian bench price` that compare with plain
// PostgreSQL, or that measure Meridian's triggers without its processes.
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { pathToFileURL } from 'node:url'
import { createServerData, findPostgres, serverCommand, serverFile, serverSettings } from '@meridian/postgres'
import type * as Postgres from '@meridian/postgres'
import type { PgbenchTarget } from '../../postgres/pgbench.ts'
import { until } from '../trial.ts'
import type { Trial } from '../trial.ts'

/** A port that the cluster does not use. Each of its three regions has 100 ports, counted from `basePort`. */
export const sparePort = ({ basePort }: Trial, index: number): number => basePort + 300 + index

/** The package `@meridian/postgres` of the measured release, whose sources are in `home`. It installs that release's triggers. */
export const postgresPackageOf = async ({ home }: Trial): Promise<typeof Postgres> =>
  (await import(pathToFileURL(join(home, 'packages/postgres/src/index.ts')).href)) as typeof Postgres

export interface PlainServer extends AsyncDisposable {
  readonly folder: string
  readonly password: string
  readonly superuser: PgbenchTarget
}

/** Creates the data directory of a server with the lab's settings. Disposing removes it. */
export async function createServer(
  folder: string,
  port: number,
  settings: Readonly<Record<string, string>> = {},
): Promise<PlainServer> {
  const [[programs], password, passwordFile] = [findPostgres(), randomUUID(), join(folder, 'password')]
  await createServerData(programs, folder, password)
  await writeFile(passwordFile, password, { mode: 0o600 })
  await serverFile(join(folder, 'data/postgresql.conf'), serverSettings(programs, port, settings))
  const superuser = { port, user: 'postgres', database: 'postgres', passwordFile }
  return { folder, password, superuser, [Symbol.asyncDispose]: () => rm(folder, { recursive: true, force: true }) }
}

/** Starts a server. Disposing stops it. @param wrapper a command that runs `postgres`, such as Valgrind */
export async function startServer(
  trial: Trial,
  { folder }: PlainServer,
  wrapper: readonly string[] = [],
): Promise<AsyncDisposable & { readonly pid: number }> {
  const [program, ...more] = [...wrapper, join(findPostgres()[0].bin, 'postgres')]
  const { command, args, cwd, account } = serverCommand(program, folder, 'data', more)
  const child = spawn(command, args, {
    ...account,
    cwd,
    env: { PATH: process.env['PATH'] },
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  await once(child, 'spawn')
  const [log, closed] = [text(child.stderr), once(child, 'close')]
  await using started = new AsyncDisposableStack()
  started.defer(async () => {
    child.kill('SIGINT')
    await closed
  })
  await until(trial, 'PostgreSQL to start', async () => {
    if (child.exitCode !== null) throw new Error(`PostgreSQL did not start: ${await log}`)
    return /^ready/m.test(await readFile(join(folder, 'data/postmaster.pid'), 'utf8').catch(() => ''))
  })
  return Object.assign(started.move(), { pid: Number(child.pid) })
}
