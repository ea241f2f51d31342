import { TenantDataServiceDefinition } from '@meridian/protocol'
import type { Erasure } from '@meridian/protocol'
import { clientOf, pagesOf } from '@meridian/rpc'
import type { ChannelPool } from '@meridian/rpc'
import { counted, isMeridianError, MeridianError, messageOf } from '@meridian/topology'
import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { mayBeRestored } from '../streams/proof/boots.ts'
import { repeatErasuresIn } from '../tenant-data/erasures.ts'
import { unlessUninstalled } from './await-rejoin.ts'

// Keeps a restored database from serving a tenant that was erased after its backup. A snapshot of a disk starts like a server that
// has crashed, and `postgres rejoin` may have run while the cluster did not answer. So the agent compares the erasures itself.

const ANSWER_MS_MAX = 5_000

interface Region {
  readonly pool: ChannelPool
  readonly servers: readonly string[]
}

async function endedErasures({ pool, servers }: Region, keyspace: string, signal: AbortSignal): Promise<Erasure[]> {
  const ask = async (server: string): Promise<Erasure[]> => {
    const [client, all] = [clientOf(TenantDataServiceDefinition, pool.channel(server)), [] as Erasure[]]
    const call = { timeoutMs: ANSWER_MS_MAX, signal }
    for await (const page of pagesOf((pageToken) =>
      client.listErasures({ keyspace, pageToken, endedOnly: true }, call),
    ))
      all.push(...page.erasures)
    return all
  }
  return Promise.any(servers.map(ask)).catch(({ errors }: AggregateError) => {
    // During an upgrade, the agents come first, and servers of the previous release tell them nothing.
    if (errors.some((error) => isMeridianError(error, 'FORBIDDEN') || isMeridianError(error, 'VERSION_MISMATCH')))
      return []
    throw new MeridianError(
      'UNAVAILABLE',
      `it may be a backup, and the cluster does not list the erased tenants: ${messageOf(errors[0])}`,
    )
  })
}

/**
 * @param hasSeen this agent has served the database before, and so notices by itself if it has gone back in time
 * @throws MeridianError UNAVAILABLE while the database has rows of an erased tenant, or may have some
 */
export async function assertErased(db: Database, region: Region, hasSeen: boolean, signal: AbortSignal): Promise<void> {
  if (!(await unlessUninstalled(mayBeRestored(db, hasSeen)))) return
  const keyspace = (await value<string>(db, 'select keyspace from meridian.installation')) ?? ''
  const counts = await repeatErasuresIn(db, await endedErasures(region, keyspace, signal), true)
  const back = counts
    .values()
    .filter((rows) => rows > 0)
    .toArray()
  if (back.length === 0) return
  throw new MeridianError(
    'UNAVAILABLE',
    `it was restored, and has the rows of ${counted(back.length, 'erased tenant')}. Run \`meridian postgres rejoin URL\``,
  )
}
