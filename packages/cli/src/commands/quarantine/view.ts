import type { MeridianClient } from '@meridian/client'
import { EMPTY_KEY, isMeridianError, MeridianError, tenantTypeOf } from '@meridian/topology'
import type { KeyspaceName, NodeId, PoolName, RegionId } from '@meridian/topology'
import type { PendingList, QuarantinedShard, SilentNode } from './print.ts'
import type { CommandContext } from '../../program/program.ts'
import { debtOf } from './debts.ts'

/** A node that needs longer is shown as one that gave no answer, ms. */
const ANSWER_MS_MAX = 5000

export interface Quarantine {
  readonly shards: readonly QuarantinedShard[]
  readonly silent: readonly SilentNode[]
  readonly pending: readonly PendingList[]
  /** Every node has answered, and none owes a list. Only then does an empty quarantine mean that nothing was lost. */
  readonly complete: boolean
}

/**
 * What the nodes of these regions have in quarantine.
 *
 * @param keyspace leaves out shards that are known to be of another one
 * @param pool only its nodes are asked. Each serves one keyspace
 */
export async function quarantineIn(
  context: CommandContext,
  client: MeridianClient,
  regions: readonly RegionId[],
  keyspace?: string,
  pool?: PoolName,
): Promise<Quarantine> {
  const { map } = client.router
  const nodes = regions.flatMap((region) =>
    map
      .region(region)
      .nodes.values()
      .filter((node) => pool === undefined || node.pool === pool)
      .map(({ nodeId: node, address, duty }) => ({ region, node, address, duty })),
  )
  const shards: QuarantinedShard[] = []
  const silent: SilentNode[] = []
  const pending: PendingList[] = regions
    .filter((region) => client.router.knownMap(region) === undefined)
    .map((region) => ({ region, node: null, shardId: null, why: 'has not reported which nodes it has' }))
  await Promise.all(
    nodes.map(async ({ region, node, address, duty }) => {
      try {
        const positions = await client.nodes.allPositions(address, nodeCall(context))
        if (pool !== undefined && positions.some(({ losses }) => losses?.keyspace && losses.keyspace !== keyspace))
          return
        for (const position of positions) {
          const { shardId, quarantinedEntries, losses } = position
          if (keyspace !== undefined && ![keyspace, ''].includes(losses?.keyspace ?? '')) continue
          const why = debtOf(position, map.global.ranges)
          if (why !== undefined) pending.push({ region, node, shardId, why })
          if (quarantinedEntries > 0n) shards.push({ region, node, shardId, entries: quarantinedEntries })
        }
      } catch (error) {
        context.signal.throwIfAborted()
        if (!isMeridianError(error)) throw error
        // A decommissioned node is not expected to answer.
        if (duty !== 'decommissioned') silent.push({ region, node, error: `${error.code}: ${error.message}` })
      }
    }),
  )
  const order = (a: SilentNode | QuarantinedShard | PendingList): string => `${a.region} ${a.node}`
  return {
    shards: shards.toSorted((a, b) => order(a).localeCompare(order(b)) || a.shardId.localeCompare(b.shardId)),
    silent: silent.toSorted((a, b) => order(a).localeCompare(order(b))),
    pending: pending.toSorted((a, b) => `${order(a)} ${a.shardId}`.localeCompare(`${order(b)} ${b.shardId}`)),
    complete: silent.length === 0 && pending.length === 0,
  }
}

export function nodeCall({ options, signal }: CommandContext) {
  return { timeoutMs: Math.min(options.timeoutMs, ANSWER_MS_MAX), signal }
}

/** The limits of a call that reads entries. Its node has just answered, and a page of several megabytes can take long. */
export const pageCall = ({ options, signal }: CommandContext): ReturnType<typeof nodeCall> => ({
  timeoutMs: options.timeoutMs,
  signal,
})

/** All, or the one of --region. */
export const regionsOf = ({ options }: CommandContext, { router }: MeridianClient): readonly RegionId[] =>
  options.region === undefined ? [...router.map.global.regions.keys()] : [options.region]

/** @throws MeridianError NODE_UNKNOWN */
export function addressOf({ router }: MeridianClient, region: RegionId, node: NodeId): string {
  const address = router.map.region(region).nodes.get(node)?.address
  if (address === undefined) throw new MeridianError('NODE_UNKNOWN', `${node} has left the map of ${region}`)
  return address
}

/** The keyspaces on PostgreSQL whose databases keep these shards. */
export function keyspacesWith(
  { router: { map } }: MeridianClient,
  shards: readonly QuarantinedShard[],
): KeyspaceName[] {
  const { ranges } = map.global
  const nodes = shards.flatMap(({ region, node }) => map.region(region).nodes.get(node) ?? [])
  return ranges
    .keyspaces()
    .filter((keyspace) => tenantTypeOf(nodes, ranges.get(keyspace, EMPTY_KEY) ?? {}) !== undefined)
}
