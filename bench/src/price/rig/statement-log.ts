import { globSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { rest, within } from '../trial.ts'
import type { Period, Trial } from '../trial.ts'
import type { Cluster } from './cluster.ts'

const SETTINGS = { log_line_prefix: '@@%n|%u|%a|', log_parameter_max_length: '0', log_statement: 'all' }
const ENTRY = /^@@([\d.]+)\|([^|\n]*)\|([^|\n]*)\|LOG: {2}(?:statement|execute [^:\n]*): (.*(?:\n\t.*)*)/gm

export interface Statement {
  readonly region: string
  readonly atMs: number
  readonly user: string
  readonly application: string
  /** The beginning of the text, without its numbers. */
  readonly text: string
}

/** One statement for each Query or Execute message in a server's log. */
export function parseStatements(region: string, log: string): Statement[] {
  return Array.from(log.matchAll(ENTRY), ([, seconds, user = '', application = '', sql = '']) => {
    const text = sql.replaceAll(/\s+/g, ' ').replaceAll(/\d+/g, 'N').trim().slice(0, 70)
    return { region, atMs: 1000 * Number(seconds), user, application, text }
  })
}

/** Turns on `log_statement` in all databases while `work` runs, and returns the statements of the period that it returns. */
export async function loggedStatements(
  trial: Trial,
  { regions }: Cluster,
  work: () => Promise<Period>,
): Promise<Statement[]> {
  const alter = async (changes: readonly string[]): Promise<void> => {
    for (const { admin } of regions) {
      for (const change of changes) await admin.query(`alter system ${change}`)
      await admin.query('select pg_reload_conf()')
    }
    await rest(trial, 1)
  }
  await alter(Object.entries(SETTINGS).map(([name, text]) => `set ${name} = '${text}'`))
  const period = await work()
  await alter(Object.keys(SETTINGS).map((name) => `reset ${name}`))
  const logs = regions.flatMap(({ id, logs: cwd }) =>
    globSync('postgres.log*', { cwd }).map(async (file) =>
      parseStatements(id, await readFile(join(cwd, file), 'utf8')),
    ),
  )
  const statements = within((await Promise.all(logs)).flat(), period)
  if (statements.length === 0) throw new Error('the logs of PostgreSQL have no statement')
  return statements
}
