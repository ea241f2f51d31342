import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { findPostgres } from '@meridian/postgres'
import { MeridianError } from '@meridian/topology'

const CLIENTS = 8

export interface PgbenchTarget {
  readonly port: number
  readonly user: string
  readonly database: string
  readonly passwordFile: string
  readonly sslmode?: string
}

export interface PgbenchRun {
  readonly transactions: number
  readonly perSecond: number
}

/** Runs pgbench against this machine. @param script is read with `--file=-` @returns what it prints */
export async function pgbench(
  target: PgbenchTarget,
  args: readonly string[],
  signal: AbortSignal,
  script = '',
): Promise<string> {
  const { port, user, database, passwordFile, sslmode = 'disable' } = target
  const env = { PGPASSWORD: (await readFile(passwordFile, 'utf8')).trim(), PGSSLMODE: sslmode, LC_ALL: 'C' }
  const place = ['--host=127.0.0.1', `--port=${port}`, `--username=${user}`, database]
  const running = promisify(execFile)(join(findPostgres()[0].bin, 'pgbench'), [...args, ...place], { env, signal })
  running.child.stdin?.on('error', () => {}).end(script)
  return (await running).stdout
}

/** With prepared statements. Without a script, that is TPC-B. @param total transactions of all clients @param rate in a second */
export async function pgbenchLoad(
  target: PgbenchTarget,
  total: number,
  signal: AbortSignal,
  script?: string,
  rate?: number,
): Promise<PgbenchRun> {
  const args = [
    '--no-vacuum',
    '--protocol=prepared',
    `--client=${CLIENTS}`,
    `--transactions=${Math.ceil(total / CLIENTS)}`,
  ]
  if (rate !== undefined) args.push(`--rate=${rate}`)
  const output = await pgbench(target, script === undefined ? args : [...args, '--file=-'], signal, script)
  const [transactions, failed, perSecond] = [
    /actually processed: (\d+)/,
    /failed transactions: (\d+)/,
    /^tps = ([\d.]+)/m,
  ].map((pattern) => Number(pattern.exec(output)?.[1]))
  if (!transactions || !perSecond || failed !== 0)
    throw new MeridianError('UNAVAILABLE', `pgbench has no result without failures:\n${output}`)
  return { transactions, perSecond }
}
