import type { AssignedShard, NodeId, NodeRecord, ShardId } from '@meridian/topology'
import { RegionLimits } from '../region-timing.ts'
import type { RegionView } from '../region-view.ts'
import { copiedOf } from './move-core.ts'
import type { PositionSurvey } from './position-survey.ts'

/** The record of each running move is read in every round, and its nodes are asked. */
const MOVES_EVER_MAX = 256

/** Replica moves that may run at once: as many as keep the nodes that are up busy, and at least `movesMax`. A copy has two ends. */
export function movesAtOnce(nodes: readonly NodeRecord[]): number {
  const up = nodes.filter(({ status }) => status === 'up').length
  return Math.min(MOVES_EVER_MAX, Math.max(RegionLimits.movesMax, (up * RegionLimits.copiesPerNodeMax) / 2))
}

/** The shards that their leaders copy to a new replica now. */
export function copyingShards(view: Pick<RegionView, 'moves' | 'shard'>): AssignedShard[] {
  return [...view.moves.values()].flatMap(({ move }) => {
    const shard = move.phase === 'joining' ? view.shard(move.shardId)?.shard : undefined
    return shard?.status === 'assigned' && shard.change?.kind === 'joining' ? [shard] : []
  })
}

/** How far these copies are, 0 to 1. Those whose leader has not told it when `signal` aborts are left out. */
export async function copyProgress(
  shards: readonly AssignedShard[],
  survey: Pick<PositionSurvey, 'ask'>,
  signal: AbortSignal,
): Promise<ReadonlyMap<ShardId, number>> {
  const leaders = shards.map((shard) => ({ shard: { ...shard, replicas: [] }, also: [] }))
  const positions = await survey.ask(leaders, signal)
  return new Map(
    shards.flatMap((shard) => {
      const copied = copiedOf(positions.get(shard.shardId) ?? new Map(), shard)
      return copied === undefined ? [] : [[shard.shardId, copied] as const]
    }),
  )
}

/** Counts copies by node and link, so that a repair takes only a share of each (R22). */
export class CopySlots {
  readonly #taken: (readonly [source: NodeId, target: NodeId])[]

  constructor(copying: readonly AssignedShard[]) {
    this.#taken = copying.flatMap(({ leader, change }) =>
      change?.kind === 'joining' ? [[leader, change.node] as const] : [],
    )
  }

  /** Counts one more copy, if both nodes and their link have room for it. */
  take(source: NodeId, target: NodeId): boolean {
    const onLink = this.#taken.filter(([from, to]) => from === source && to === target).length
    const isBusy = (node: NodeId): boolean =>
      this.#taken.filter((ends) => ends.includes(node)).length >= RegionLimits.copiesPerNodeMax
    if (onLink >= RegionLimits.copiesPerLinkMax || isBusy(source) || isBusy(target)) return false
    this.#taken.push([source, target])
    return true
  }
}
