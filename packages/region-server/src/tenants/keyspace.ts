import { keyspaceName, MeridianError, tenantTypeOf } from '@meridian/topology'
import type { KeyspaceName, KeyType } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'

export interface TenantKeyspace {
  readonly keyspace: KeyspaceName
  readonly type: KeyType
}

/** @throws MeridianError KEYSPACE_UNKNOWN; INVALID_ARGUMENT if it has no tenants; UNAVAILABLE */
export function tenantKeyspace(
  { globalView, nodesOf }: Pick<ServerParts, 'globalView' | 'nodesOf'>,
  name: string,
): TenantKeyspace {
  const keyspace = keyspaceName(name)
  const [first] = globalView.ranges.list(keyspace)
  if (first === undefined) throw new MeridianError('KEYSPACE_UNKNOWN', `there is no keyspace ${keyspace}`)
  const nodes = [...globalView.regions.keys()].flatMap((region) => [...(nodesOf(region) ?? [])])
  const type = tenantTypeOf(nodes, first)
  if (type !== undefined) return { keyspace, type }
  if (first.pool !== undefined && !nodes.some(({ pool }) => pool === first.pool))
    throw new MeridianError('UNAVAILABLE', `this server has not heard of a node of pool ${first.pool} yet`)
  throw new MeridianError(
    'INVALID_ARGUMENT',
    `${keyspace} has no tenants: they need PostgreSQL. For its ranges, see: meridian range --help`,
    { details: { field: 'keyspace' } },
  )
}
