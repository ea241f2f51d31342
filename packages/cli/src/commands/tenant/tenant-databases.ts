// The connections of `meridian tenant export`, `restore` and `erase`. `withTenant` asks the cluster which region owns the
// tenant. `openDatabases` connects to the databases of its keyspace (such as `shop`) in all regions, as far as they answer, and
// finds the one that takes the tenant's writes. A database goes by the name of its agent, the process that manages it.
import type { MeridianClient } from '@meridian/client'
import { pollUntil } from '@meridian/loop'
import { connect, findInstallation, formatAddress, readInstallation, value } from '@meridian/postgres'
import type { DatabaseAddress } from '@meridian/postgres'
import { ownsTenant } from '@meridian/postgres/tenant-data'
import { TenantDataServiceDefinition } from '@meridian/protocol'
import type { LocateTenantResponse } from '@meridian/protocol'
import { formatTenant, homeTenant, isMeridianError, MeridianError, messageOf, regionId } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { persistently } from '../../change/following.ts'
import { callOptions } from '../../change/range-results.ts'
import { connectAnywhere } from '../../connection/connection.ts'
import type { CommandContext } from '../../program/program.ts'
import { explained, findKeyspaceDatabases } from '../postgres/databases.ts'
import { tenantIn } from './tenant-path.ts'
import type { TenantPath } from './tenant-path.ts'

export interface TenantDataOptions {
  readonly config?: string
  /** The URLs of the databases. Without them, they come from a `meridian.yaml` on this machine, or from the one in `config`. */
  readonly database?: readonly string[]
  /** How long to wait until a database takes the tenant's writes, ms. */
  readonly wait: number
  readonly statementTimeout?: number
  readonly yes?: boolean
}

export interface PlanOptions extends TenantDataOptions {
  readonly dryRun?: boolean
}

type Client = Awaited<ReturnType<typeof connect>>

/**
 * The cluster's answer, with what a command needs to act on it. The answer has the `owner` region, the keyspace's `pool` (the
 * name of its set of databases), the `agents` of those databases, and the only regions that may store the tenant (`residency`).
 */
interface LocatedTenant extends LocateTenantResponse {
  readonly keyspace: KeyspaceName
  /** Such as `shop/42`. */
  readonly name: string
  /** For further calls to the cluster's servers. */
  readonly calls: MeridianClient['calls']
  /** Connects to a database of the keyspace, until the command ends. */
  readonly open: (address: DatabaseAddress) => Promise<Client>
}

/** Runs `work` for a tenant. Ctrl-C closes its connections, which rolls their transactions back. */
export async function withTenant(
  context: CommandContext,
  path: TenantPath,
  { statementTimeout = 0 }: TenantDataOptions,
  work: (located: LocatedTenant) => Promise<void>,
): Promise<void> {
  const { signal } = context
  const [{ keyspace }, tenant] = [path, tenantIn(path)]
  // Any region can answer, so this works during an outage too. `need: 'nothing'` skips loading the cluster's routing
  // information.
  await using connection = await connectAnywhere(context, { need: 'nothing' })
  const { calls } = connection.client
  const located = await persistently(context, () =>
    calls.of(TenantDataServiceDefinition, callOptions(context)).locateTenant({ keyspace, tenant }),
  )
  const clients: Client[] = []
  const close = (): void => clients.splice(0).forEach((db) => void db.end().catch(() => {}))
  const open = async (address: DatabaseAddress): Promise<Client> => {
    const limits = {
      connectTimeoutMs: context.options.timeoutMs,
      statementTimeoutMs: statementTimeout,
      // Sets `client_connection_check_interval`, so that the server stops a running statement soon after Ctrl-C.
      clientCheckMs: 1_000,
    }
    // With `showsDefaults`, `pg_settings.reset_val` shows the server's defaults, and not the values that this connection sets.
    const db = await connect(address, { ...limits, applicationName: 'meridian tenant', showsDefaults: true })
    clients.push(db)
    signal.throwIfAborted()
    if ((await findInstallation(db))?.keyspace === keyspace) return db
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${formatAddress(address)} is no database of ${keyspace}. A clone needs the schema meridian too`,
    )
  }
  signal.addEventListener('abort', close)
  try {
    await work({ ...located, keyspace, name: `${keyspace}/${formatTenant(located.tenant)}`, calls, open })
  } catch (error) {
    signal.throwIfAborted()
    throw explained(error)
  } finally {
    signal.removeEventListener('abort', close)
    close()
  }
}

interface TenantDatabases {
  /** Those that answer, by the name of their agent. */
  readonly databases: ReadonlyMap<string, Client>
  /** The others, with the reason. */
  readonly unreached: ReadonlyMap<string, string>
  readonly owner: Client
  /** Finds the database that writes the directory rows. @throws MeridianError UNAVAILABLE if none that answers does */
  readonly findHome: () => Promise<Client>
}

/** @throws MeridianError UNAVAILABLE if none of the databases owns the tenant */
export async function openDatabases(
  context: CommandContext,
  located: LocatedTenant,
  options: TenantDataOptions,
): Promise<TenantDatabases> {
  const databases = new Map<string, Client>()
  // Every agent counts as unreached until its database has answered.
  const unreached = new Map(located.agents.map((agent) => [agent, 'none of the given URLs reaches its database']))
  const known = { pool: located.pool, region: regionId(located.owner) }
  for (const { agent, address } of await findKeyspaceDatabases(context, located.keyspace, options, known)) {
    try {
      const db = await located.open(address)
      // This throws unless Meridian's installation there is complete and current. `meridian.agent` has one row, which names the
      // database's agent.
      await readInstallation(db)
      const name = (await value<string>(db, 'select node from meridian.agent')) ?? agent ?? formatAddress(address)
      if (databases.has(name))
        throw new MeridianError('INVALID_ARGUMENT', `two of the URLs lead to a database of ${name}`)
      databases.set(name, db)
      unreached.delete(name)
    } catch (error) {
      if (context.signal.aborted || isMeridianError(error, 'INVALID_ARGUMENT')) throw error
      unreached.set(agent ?? formatAddress(address), messageOf(error))
    }
  }
  const findWriter = async (tenant: string, what: string): Promise<Client> => {
    const find = async (): Promise<Client | undefined> => {
      for (const db of databases.values()) if (await ownsTenant(db, tenant)) return db
      context.terminal.progress(`waiting until a database takes writes of ${what}`)
      return undefined
    }
    const { clock, signal } = context
    const writer = await pollUntil(find, Boolean, {
      clock,
      signal,
      everyMs: 200,
      // During a move, no database owns the tenant for a moment. Do not wait if the owner may be one that did not answer.
      limitMs: unreached.size > 0 ? 0 : options.wait,
    })
    if (writer !== undefined) return writer
    const reasons = [...unreached].map(([name, reason]) => `${name}: ${reason}. `).join('')
    throw new MeridianError(
      'UNAVAILABLE',
      `no database that answers takes writes of ${what}. ${reasons}Nothing was changed. See: meridian status`,
    )
  }
  const owner = await findWriter(located.tenant, `${located.name}, which belongs to ${located.owner}`)
  const findHome = async (): Promise<Client> =>
    findWriter(homeTenant((await readInstallation(owner)).keyType), 'the directory tables, which belong to the home')
  return { databases, unreached, owner, findHome }
}

/**
 * What a person must confirm before rows are written to this machine, if a residency rule limits the regions that may store the
 * tenant. Empty without such a rule.
 */
export const residencyWarning = ({ name, residency }: LocatedTenant, folder: string): string =>
  residency.length === 0
    ? ''
    : `The rows of ${name} must stay in ${residency.join(', ')}. Make sure that this machine and ${folder} are there.`
