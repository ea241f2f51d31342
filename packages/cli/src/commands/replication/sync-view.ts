import type { MeridianClient } from '@meridian/client'
import type { ShardPosition } from '@meridian/protocol'
import { isMeridianError, nodesOfShard } from '@meridian/topology'
import type { NodeId, NodeLabels, NodeRecord, RangeDescriptor, RangeId, RegionId, ShardId } from '@meridian/topology'
import type { CommandContext } from '../../program/program.ts'
import { nodeCall } from '../quarantine/view.ts'

/** Nodes that are asked at once. */
const ASKED_MAX = 32

export interface SyncState {
  /** `in-sync`, `catching-up`, `stopped`, `offline`, or `unknown` if nobody tells it. */
  readonly state: string
  readonly lagEntries: number | null
  readonly percent: number | null
  readonly remainingMs: number | null
  /** In a named pool, in place of entries. */
  readonly lagMs?: number
  /** Why it makes no progress, in the words of its node. */
  readonly obstacle?: string
}

export interface ReplicaRow extends SyncState {
  readonly shardId: ShardId
  readonly rangeId: RangeId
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

/**
 * In a named pool each node is asked itself: only it knows why it stands still. Indexes there count no writes, so a copy
 * that is behind has a lag in time, and no share.
 *
 * @param led what the leader tells of it
 */
export function pooledSyncOf(led: SyncState, own: ShardPosition | undefined): SyncState {
  const blank = { lagEntries: null, percent: null, remainingMs: null }
  if (own === undefined) return { ...blank, state: led.state === 'offline' ? 'offline' : 'unknown' }
  const { obstacle, behindMs, installing, role } = own
  const told = { ...(behindMs !== undefined && { lagMs: Math.ceil(behindMs) }), ...(obstacle && { obstacle }) }
  if (obstacle && role !== 'serving') return { ...blank, ...told, state: 'stopped' }
  if (installing) return { ...blank, state: 'catching-up' }
  return { ...led, ...(led.state !== 'in-sync' && blank), ...told }
}

/** Every replica of these ranges, in their owner and standby regions, shard by shard. */
export async function replicaRows(
  context: CommandContext,
  client: MeridianClient,
  ranges: readonly RangeDescriptor[],
  silent: readonly RegionId[],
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
          return { shardId: shard.shardId, rangeId: range.rangeId, region, node, role, record: nodes.get(node) }
        }),
      )
    }),
  )
  const asked = new Map(
    replicas.flatMap(({ node, role, record }) =>
      record && (role === 'leader' || record.pool !== undefined) ? [[node, record] as const] : [],
    ),
  )
  const heard = await askNodes(context, client, [...asked.values()])
  return [...Map.groupBy(replicas, ({ shardId }) => shardId)].flatMap(([shardId, ofShard]) => {
    const leader = ofShard.find(({ role }) => role === 'leader')?.node
    const position = leader && heard.get(leader)?.get(shardId)
    const told = leader && position?.role === 'serving' ? { leader, replicas: position.replicas } : undefined
    return ofShard.map(({ record, ...replica }) => {
      const { node, region } = replica
      // A leader without writes does not notice that a standby is gone.
      const isDoubted = silent.includes(region) && !heard.has(node) && !(told && replica.role !== 'standby')
      const led = syncOf(node, record?.status === 'up', told)
      const sync = isDoubted && led.state === 'in-sync' ? syncOf(node, true, undefined) : led
      return {
        ...replica,
        labels: record === undefined ? {} : { zone: record.zone, ...record.labels },
        ...(record?.pool === undefined ? sync : pooledSyncOf(sync, heard.get(node)?.get(shardId))),
      }
    })
  })
}

/** Positions by node, then by shard. A node that gave no answer is missing. */
async function askNodes(
  context: CommandContext,
  client: MeridianClient,
  nodes: readonly NodeRecord[],
): Promise<ReadonlyMap<NodeId, ReadonlyMap<string, ShardPosition>>> {
  const told = new Map<NodeId, Map<string, ShardPosition>>()
  const ask = async ({ nodeId, address }: NodeRecord): Promise<void> => {
    try {
      const positions = await client.nodes.positions(address, nodeCall(context))
      told.set(nodeId, new Map(positions.map((position) => [position.shardId, position])))
    } catch (error) {
      context.signal.throwIfAborted()
      if (!isMeridianError(error)) throw error
      context.terminal.note(`node ${nodeId} gave no answer (${error.code}): the state of its shards is unknown`)
    }
  }
  for (let at = 0; at < nodes.length; at += ASKED_MAX) await Promise.all(nodes.slice(at, at + ASKED_MAX).map(ask))
  return told
}
