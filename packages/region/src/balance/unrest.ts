import { canGetReplicas, counted, factsOf, leaderlessShards } from '@meridian/topology'
import type { NodeId, NodeLoads, NodeRecord, Page, ShardId } from '@meridian/topology'
import type { ReplicaMove } from '../replica-move/move-record.ts'

export interface RestSight {
  /** At least those for which `isRestless` holds. */
  readonly pages: readonly Page[]
  readonly nodes: readonly NodeRecord[]
  readonly load: NodeLoads
  /** Running moves. */
  readonly moves: readonly ReplicaMove[]
  /** Shards that are being moved to even out the region. */
  readonly balanced: ReadonlySet<ShardId>
  /** Whether too many nodes are silent at once to declare them dead (R17). */
  readonly isBraked: boolean
  /** Time since a renewal of the node was last seen, ms. */
  readonly silentMs: (node: NodeId) => number
}

/** Two lost renewals. */
const SILENT_MS_MAX = 5000

export const isRestless = (page: Page): boolean =>
  page.role === 'owner' && (page.freeze !== undefined || factsOf(page).leaderless > 0)

/**
 * Why leaders and replicas stay where they are for now: something else moves them, or may do so soon. Undefined if the
 * region is at rest.
 */
export function unrestOf({ pages, nodes, load, moves, balanced, isBraked, silentMs }: RestSight): string | undefined {
  if (isBraked) return 'too many nodes are silent at once'
  for (const node of nodes) {
    const { nodeId, status, duty } = node
    if (status === 'up' && silentMs(nodeId) > SILENT_MS_MAX) return `node ${nodeId} is silent`
    if (canGetReplicas(node)) continue
    const { replicas = 0, leaders = 0 } = load.get(nodeId) ?? {}
    if (status === 'down' && replicas > 0) return `node ${nodeId} is down and has ${counted(replicas, 'replica')}`
    if (duty === 'draining' && leaders > 0) return `node ${nodeId} is being drained`
    if ((duty === 'leaving' || duty === 'decommissioned') && replicas > 0) return `node ${nodeId} is leaving`
  }
  const move = moves.find(({ shardId }) => !balanced.has(shardId))
  if (move !== undefined) return `a replica of shard ${move.shardId} is moving`
  const owned = pages.filter(isRestless)
  const frozen = owned.find(({ freeze }) => freeze !== undefined)
  if (frozen !== undefined) return `range ${frozen.rangeId} is frozen by ${frozen.freeze?.operation}`
  const leaderless = owned.flatMap((page) => leaderlessShards(page).filter(({ shardId }) => !balanced.has(shardId)))
  return leaderless.length === 0 ? undefined : `${counted(leaderless.length, 'shard')} without a leader`
}
