import { withTimeLimit } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import type { NodeId, Shard, ShardId } from '@meridian/topology'
import type { RegionView } from '../region-view.ts'
import type { ReplicaPositions, ShardPosition } from './replica-positions.ts'

export interface PositionSurveyOptions {
  readonly view: RegionView
  readonly positions: ReplicaPositions
  readonly clock: Clock
  readonly log: Logger
}

/** The positions that the nodes reported, by shard and node. Nodes that did not answer are left out. */
export type Survey = ReadonlyMap<ShardId, ReadonlyMap<NodeId, ShardPosition>>

/** Time limit for the answer of one node, ms. A slower node is asked again in the next round. */
const ASKED_MS_MAX = 2000

/** Asks the nodes for the log positions of shards, with one request per node and role. */
export class PositionSurvey {
  readonly #options: PositionSurveyOptions

  constructor(options: PositionSurveyOptions) {
    this.#options = options
  }

  /** Asks the leaders first. So the other replicas can be expected to hold what the leaders had committed by then. */
  async ask(
    shards: readonly { readonly shard: Shard; readonly also: readonly NodeId[] }[],
    signal: AbortSignal,
  ): Promise<Survey> {
    const leaders = new Map<NodeId, ShardId[]>()
    const others = new Map<NodeId, ShardId[]>()
    const note = (asked: Map<NodeId, ShardId[]>, node: NodeId, shard: ShardId): void => {
      const known = asked.get(node)
      if (known === undefined) asked.set(node, [shard])
      else known.push(shard)
    }
    for (const { shard, also } of shards) {
      const leader = shard.status === 'assigned' ? shard.leader : undefined
      if (leader !== undefined) note(leaders, leader, shard.shardId)
      for (const node of new Set([...shard.replicas, ...also])) if (node !== leader) note(others, node, shard.shardId)
    }
    const found = new Map<ShardId, Map<NodeId, ShardPosition>>()
    for (const asked of [leaders, others]) {
      await Promise.all(
        [...asked].map(async ([node, ids]) => {
          const record = this.#options.view.nodes.get(node)?.node
          if (record?.status === 'up') await this.#askOne(node, record.address, ids, found, signal)
        }),
      )
    }
    return found
  }

  /** Asks one node, of any region. */
  async askAt(node: NodeId, address: string, shards: readonly ShardId[], signal: AbortSignal): Promise<Survey> {
    const found = new Map<ShardId, Map<NodeId, ShardPosition>>()
    await this.#askOne(node, address, shards, found, signal)
    return found
  }

  async #askOne(
    node: NodeId,
    address: string,
    shards: readonly ShardId[],
    into: Map<ShardId, Map<NodeId, ShardPosition>>,
    signal: AbortSignal,
  ): Promise<void> {
    const { positions, clock, log } = this.#options
    const record = { nodeId: node, address }
    const ask = (late: AbortSignal) => positions.positions(record, shards, late)
    try {
      for (const position of await withTimeLimit(clock, ASKED_MS_MAX, ask, signal)) {
        const known = into.get(position.shardId)
        if (known === undefined) into.set(position.shardId, new Map([[node, position]]))
        else known.set(node, position)
      }
    } catch (error) {
      if (!signal.aborted) log.debug({ err: error, node }, 'node does not report its positions')
    }
  }
}
