/** A database that only the lost machine served. Nobody else has its agent's password, or knows its node pool. */
import { PRIVATE_FILE, replaceFile } from '@meridian/deploy'
import {
  countStreams,
  formatAddress,
  holds,
  observe,
  quoteName,
  quoteText,
  readInstallation,
  rows,
  union,
  value,
  withDatabase,
} from '@meridian/postgres'
import type { DatabaseAddress, KeyType } from '@meridian/postgres'
import { processUrl, scramSecret } from '@meridian/postgres/adopt'
import { executeSecretly } from '@meridian/postgres/roles'
import { EVERY_KEY, MeridianError, poolName } from '@meridian/topology'
import type { KeyspaceName, PoolName, RegionId } from '@meridian/topology'
import type { CommandContext } from '../../program/program.ts'
import { agentAddress, newPassword, passwordFile, writeLogins } from '../cluster/pool.ts'
import { misused } from '../cluster/setup.ts'
import { asStateOwner } from '../cluster/this-machine.ts'

export interface LoneDatabase {
  readonly keyspace: KeyspaceName
  readonly keyType: KeyType
  readonly pool: PoolName
  /** For the topology. */
  readonly url: string
  readonly admin: DatabaseAddress
  readonly agent: DatabaseAddress
  /** The last that a control plane has given to its agent. */
  readonly nodeEpoch: bigint
  /** The highest of its shards. */
  readonly generation: bigint
}

/** Sessions of a machine without power linger. Those of a running agent are never idle for this long. */
const WATCH_MS = 5000

const AGENT_SQL = `select node, node_epoch::text as epoch,
    (select pg_get_userbyid(relowner) from pg_class where oid = 'meridian.agent'::regclass) as role
  from meridian.agent`
/** A session whose times are hidden counts as active. */
const ACTIVE_SQL = `select coalesce(host(client_addr), 'an unknown address') from pg_stat_activity
  where datname = current_database() and usename = $1 and pid <> pg_backend_pid()
    and (state_change < now() - $2 * interval '1 ms') is not true limit 1`

/** Reads from a database how the lost machine of `region` served it. */
export function readLoneDatabase(admin: DatabaseAddress, region: RegionId): Promise<LoneDatabase> {
  return withDatabase(admin, async (db) => {
    const { keyspace, keyType } = await readInstallation(db)
    const [found] = await rows<{ node: string | null; epoch: string; role: string }>(db, AGENT_SQL)
    const [, name] = new RegExp(`^${region}-(.+)-agent$`).exec(found?.node ?? '') ?? []
    if (found === undefined || name === undefined)
      misused(`${formatAddress(admin)} was not served by ${region}. Name the database of the lost machine`)
    const [pool, url] = [poolName(name), processUrl(admin, found.role)]
    const generation = BigInt(
      (await observe(db)).copies.reduce(
        (most, copy) => Math.max(most, copy.state === 'void' ? 0 : copy.position.generation),
        0,
      ),
    )
    return {
      keyspace,
      keyType,
      pool,
      url,
      admin,
      agent: agentAddress(pool, url),
      nodeEpoch: BigInt(found.epoch),
      generation,
    }
  })
}

/**
 * A second control plane for a database that has one would let two regions write the same tenant.
 *
 * @throws MeridianError REGION_BUSY unless it owns all tenants, has no standby, and no process of Meridian uses it
 */
export function checkLone({ clock, signal }: CommandContext, { admin, agent }: LoneDatabase): Promise<void> {
  const busy = (text: string): MeridianError => new MeridianError('REGION_BUSY', `${formatAddress(admin)} ${text}`)
  return withDatabase(admin, async (db) => {
    const { copies, unclaimed } = await observe(db)
    const owned = union([...copies.filter(({ state }) => state === 'leading'), ...unclaimed])
    if (!holds(owned, EVERY_KEY) || (await countStreams(db)) > 0)
      throw busy('shares its tenants with another region. Leave it out, and name a machine there with --from')
    const activeAt = (): Promise<string | undefined> => value<string>(db, ACTIVE_SQL, [agent.user, WATCH_MS])
    if ((await activeAt()) === undefined) return
    await clock.sleep(WATCH_MS, signal)
    const address = await activeAt()
    if (address !== undefined)
      throw busy(`is still used by ${agent.user} at ${address}. Name that machine with --from, or stop it for good`)
  })
}

/** Gives the agent's role a new password, which also keeps the lost machine out. */
export async function renewPassword({ pool, admin, agent }: LoneDatabase): Promise<void> {
  const password = newPassword()
  await asStateOwner(() => replaceFile(passwordFile(pool), password, PRIVATE_FILE))
  const sql = `alter role ${quoteName(agent.user)} password ${quoteText(scramSecret(password.trim()))}`
  await withDatabase(admin, (db) => executeSecretly(db, [sql]))
  await withDatabase({ ...agent, passwordFile: passwordFile(pool) }, (db) =>
    db.query(`select pg_terminate_backend(pid) from pg_stat_activity
      where datname = current_database() and usename = session_user and pid <> pg_backend_pid()`),
  )
  await writeLogins(pool, admin, agent.user)
}
