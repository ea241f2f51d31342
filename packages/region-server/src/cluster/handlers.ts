import type { ClusterServiceDefinition, OwnershipServiceDefinition } from '@meridian/protocol'
import type { regionalHandlers } from '@meridian/region'
import type { HandlersOf } from '@meridian/rpc'
import type { ClusterParts } from './cluster-parts.ts'
import { listHandlers } from './lists.ts'
import { nodeHandlers } from './nodes.ts'
import { replicationHandlers } from './replication.ts'
import { shardHandlers } from './shards.ts'

/** Its changes are those of the other services. It only finds out what their requests must say. */
export function clusterHandlers(
  parts: () => ClusterParts,
  ownership: Pick<HandlersOf<typeof OwnershipServiceDefinition>, 'setReplication'>,
  { nodeOperation, leadership }: ReturnType<typeof regionalHandlers>,
): HandlersOf<typeof ClusterServiceDefinition> {
  return {
    ...listHandlers(parts),
    ...nodeHandlers(parts, nodeOperation),
    ...shardHandlers(parts, nodeOperation, leadership),
    ...replicationHandlers(parts, ownership),
  }
}
