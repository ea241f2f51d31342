import type { MeridianClient } from '@meridian/client'
import type { ShardPosition } from '@meridian/protocol'
import { isMeridianError, nodesOfShard } from '@meridian/topology'
import type { NodeId, NodeLabels, NodeRecord, RangeDescriptor, RegionId, ShardId } from '@meridian/topology'
import type { CommandContext } from './program.ts'
import { nodeCall } from './quarantine-view.ts'

/** Nodes that are asked at once. */
const ASKED_MAX = 32

export interface SyncState {
  /** `in-sync`, `catching-up`, `offline`, or `unknown` if no leader tells it. */
  readonly state: string
  readonly lagEntries: number | null
  readonly percent: number | null
  readonly remainingMs: number | null
}

export interface ReplicaRow extends SyncState {
  readonly shardId: ShardId
  readonly region: RegionId
  readonly node: NodeId
  readonly labels: NodeLabels
  readonly role: 'leader' | 'follower' | 'joining' | 'standby'
}

/** What the leader of a shard tells. */
type Told = Pick<ShardPosition, 'replicas'> & { readonly leader: NodeId }

/** The map knows of a node that is down even if its shards get no writes. The leader knows all the rest. */
export function syncOf(node: NodeId, isUp: boolean, told: Told | undefined): SyncState {
  if (told?.leader === node) return { state: 'in-sync', lagEntries: 0, percent: 100, remainingMs: null }
  const sync = told?.replicas.find(({ nodeId }) => nodeId === node)
  return {
    state: isUp ? (sync?.state ?? 'unknown') : 'offline',
    lagEntries: sync === undefined ? null : Number(sync.lagEntries),
    percent: sync === undefined ? null : Math.floor(100 * sync.copied),
    remainingMs: isUp && sync?.remainingMs !== undefined ? Math.ceil(sync.remainingMs) : null,
  }
}

/** Every replica of these ranges, in their owner and standby regions, shard by shard. */
export async function replicaRows(
  context: CommandContext,
  client: MeridianClient,
  ranges: readonly RangeDescriptor[],
): Promise<ReplicaRow[]> {
  const replicas = ranges.flatMap((range) =>
    [range.owner, ...range.standbys].flatMap((region) => {
      const { pages, nodes } = client.router.map.region(region)
      return (pages.get(range.rangeId)?.shards ?? []).flatMap((shard) =>
        nodesOfShard(shard).map((node) => {
          const leads = shard.status === 'assigned' && shard.leader === node
          const joins = shard.change?.kind === 'joining' && shard.change.node === node
          const role: ReplicaRow['role'] =
            region !== range.owner ? 'standby' : leads ? 'leader' : joins ? 'joining' : 'follower'
          return { shardId: shard.shardId, region, node, role, record: nodes.get(node) }
        }),
      )
    }),
  )
  const leaders = new Map(
    replicas.flatMap(({ node, role, record }) => (role === 'leader' && record ? [[node, record] as const] : [])),
  )
  const told = await askLeaders(context, client, [...leaders.values()])
  return [...Map.groupBy(replicas, ({ shardId }) => shardId).values()].flat().map(({ record, ...replica }) => ({
    ...replica,
    labels: record === undefined ? {} : { zone: record.zone, ...record.labels },
    ...syncOf(replica.node, record?.status === 'up', told.get(replica.shardId)),
  }))
}

async function askLeaders(
  context: CommandContext,
  client: MeridianClient,
  leaders: readonly NodeRecord[],
): Promise<ReadonlyMap<string, Told>> {
  const told = new Map<string, Told>()
  const ask = async ({ nodeId: leader, address }: NodeRecord): Promise<void> => {
    try {
      for (const { shardId, role, replicas } of await client.nodes.positions(address, nodeCall(context)))
        if (role === 'serving') told.set(shardId, { leader, replicas })
    } catch (error) {
      context.signal.throwIfAborted()
      if (!isMeridianError(error)) throw error
      context.terminal.note(`node ${leader} gave no answer (${error.code}): the state of its shards is unknown`)
    }
  }
  for (let at = 0; at < leaders.length; at += ASKED_MAX) await Promise.all(leaders.slice(at, at + ASKED_MAX).map(ask))
  return told
}
