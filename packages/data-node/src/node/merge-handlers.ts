import { toWireToken } from '@meridian/protocol'
import type { ReplicaServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { isAddress, MeridianError, operationId, parseShardId } from '@meridian/topology'
import type { ShardId } from '@meridian/topology'
import { mergeItems } from '../replica/merge-piece.ts'
import { fromWireIndex, toWireItem } from '../wire.ts'
import { NODE_LIMITS } from './node-config.ts'
import type { PositionOptions } from './position-handlers.ts'
import type { ReplicaPeers } from './replica-peers.ts'
import type { ShardHost } from './shard-host.ts'

export interface MergeOptions extends Pick<PositionOptions, 'hosts'> {
  readonly peers: Pick<ReplicaPeers, 'mergePieces'>
  /** See `Leftovers.endMerged`. */
  readonly endMerged: (shard: ShardId) => Promise<void>
}

type Method = 'checkMergeSize' | 'absorbShard' | 'fetchMergePiece' | 'dropMergedShard'

/** What a node does when two shards are merged (L10). */
export function mergeHandlers({
  hosts,
  peers,
  endMerged,
}: MergeOptions): Pick<HandlersOf<typeof ReplicaServiceDefinition>, Method> {
  const hostOf = (id: string): ShardHost => {
    const host = hosts().get(parseShardId(id))
    if (host === undefined) throw new MeridianError('NOT_SERVING', `this node holds no replica of shard ${id}`)
    return host
  }
  return {
    checkMergeSize: ({ shardId }) => {
      const { mergeBytesMax } = NODE_LIMITS
      if (!hostOf(shardId).shard.isLargerThan(mergeBytesMax)) return Promise.resolve({})
      throw new MeridianError(
        'REQUEST_TOO_LARGE',
        `shard ${shardId} has more than ${mergeBytesMax / 2 ** 20} MiB; only smaller shards are merged`,
      )
    },
    absorbShard: async ({ operation, shardId, sourceShardId, sourceIndex, sourceAddress }, { signal }) => {
      if (!isAddress(sourceAddress)) throw new MeridianError('INVALID_ARGUMENT', 'the source is not HOST:PORT')
      const pieces = await peers.mergePieces(
        sourceAddress,
        { operation, shardId: sourceShardId, index: sourceIndex },
        signal,
      )
      const { index, token } = hostOf(shardId).absorb(operationId(operation), fromWireIndex(sourceIndex), pieces)
      return { index: BigInt(index), token: toWireToken(token) }
    },
    fetchMergePiece: ({ operation, shardId, index, part }) => {
      const pieces = hostOf(shardId).mergePieces(operationId(operation), fromWireIndex(index))
      const piece = pieces[part]
      if (piece === undefined) throw new MeridianError('INVALID_ARGUMENT', `shard ${shardId} has no piece ${part}`)
      return Promise.resolve({ items: mergeItems(piece).map(toWireItem), last: part === pieces.length - 1 })
    },
    dropMergedShard: async ({ shardId }) => {
      await endMerged(parseShardId(shardId))
      return {}
    },
  }
}
