import { ShardServiceDefinition } from '@meridian/protocol'
import type { ShardPosition } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool } from '@meridian/rpc'
import { isMeridianError } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { DemoContext } from './demo-context.ts'
import { clientIn } from './demo-context.ts'
import { placeKey } from '../cities/place.ts'
import type { KnownShard } from './shards.ts'

const CALL_MS_MAX = 10_000
/** Number of shards in one request. */
const SHARDS_PER_CALL = 256

/**
 * Shards of which no majority of `replicas` has, in the current generation, everything that was committed when its
 * leader was asked. One replica is not enough: it may never have had a write that the others must put into quarantine.
 */
export async function caughtUp(
  context: DemoContext,
  pool: ChannelPool,
  seenFrom: RegionId,
  replicas: readonly string[],
  shards: readonly KnownShard[],
): Promise<number> {
  const { keyspace, signal } = context
  const { router } = clientIn(context, seenFrom).client
  const byLeader = new Map<string, string[]>()
  let unknown = 0
  for (const { anchor } of shards) {
    const routed = router.route(keyspace, placeKey(anchor))
    if (!routed.ok) {
      unknown += 1
      continue
    }
    const { address, shardId } = routed.route
    byLeader.set(address, [...(byLeader.get(address) ?? []), shardId])
  }
  const led = (await Promise.all([...byLeader].map(([address, ids]) => known(pool, address, ids, signal)))).flat()
  const ids = led.map(({ shardId }) => shardId)
  const held = (await Promise.all(replicas.map((address) => known(pool, address, ids, signal)))).flat()
  const byShard = Map.groupBy(held, ({ shardId }) => shardId)
  const behind = led.filter(
    (leader) =>
      (byShard.get(leader.shardId) ?? []).filter(
        ({ promised, commitIndex, installing }) =>
          !installing && promised?.generation === leader.promised?.generation && commitIndex >= leader.commitIndex,
      ).length <=
      replicas.length / 2,
  )
  return unknown + (shards.length - unknown - led.length) + behind.length
}

/** Empty for a node that does not answer (yet). */
async function known(...asked: Parameters<typeof positions>): Promise<readonly ShardPosition[]> {
  try {
    return await positions(...asked)
  } catch (error) {
    if (isMeridianError(error)) return []
    throw error
  }
}

async function positions(
  pool: ChannelPool,
  address: string,
  shardIds: readonly string[],
  signal: AbortSignal,
): Promise<readonly ShardPosition[]> {
  const client = clientOf(ShardServiceDefinition, pool.channel(address))
  const found: ShardPosition[] = []
  for (let from = 0; from < shardIds.length; from += SHARDS_PER_CALL) {
    const some = shardIds.slice(from, from + SHARDS_PER_CALL)
    const answer = await client.getPositions({ shardIds: some }, { timeoutMs: CALL_MS_MAX, signal })
    found.push(...answer.positions)
  }
  return found
}
