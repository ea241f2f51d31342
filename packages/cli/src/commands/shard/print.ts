import { formatBound, formatKey, formatToken } from '@meridian/topology'
import type { ShardView } from '../../ask/map-view.ts'
import { timeJson } from '../../print/operations.ts'
import { endJson, endText } from '../../print/ranges.ts'
import { tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

const createdAt = ({ createdMs = 0 }: ShardView): string | null => timeJson(BigInt(createdMs))

export function shardJson(shard: ShardView) {
  const { shardId, rangeId, keyspace, region, token, leader, address, replicas } = shard
  return {
    shardId,
    rangeId,
    keyspace,
    start: formatKey(shard.start),
    end: endJson(shard.end),
    region,
    token: { generation: token.generation, epoch: token.epoch },
    leader: leader ?? null,
    address: address ?? null,
    replicas,
    createdAt: createdAt(shard),
  }
}

export function shardLines(shards: readonly ShardView[], layout: Layout): string[] {
  if (shards.length === 0) return ['no shards']
  return tableLines(
    [
      { title: 'shard' },
      { title: 'keyspace', wrap: true },
      { title: 'start', wrap: true },
      { title: 'end', wrap: true },
      { title: 'region', wrap: true },
      { title: 'leader', wrap: true },
      { title: 'token' },
      { title: 'copies', align: 'right' },
      { title: 'created', wrap: true },
    ],
    shards.map((shard) => [
      shard.shardId,
      shard.keyspace,
      formatBound(shard, shard.start),
      endText(shard),
      shard.region,
      shard.leader === undefined ? { text: 'none', tone: 'bad' } : shard.leader,
      formatToken(shard.token),
      String(shard.replicas.length),
      createdAt(shard)?.replace(/\.\d+Z$/, 'Z') ?? 'unknown',
    ]),
    layout,
  )
}
