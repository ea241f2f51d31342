import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { findPostgres } from '@meridian/postgres'
import { obtainPythonDrivers } from '../../packages/postgres-proxy/src/testing/drivers/obtain.ts'

// Clients that are not ours. They need a table `visits (tenant)`, and a global one `users` whose columns have defaults.

export type Workload = 'pgbench' | 'pipeline' | 'pool' | 'signup'

/**
 * Runs so many transactions of the tenant. The session of `pool` serves the neighbour in between.
 *
 * @returns what the client has waited by its own clock, with its login, ms
 */
export type RunClient = (workload: Workload, transactions: number, tenant: string) => Promise<number>

export async function taxClients(port: number, password: string, neighbour: string): Promise<RunClient> {
  const env = { ...process.env, PYTHONPATH: await obtainPythonDrivers(), PGPASSWORD: password }
  const address = `host=127.0.0.1 port=${port} user=app`
  const run = async (program: string, ...args: string[]): Promise<string> =>
    (await promisify(execFile)(program, args, { env })).stdout
  return async (workload, transactions, tenant) => {
    if (workload !== 'pgbench') {
      const rest = workload === 'pool' ? [String(transactions), tenant, neighbour] : [String(transactions / 2), tenant]
      return Number(await run('python3', join(import.meta.dirname, 'tax-client.py'), address, workload, ...rest))
    }
    const script = ['-f', join(import.meta.dirname, 'tax-client.sql'), '-D', `tenant='${tenant}'`]
    const pgbench = join(findPostgres()[0].bin, 'pgbench')
    const out = await run(pgbench, '-n', ...script, '-t', String(transactions), `${address} dbname=shop/${tenant}`)
    const figure = (name: string): number => Number(new RegExp(`${name} = ([\\d.]+) ms`).exec(out)?.[1])
    return transactions * figure('latency average') + figure('initial connection time')
  }
}
