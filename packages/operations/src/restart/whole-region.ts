import type { MeridianClient } from '@meridian/client'
import { pollUntil } from '@meridian/loop'
import type { GetStatusResponse, NodeStatus, ShardPosition } from '@meridian/protocol'
import { counted, isMeridianError, MeridianError } from '@meridian/topology'
import type { OperationContext } from '../context.ts'

/** Timeout of one question, ms. */
const ASKED_MS_MAX = 3000
/** Pause between two looks, ms. */
const LOOK_EVERY_MS = 250
/** How long replicas may take until they have what they missed. */
export const WHOLE_MS_MAX = 600_000

/** @throws MeridianError UNAVAILABLE with what is missing after `limitMs` */
export async function untilWhole(
  { report, clock, signal }: OperationContext<unknown>,
  lacks: () => Promise<readonly string[]>,
  limitMs: number,
): Promise<void> {
  const missing = await pollUntil(lacks, (seen) => seen.length === 0, {
    clock,
    signal,
    everyMs: LOOK_EVERY_MS,
    limitMs,
    onWait: (seen) => report.progress(`waiting: ${seen.join('; ')}`),
  })
  if (missing.length > 0)
    throw new MeridianError('UNAVAILABLE', `no further process may stop now: ${missing.join('; ')}`)
}

/**
 * What a region lacks before one more of its processes may stop, in words: every process serves, every shard has a
 * leader, and every replica is in sync. Empty if it lacks nothing.
 */
export async function lacksOf(
  {
    processes,
    nodes: reports,
  }: Pick<MeridianClient, 'nodes'> & { readonly processes: Pick<MeridianClient['processes'], 'status'> },
  servers: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  const options = { timeoutMs: ASKED_MS_MAX, signal }
  try {
    const told = await Promise.all(servers.map((server) => processes.status(server, options)))
    // Any of them may be behind.
    const lacks = new Set(told.flatMap(lacksIn))
    if (lacks.size > 0) return [...lacks]
    const nodes = told[0]?.nodes.filter(({ status }) => status !== 'decommissioned') ?? []
    const positions = (): Promise<Positions> => positionsOf(reports, nodes, signal)
    // The leaders are asked first. So the other replicas can be expected to hold what the leaders had committed by then.
    const before = await positions()
    const now = await positions()
    const idle = nodes.flatMap(({ nodeId, shardsHeld }) => {
      const used = now.get(nodeId)?.filter(({ role }) => role !== UNUSED).length ?? 0
      return used < shardsHeld ? [`${nodeId} has taken up ${used} of ${counted(shardsHeld, 'shard')}`] : []
    })
    const late = behind(before, now).map(([node, shards]) => `${node} is behind in ${counted(shards, 'shard')}`)
    return [...idle, ...late]
  } catch (error) {
    signal.throwIfAborted()
    if (!isMeridianError(error)) throw error
    return [error.message]
  }
}

function lacksIn({ controller, nodes, shardsLeaderless }: GetStatusResponse): string[] {
  return [
    ...(controller === '' ? ['there is no controller'] : []),
    ...nodes.flatMap(({ nodeId, status }) => (status === 'down' ? [`${nodeId} is down`] : [])),
    ...(shardsLeaderless > 0 ? [`${counted(shardsLeaderless, 'shard')} without a leader`] : []),
  ]
}

/**
 * Role of a shard that the node has on disk but is no replica of: it moved away, or the node has just started and does not
 * know yet.
 */
const UNUSED = 'none'

/** The positions of all replicas, by node. */
export type Positions = ReadonlyMap<string, readonly ShardPosition[]>

export async function positionsOf(
  reports: MeridianClient['nodes'],
  nodes: readonly Pick<NodeStatus, 'nodeId' | 'address'>[],
  signal: AbortSignal,
): Promise<Positions> {
  const options = { timeoutMs: ASKED_MS_MAX, signal }
  const asked = nodes.map(async ({ nodeId, address }) => [nodeId, await reports.positions(address, options)] as const)
  return new Map(await Promise.all(asked))
}

/**
 * How many replicas of each node are not in sync: their last entry has another token than the leader's, or they lack
 * entries that the leader had committed `before`. Shards that another region leads count only while a state is being
 * installed. What is left of replicas that moved away does not count.
 */
export function behind(before: Positions, now: Positions): (readonly [node: string, shards: number])[] {
  const leaders = new Map<string, ShardPosition>()
  const undecided = new Set<string>()
  for (const position of [...before.values()].flat()) {
    if (position.role === 'serving') leaders.set(position.shardId, position)
    if (position.role === 'sealing') undecided.add(position.shardId)
  }
  const isBehind = (own: ShardPosition): boolean => {
    if (own.role === UNUSED) return false
    const leader = leaders.get(own.shardId)
    if (own.installing || (leader === undefined && undecided.has(own.shardId))) return true
    if (leader === undefined) return false
    const [last, wanted] = [own.lastToken, leader.lastToken]
    return (
      last?.generation !== wanted?.generation || last?.epoch !== wanted?.epoch || own.lastIndex < leader.commitIndex
    )
  }
  return [...now]
    .map(([node, positions]) => [node, positions.filter(isBehind).length] as const)
    .filter(([, shards]) => shards > 0)
}
