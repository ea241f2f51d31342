import type { Barrier } from '@meridian/global'
import { withTimeLimit } from '@meridian/loop'
import { fromWireToken, toWireToken } from '@meridian/protocol'
import type { ShardPosition as WirePosition } from '@meridian/protocol'
import { copyingShards, copyProgress, isServed, PositionSurvey } from '@meridian/region'
import type { PositionSurveyOptions, RegionView, ReplicaPositions, ShardPosition } from '@meridian/region'
import { shardClient } from '@meridian/rpc'
import type { ChannelPool } from '@meridian/rpc'
import { parseShardId, ZERO_TOKEN } from '@meridian/topology'
import type { OperationId, Page, Shard, ShardId } from '@meridian/topology'

/** Time limit for one answer, ms. The caller may have a shorter one. */
const ASKED_MS_MAX = 5000
/** A status is shown without the progress of a copy rather than late. */
const PROGRESS_MS_MAX = 500
const ROLES = ['serving', 'sealing', 'follower', 'none'] as const

/** How long a node may hold a question back while writes wait, ms. The question may be the wrong one by then. */
export const HELD_MS = 500

/** @param awaited see `AwaitedPositions`. @returns what the data node at `address` reports about its logs, unchanged */
export async function askLogPositions(
  pool: Pick<ChannelPool, 'channel'>,
  address: string,
  shards: readonly ShardId[],
  signal: AbortSignal,
  awaited: readonly Barrier[] = [],
  compareFor?: OperationId,
): Promise<readonly WirePosition[]> {
  const client = shardClient(pool.channel(address))
  const ends = awaited.map(({ shardId, index, token }) => ({ shardId, index, token: toWireToken(token) }))
  const request = { shardIds: [...shards], awaited: ends.length === 0 ? undefined : { ends, waitMs: HELD_MS } }
  return (await client.getPositions({ ...request, compareFor }, { timeoutMs: ASKED_MS_MAX, signal })).positions
}

/** Like `askLogPositions`, for a node that is asked every few seconds. */
export async function pollLogPositions(
  pool: Pick<ChannelPool, 'channel'>,
  address: string,
  shards: readonly ShardId[],
  signal: AbortSignal,
): Promise<readonly WirePosition[]> {
  const call = { timeoutMs: ASKED_MS_MAX, signal, isPeriodic: true }
  return (await shardClient(pool.channel(address)).getPositions({ shardIds: [...shards] }, call)).positions
}

/** Whether the leader of a shard here reports that it serves. @throws MeridianError if it does not answer */
export async function leaderServes(
  positions: ReplicaPositions,
  nodes: RegionView['nodes'],
  page: Page,
  shard: Shard,
  signal: AbortSignal,
): Promise<boolean> {
  const leader = shard.status === 'assigned' ? nodes.get(shard.leader)?.node : undefined
  if (leader === undefined) return false
  const answer = await positions.positions(leader, [shard.shardId], signal)
  return isServed(page, shard, new Map(answer.map((position) => [leader.nodeId, position])))
}

/** How far the copies of this region are. Any server can ask, not only the controller. */
export function askCopyProgress(
  options: PositionSurveyOptions,
  signal: AbortSignal,
): Promise<ReadonlyMap<ShardId, number>> {
  const shards = copyingShards(options.view)
  if (shards.length === 0) return Promise.resolve(new Map())
  return withTimeLimit(
    options.clock,
    PROGRESS_MS_MAX,
    (late) => copyProgress(shards, new PositionSurvey(options), late),
    signal,
  )
}

/** Asks the data nodes themselves. */
export function nodePositions(pool: ChannelPool): ReplicaPositions {
  return {
    positions: async ({ address }, shards, signal) => {
      const answer = await askLogPositions(pool, address, shards, signal)
      return answer.map((wire): ShardPosition => ({
        shardId: parseShardId(wire.shardId),
        promised: wire.promised === undefined ? ZERO_TOKEN : fromWireToken(wire.promised),
        lastIndex: Number(wire.lastIndex),
        lastToken: wire.lastToken === undefined ? ZERO_TOKEN : fromWireToken(wire.lastToken),
        commitIndex: Number(wire.commitIndex),
        replicas: wire.replicas,
        installing: wire.installing,
        role: ROLES.find((role) => role === wire.role) ?? 'none',
      }))
    },
  }
}
