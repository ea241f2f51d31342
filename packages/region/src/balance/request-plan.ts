import { sum } from '@meridian/topology'
import type { AssignedShard, NodeId, NodeRecord, ShardId, Spread, ZoneId } from '@meridian/topology'
import { zoneRank } from './balance-plan.ts'
import { rateText } from '../load/shard-load.ts'

/** A shard with at least this many requests per second is busy. It is placed by its requests, and all others by their number. */
export const BUSY_PER_S = 20
/** A node gives only if it has this much more than its share. */
const BAND = 0.1
/** A step must still be good if the shard has this much more requests than were measured. So noise moves nothing back. */
const NOISE = 0.25

export interface LedShard {
  readonly shard: AssignedShard
  readonly requestsPerS: number
  /** Zones in which its leader is wanted, the best first. */
  readonly leaderZones: readonly ZoneId[]
  /** Undefined: zones, then hosts. */
  readonly spread?: Spread | undefined
}

export interface RequestWorld {
  readonly busy: readonly LedShard[]
  /** Nodes that may get more: they are up, serving and not slow. */
  readonly nodes: readonly NodeRecord[]
  /** Whether a replica may go from one node to another. */
  readonly mayMove: (shard: AssignedShard, from: NodeId, to: NodeRecord) => boolean
}

export interface RequestStep {
  readonly what: 'leaders' | 'replicas'
  readonly shardId: ShardId
  readonly from: NodeId
  readonly to: NodeId
  readonly why: string
}

/** Of the busiest nodes and of the idlest ones, one step looks at this many. */
const CANDIDATES_MAX = 16

/**
 * The next step that evens out the requests of busy shards. The cost is the requests of the busier of two nodes, by capacity.
 * A leadership goes to another replica if that lowers it. Otherwise an idle node gets a replica, so that it can lead next.
 */
export function requestStep({ busy, nodes, mayMove }: RequestWorld): RequestStep | undefined {
  const led = Map.groupBy(busy, ({ shard }) => shard.leader)
  const shares = new Map(
    nodes.map((node) => {
      const shards = led.get(node.nodeId) ?? []
      const perS = sum(shards.map(({ requestsPerS }) => requestsPerS))
      return [node.nodeId, { node, shards, perS, load: perS / node.capacity }]
    }),
  )
  const byLoad = [...shares.values()].toSorted((a, b) => a.load - b.load)
  const fair = sum(byLoad.map(({ perS }) => perS)) / sum(nodes.map(({ capacity }) => capacity))
  const givers = byLoad.filter(({ load }) => load > (1 + BAND) * fair).toReversed()
  for (const what of ['leaders', 'replicas'] as const) {
    for (const giver of givers.slice(0, CANDIDATES_MAX)) {
      let best: { readonly step: RequestStep; readonly cost: number } | undefined
      for (const { shard, requestsPerS, leaderZones } of giver.shards) {
        if (shard.change !== undefined) continue
        const { shardId, leader, replicas } = shard
        const takers =
          what === 'leaders'
            ? replicas.flatMap((id) => shares.get(id) ?? [])
            : byLoad.slice(0, CANDIDATES_MAX).filter(({ node }) => !replicas.includes(node.nodeId))
        for (const { node, perS } of takers) {
          if ((perS + (1 + NOISE) * requestsPerS) / node.capacity >= giver.load) continue
          if (zoneRank(leaderZones, node.zone) > zoneRank(leaderZones, giver.node.zone)) continue
          const [left, taken] = [giver.perS - requestsPerS, perS + requestsPerS]
          const cost = Math.max(left / giver.node.capacity, taken / node.capacity)
          if (best !== undefined && cost >= best.cost) continue
          const followersFirst = [...replicas.filter((id) => id !== leader), leader]
          const from = what === 'leaders' ? leader : followersFirst.find((id) => mayMove(shard, id, node))
          if (from === undefined) continue
          const why = `${leader} serves ${rateText(giver.perS)} and ${node.nodeId} ${perS.toFixed(0)}; afterwards ${left.toFixed(0)} and ${taken.toFixed(0)}`
          best = { step: { what, shardId, from, to: node.nodeId, why }, cost }
        }
      }
      if (best !== undefined) return best.step
    }
  }
  return undefined
}
