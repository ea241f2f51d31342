import { MeridianError, spanOfTenant } from '@meridian/topology'
import type { ShardId } from '@meridian/topology'
import type { Database } from '../db/connection.ts'
import { overlapping } from '../db/key-sets.ts'
import { readInstallation } from '../stored/installation.ts'
import { observe } from '../stored/observe.ts'

/**
 * Returns the shards (intervals of tenants) under which this database stores a tenant's rows, as owner or as standby.
 * The CLI's repair commands use it to resolve an argument such as `shop/42`: the tenant 42 of the keyspace `shop`.
 *
 * @throws MeridianError KEYSPACE_UNKNOWN, INVALID_ARGUMENT
 */
export async function shardsOfTenant(db: Database, keyspace: string, tenant: string): Promise<ShardId[]> {
  const { keyspace: own, keyType } = await readInstallation(db)
  if (own !== keyspace) throw new MeridianError('KEYSPACE_UNKNOWN', `this database serves ${own}, not ${keyspace}`)
  return overlapping((await observe(db)).copies, spanOfTenant(keyType, tenant)).map(({ shard }) => shard)
}
