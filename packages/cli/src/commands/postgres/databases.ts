// Finds the databases that a command names, and connects to them. The user gives either URLs, or the name of a node pool: the
// databases, one in each region, that serve a keyspace (a set of tenants, such as `shop`). The URLs of a pool come from a
// `meridian.yaml` on this machine, which configures an agent, the process that manages one of those databases.
import { globSync } from 'node:fs'
import { join } from 'node:path'
import type { MeridianClient } from '@meridian/client'
import { loadProcessConfig, parseYaml, readConfig } from '@meridian/deploy'
import { connect, formatAddress, parseAddress, tablesFile } from '@meridian/postgres'
import type { Database, DatabaseAddress, Tables } from '@meridian/postgres'
import { resolveAddress } from '@meridian/postgres/adopt'
import { codeOf, MeridianError, messageOf } from '@meridian/topology'
import type { KeyspaceName, RegionId } from '@meridian/topology'
import { connect as connectToCluster } from '../../connection/connection.ts'
import { REGIONS } from '../../paths.ts'
import type { CommandContext } from '../../program/program.ts'

interface FindOptions {
  /** `--config`: the `meridian.yaml` to read, instead of searching this machine for one. */
  readonly config?: string
  /** If set, a bare word that names no node pool of this machine is taken as the name of a database, as in psql. */
  readonly takesDatabaseName?: boolean
}

export interface DatabaseOptions extends FindOptions {
  readonly statementTimeout: number
}

interface FoundDatabase {
  /** The name of its agent. Undefined if the user has given its URL. */
  readonly agent: string | undefined
  readonly address: DatabaseAddress
}

const nameOf = ({ agent, address }: FoundDatabase): string => agent ?? formatAddress(address)

function assertDistinct(found: readonly FoundDatabase[]): void {
  const twice = found.map(nameOf).find((name, at, names) => names.indexOf(name) < at)
  if (twice !== undefined) throw new MeridianError('INVALID_ARGUMENT', `${twice} is named twice`)
}

/** An argument of this form may name a node pool. A URL or a connection string never has it. */
const POOL = /^[a-z][a-z0-9-]*$/
/** The configuration of a region, or of one host of a region, below a folder of regions. */
const CONFIGS = '{*,*/*}/meridian.yaml'

/**
 * Reads the tables file, the YAML file that says which tables belong to tenants.
 *
 * @throws MeridianError CONFIG_INVALID, one line `file:line:col path: message` per problem.
 */
export async function loadTables(file: string | undefined): Promise<Tables | undefined> {
  return file === undefined ? undefined : parseYaml(tablesFile, await readConfig(file), file)
}

/**
 * Runs `work` with a connection to each database, keyed by its agent's name or else its address. Ctrl-C closes them.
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
  assertDistinct(places)
  const databases = new Map<string, Database>()
  using open = new DisposableStack()
  const interrupt = (): void => open.dispose()
  signal.addEventListener('abort', interrupt)
  open.defer(() => signal.removeEventListener('abort', interrupt))
  for (const place of places) {
    const db = await connect(place.address, {
      connectTimeoutMs: context.options.timeoutMs,
      statementTimeoutMs: options.statementTimeout,
      // Sets `client_connection_check_interval`, so that the server stops a running statement soon after Ctrl-C.
      clientCheckMs: 1_000,
    })
    const close = (): void => void db.end().catch(() => {})
    if (signal.aborted) close()
    signal.throwIfAborted()
    open.defer(close)
    databases.set(nameOf(place), db)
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
  options: FindOptions,
): Promise<FoundDatabase[]> {
  const [first = ''] = named
  const urls = named.length === 1 && POOL.test(first) ? await urlsOfPool(context, first, options) : undefined
  if (urls === undefined) return named.map((url) => ({ agent: undefined, address: typedAddress(context, url) }))
  return urls.map(([agent, url]) => ({ agent, address: parseAddress(url) }))
}

/**
 * Finds the databases of a keyspace: those that `--database` names, or else those of its node pool.
 *
 * @param known.pool the keyspace's pool. Without it, a pool with the keyspace's name is tried, which is the usual case. The
 *   control plane may be down, so it is asked only if that fails.
 * @param known.region the region whose `meridian.yaml` is preferred. A test cluster has those of all regions on one machine,
 *   each with the URLs by which its own region reaches the databases.
 */
export async function findKeyspaceDatabases(
  context: CommandContext,
  keyspace: KeyspaceName,
  options: FindOptions & { readonly database?: readonly string[] },
  known: { readonly pool?: string | undefined; readonly region?: RegionId | undefined } = {},
): Promise<FoundDatabase[]> {
  const { pool, region } = known
  const find = (named: readonly string[]): Promise<FoundDatabase[]> =>
    region === undefined
      ? findDatabases(context, named, options)
      : findDatabases({ ...context, options: { ...context.options, region } }, named, options).catch(() =>
          findDatabases(context, named, options),
        )
  const found = await find(options.database ?? [pool ?? keyspace]).catch(async (error: unknown) => {
    if (options.database !== undefined || pool !== undefined) throw error
    // The map, the cluster's routing information, names each keyspace's pool. If it cannot be had, report the first error.
    await using connection = await connectToCluster(context, { need: 'map' }).catch(() => Promise.reject(error))
    return await find([poolOf(connection.client, keyspace)])
  })
  assertDistinct(found)
  return found
}

/**
 * Returns the node pool of a keyspace. Only the keyspaces of Meridian's sample key-value store have none.
 *
 * @throws MeridianError KEYSPACE_UNKNOWN; INVALID_ARGUMENT for such a keyspace
 */
export function poolOf({ router }: MeridianClient, keyspace: KeyspaceName): string {
  const [range] = router.map.global.ranges.list(keyspace)
  if (range === undefined) throw new MeridianError('KEYSPACE_UNKNOWN', `there is no keyspace ${keyspace}`)
  if (range.pool !== undefined) return range.pool
  throw new MeridianError('INVALID_ARGUMENT', `keyspace ${keyspace} has keys and values, and no tables`)
}

/** The name of the agent and the URL of each database of a pool. Undefined if `pool` is the name of a database instead. */
async function urlsOfPool(
  context: CommandContext,
  pool: string,
  { config: file, takesDatabaseName = false }: FindOptions,
): Promise<(readonly [string, string])[] | undefined> {
  const { data, region } = context.options
  // Search the data folder of a local test cluster, then this machine's own configuration, then the system's.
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
      // `peers` has the URLs of the pool's other databases, by the names of their agents.
      return [[agent.id, agent.url], ...Object.entries(agent.peers)]
  }
  if (takesDatabaseName) return undefined
  throw new MeridianError(
    'CONFIG_INVALID',
    `no agent of node pool ${pool} is in ${file ?? folders.join(', ')}. Name the meridian.yaml of one with --config, or the URLs of the databases. For a database of that name, write dbname=${pool}`,
  )
}

/**
 * Turns an error of PostgreSQL or of the connection into a MeridianError, so that it is not reported as a bug of this program.
 * The SQLSTATEs are query_canceled (57014), undefined_column (42703), insufficient_privilege (42501) and
 * dependent_objects_still_exist (2BP01).
 */
export function explained(error: unknown): unknown {
  if (error instanceof MeridianError || !(error instanceof Error)) return error
  const code = String(codeOf(error))
  if (code === '57014' || error.message === 'Query read timeout')
    return new MeridianError('UNAVAILABLE', 'a statement took too long. Allow more with --statement-timeout', {
      cause: error,
    })
  // Only errors of PostgreSQL have a `severity`, and those of the network have codes such as ECONNREFUSED. Others stay
  // unchanged.
  if (!('severity' in error) && !/^E[A-Z]+$/.test(code) && !/connection/i.test(error.message)) return error
  const detail = 'detail' in error && typeof error.detail === 'string' ? `\n${error.detail}` : ''
  if (code === '42703') {
    const text = `PostgreSQL: ${error.message}. If a tenant column was renamed, run install with its new name in the tables file`
    return new MeridianError('CONFIG_INVALID', text, { cause: error })
  }
  const kind = code === '42501' ? 'FORBIDDEN' : code === '2BP01' ? 'CONFIG_INVALID' : 'UNAVAILABLE'
  return new MeridianError(kind, `PostgreSQL: ${messageOf(error)}${detail}`, { cause: error })
}
