import type { MeridianClient } from '@meridian/client'
import type { Topology } from '@meridian/deploy'
import { connect, formatAddress, parseAddress, withDatabase } from '@meridian/postgres'
import type { DatabaseAddress } from '@meridian/postgres'
import { dumpFolder, installedTables, majorOf, planAdoption, resolveAddress } from '@meridian/postgres/adopt'
import type { Adoption } from '@meridian/postgres/adopt'
import { mayHold, messageOf, operationId, OWNERSHIP_BATCH_MAX, sitesOf } from '@meridian/topology'
import type { PoolName, RegionId } from '@meridian/topology'
import { randomBytes } from 'node:crypto'
import { callOptions } from '../../change/range-results.ts'
import type { CommandContext } from '../../program/program.ts'
import { fence, refusal } from '../postgres/adopt-steps.ts'
import type { Outcome } from '../postgres/adopt-steps.ts'
import { typedAddress } from '../postgres/databases.ts'
import { until } from '../postgres/open-keyspace.ts'
import { agentAddress, databasesIn, readLogins } from './pool.ts'
import { adoptionLimits, misused } from './setup.ts'
import type { SetupOptions } from './setup.ts'
import { checkStoredUrl, storedUrl, storedUrlNotes } from './stored-url.ts'
import type { StoredUrl } from './stored-url.ts'

export interface FurtherDatabaseOptions extends SetupOptions {
  /** The URL of an administrator of a database that is in service. */
  readonly source?: string
}

/** A database that joins a node pool. */
export interface FurtherDatabase extends StoredUrl {
  readonly region: RegionId
  readonly pool: PoolName
  /** The URLs that its node pool has so far. */
  readonly known: readonly string[]
  /** What the user should know about its URL. */
  readonly notes: readonly string[]
  readonly admin: DatabaseAddress
  readonly agent: DatabaseAddress
}

/** Finds its node pool. @param typed the URL of its administrator */
export function furtherDatabase(
  topology: Topology,
  region: RegionId,
  typed: string,
  wanted: PoolName | undefined,
): FurtherDatabase {
  const notes: string[] = []
  const admin = resolveAddress(typed, (line) => notes.push(line))
  const all = databasesIn(topology)
  const pools = [...new Set(all.map(({ pool }) => pool))]
  const named = all.filter(({ url }) => parseAddress(url).database === admin.database).map(({ pool }) => pool)
  const likely = wanted === undefined ? new Set(pools.length === 1 ? pools : named) : new Set([wanted])
  const first = likely.size === 1 ? all.find(({ pool }) => likely.has(pool)) : undefined
  if (first === undefined)
    misused(
      pools.length === 0
        ? 'the cluster has no database yet: adopt one with "meridian init"'
        : `name one of these with --pool: ${pools.join(', ')}`,
    )
  const { pool } = first
  const known = all.flatMap((each) => (each.pool === pool ? each.url : []))
  const stored = storedUrl(admin, parseAddress(first.url).user, known)
  notes.push(...storedUrlNotes(stored, typed, admin))
  return { ...stored, region, pool, known, notes, admin, agent: agentAddress(pool, stored.url, topology) }
}

/** The URLs of the other regions' databases in its pool. */
export const peersOf = (topology: Topology, { region, pool }: FurtherDatabase): string[] =>
  databasesIn(topology).flatMap((each) => (each.pool === pool && each.region !== region ? each.url : []))

/**
 * Checks that its administrator can log in, and that others can use its URL. The database itself need not exist.
 *
 * @throws MeridianError of `connect` and `checkStoredUrl`
 */
export async function checkAdministrator(
  further: FurtherDatabase,
  { options, terminal }: CommandContext,
): Promise<void> {
  const { admin, known, notes, before } = further
  for (const line of notes) terminal.note(line)
  const limits = { connectTimeoutMs: options.timeoutMs }
  const db = await connect({ ...admin, database: 'postgres' }, limits).catch(() => connect(admin, limits))
  const major = await checkStoredUrl(db, admin, further, known)
    .then(() => majorOf(db))
    .finally(() => void db.end().catch(() => {}))
  try {
    if (before === undefined) dumpFolder(major)
  } catch (error) {
    // Only the token gives access to the source, whose version decides. That check also comes before any database changes.
    terminal.note(`warning: ${messageOf(error)}`)
  }
}

/** How the administrator of `--source` logs in. The TLS parameters that its URL leaves out are those of the topology. */
function sourceLogin({
  user,
  passwordFile,
  typed,
  ...tls
}: DatabaseAddress): Partial<DatabaseAddress> & { user: string } {
  const isSet = (name: string): boolean => typed?.names.includes(name) === true
  return {
    user,
    passwordFile,
    typed,
    ...((isSet('sslmode') || tls.sslrootcert === 'system') && { sslmode: tls.sslmode }),
    ...(isSet('sslrootcert') && { sslrootcert: tls.sslrootcert }),
    ...(tls.sslcert !== undefined && { sslcert: tls.sslcert, sslkey: tls.sslkey }),
  }
}

/** Gives it the roles, the schema and the fence of its peers. @returns why it has stopped, if it has */
export async function fenceLikePeers(
  context: CommandContext,
  topology: Topology,
  database: FurtherDatabase,
  options: FurtherDatabaseOptions,
): Promise<Outcome | undefined> {
  const { pool, admin, agent } = database
  const peers = peersOf(topology, database)
  const source = options.source === undefined ? undefined : typedAddress(context, options.source)
  const placeOf = ({ hosts, database }: DatabaseAddress): string => JSON.stringify([hosts, database])
  const isSource = (address: DatabaseAddress): boolean => source !== undefined && placeOf(address) === placeOf(source)
  const serving = peers
    .map((url) => agentAddress(pool, url))
    .toSorted((a, b) => Number(isSource(b)) - Number(isSource(a)))
  const [first] = serving
  if (first === undefined || (source !== undefined && !isSource(first)))
    misused(`--source must have the host, port and database of one of: ${peers.join(', ')}`)
  const limits = adoptionLimits(context, options)
  const adoption: Adoption = {
    ...limits,
    tables: await withDatabase(first, installedTables, limits.connecting),
    addresses: [...serving, agent],
    admin,
    serving: new Map(serving.map((each) => [each, source && isSource(each) ? sourceLogin(source) : undefined])),
    foreignRoles: databasesIn(topology).flatMap((each) => (each.pool === pool ? [] : parseAddress(each.url).user)),
    secrets: await readLogins(pool),
  }
  const isWhole = options.all === true
  const plan = await planAdoption(adoption)
  if (plan.obstacles.length > 0) return refusal(context, plan.obstacles, 'No database was changed.', isWhole)
  const own = ` of ${formatAddress(agent)}`
  for (const { subject, message } of plan.findings.filter((each) => each.subject.endsWith(own)))
    context.terminal.note(`warning: ${subject}: ${message}`)
  return fence(context, adoption, plan, options)
}

/** Makes its region the standby of those ranges of its pool that have none outside their owner's site, and whose residency allows it. */
export function becomeStandby(
  context: CommandContext,
  { control, router }: MeridianClient,
  { region, pool }: FurtherDatabase,
): Promise<void> {
  const call = callOptions(context)
  return until(context, `${region} is no standby`, async () => {
    const { ranges } = await control.list(undefined, false, call)
    const siteOf = sitesOf(router.map.global.regions)
    const lacking = ranges.filter(
      (range) =>
        range.pool === pool &&
        range.owner !== region &&
        range.standbys.every((each) => siteOf(each) === siteOf(range.owner)) &&
        mayHold(range, region),
    )
    for (const [keyspace, all] of Map.groupBy(lacking, (range) => range.keyspace)) {
      for (let at = 0; at < all.length; at += OWNERSHIP_BATCH_MAX) {
        const batch = all.slice(at, at + OWNERSHIP_BATCH_MAX)
        const assignments = batch.map(({ start, owner, standbys }) => ({
          start,
          owner,
          standbys: [...standbys, region],
        }))
        await control.assign(
          operationId(`standby-${randomBytes(8).toString('hex')}`),
          keyspace,
          assignments,
          batch,
          call,
        )
      }
    }
    return true
  })
}
