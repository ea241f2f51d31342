import type { OwnershipServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { keyOfBytes, keyspaceName } from '@meridian/topology'
import type { RangeBounds } from '../bounds/range-bounds.ts'
import type { ShardMerger } from './shard-merger.ts'

export interface MergeParts {
  readonly bounds: Pick<RangeBounds, 'checkCanCut' | 'cut' | 'keepJoining'>
  readonly merger: Pick<ShardMerger, 'mergeAt'>
}

export function mergeHandlers(
  parts: () => MergeParts,
): Pick<HandlersOf<typeof OwnershipServiceDefinition>, 'mergeShards'> {
  return {
    mergeShards: ({ keyspace, key, dryRun }, { signal }) =>
      parts().merger.mergeAt(keyspaceName(keyspace), keyOfBytes(key), signal, { dryRun }),
  }
}
