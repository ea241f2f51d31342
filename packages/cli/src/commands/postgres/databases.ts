import { globSync } from 'node:fs'
import { join } from 'node:path'
import { loadProcessConfig, parseYaml, readConfig } from '@meridian/deploy'
import { connect, formatAddress, parseAddress, tablesFile } from '@meridian/postgres'
import type { Database, DatabaseAddress, Tables } from '@meridian/postgres'
import { resolveAddress } from '@meridian/postgres/adopt'
import { codeOf, MeridianError, messageOf } from '@meridian/topology'
import { REGIONS } from '../../paths.ts'
import type { CommandContext } from '../../program/program.ts'

export interface DatabaseOptions {
  readonly config?: string
  /** A bare word that is no node pool of this machine is the name of a database, as in psql. */
  readonly takesDatabaseName?: boolean
  readonly statementTimeout: number
}

const POOL = /^[a-z][a-z0-9-]*$/
const CONFIGS = '{*,*/*}/meridian.yaml'

/** @throws MeridianError CONFIG_INVALID, one line `file:line:col path: message` per problem. */
export async function loadTables(file: string | undefined): Promise<Tables | undefined> {
  return file === undefined ? undefined : parseYaml(tablesFile, await readConfig(file), file)
}

/**
 * Runs `work` with a connection to each database, by its name for people. Ctrl-C closes them.
 *
 * @param named URLs, or the name of one pool
 */
export async function withDatabases<T>(
  context: CommandContext,
  named: readonly string[],
  options: DatabaseOptions,
  work: (databases: ReadonlyMap<string, Database>, addresses: readonly DatabaseAddress[]) => Promise<T>,
): Promise<T> {
  const { signal } = context
  const places = await findDatabases(context, named, options)
  const databases = new Map<string, Database>()
  using open = new DisposableStack()
  const interrupt = (): void => open.dispose()
  signal.addEventListener('abort', interrupt)
  open.defer(() => signal.removeEventListener('abort', interrupt))
  for (const { agent, address } of places) {
    const name = agent ?? formatAddress(address)
    if (databases.has(name)) throw new MeridianError('INVALID_ARGUMENT', `${name} is named twice`)
    const db = await connect(address, {
      connectTimeoutMs: context.options.timeoutMs,
      statementTimeoutMs: options.statementTimeout,
    })
    const close = (): void => void db.end().catch(() => {})
    if (signal.aborted) close()
    signal.throwIfAborted()
    open.defer(close)
    // So the server also ends a running statement when we go away. Some systems lack this setting.
    await db.query(`set client_connection_check_interval = '1s'`).catch(() => {})
    databases.set(name, db)
  }
  try {
    return await work(
      databases,
      places.map(({ address }) => address),
    )
  } catch (error) {
    signal.throwIfAborted()
    throw explained(error)
  }
}

/** Reads a URL that a person has typed, and completes it as psql would. */
export const typedAddress = ({ terminal }: CommandContext, url: string): DatabaseAddress =>
  resolveAddress(url, (line) => terminal.note(line))

/** @param named URLs, or the name of one pool */
export async function findDatabases(
  context: CommandContext,
  named: readonly string[],
  options: DatabaseOptions,
): Promise<{ agent: string | undefined; address: DatabaseAddress }[]> {
  const [first = ''] = named
  const urls = named.length === 1 && POOL.test(first) ? await urlsOfPool(context, first, options) : undefined
  if (urls === undefined) return named.map((url) => ({ agent: undefined, address: typedAddress(context, url) }))
  return urls.map(([agent, url]) => ({ agent, address: parseAddress(url) }))
}

/** As an agent on this machine reaches them. Undefined if the name is that of a database instead. */
async function urlsOfPool(
  context: CommandContext,
  pool: string,
  { config: file, takesDatabaseName = false }: DatabaseOptions,
): Promise<(readonly [string, string])[] | undefined> {
  const { data, region } = context.options
  const folders = [...new Set([join(data, 'regions'), REGIONS, '/etc/meridian'])]
  const found = folders.flatMap((cwd) =>
    globSync(CONFIGS, { cwd })
      .toSorted()
      .map((path) => join(cwd, path)),
  )
  for (const path of file === undefined ? found : [file]) {
    const config = await loadProcessConfig(path)
    const agent = config.agents?.find((each) => each.pool === pool)
    if (agent !== undefined && (region === undefined || region === config.region))
      return [[agent.id, agent.url], ...Object.entries(agent.peers)]
  }
  if (takesDatabaseName) return undefined
  throw new MeridianError(
    'CONFIG_INVALID',
    `no agent of node pool ${pool} is in ${file ?? folders.join(', ')}. Name the meridian.yaml of one with --config, or the URLs of the databases. For a database of that name, write dbname=${pool}`,
  )
}

/** What the database refuses is no bug of this program. */
export function explained(error: unknown): unknown {
  if (error instanceof MeridianError || !(error instanceof Error)) return error
  const code = String(codeOf(error))
  if (code === '57014' || error.message === 'Query read timeout')
    return new MeridianError('UNAVAILABLE', 'a statement took too long. Allow more with --statement-timeout', {
      cause: error,
    })
  if (!('severity' in error) && !/^E[A-Z]+$/.test(code) && !/connection/i.test(error.message)) return error
  const detail = 'detail' in error && typeof error.detail === 'string' ? `\n${error.detail}` : ''
  if (code === '42703') {
    const text = `PostgreSQL: ${error.message}. If a tenant column was renamed, run install with its new name in the tables file`
    return new MeridianError('CONFIG_INVALID', text, { cause: error })
  }
  const kind = code === '42501' ? 'FORBIDDEN' : code === '2BP01' ? 'CONFIG_INVALID' : 'UNAVAILABLE'
  return new MeridianError(kind, `PostgreSQL: ${messageOf(error)}${detail}`, { cause: error })
}
