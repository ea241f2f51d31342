import { MeridianError, spanOfTenant } from '@meridian/topology'
import type { ShardId } from '@meridian/topology'
import type { Database } from '../db/connection.ts'
import { overlapping } from '../db/key-sets.ts'
import { readInstallation } from '../stored/installation.ts'
import { observe } from '../stored/observe.ts'

/** The shards in which this database has a copy of a tenant. @throws MeridianError KEYSPACE_UNKNOWN, INVALID_ARGUMENT */
export async function shardsOfTenant(db: Database, keyspace: string, tenant: string): Promise<ShardId[]> {
  const { keyspace: own, keyType } = await readInstallation(db)
  if (own !== keyspace) throw new MeridianError('KEYSPACE_UNKNOWN', `this database serves ${own}, not ${keyspace}`)
  return overlapping((await observe(db)).copies, spanOfTenant(keyType, tenant)).map(({ shard }) => shard)
}
