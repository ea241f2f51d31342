import { canGetReplicas, chooseLeader, crowding, DEFAULT_SPREAD, nodesById, shardsOn } from '@meridian/topology'
import type { AssignedShard, NodeId, NodeRecord } from '@meridian/topology'
import type { LoadSurvey } from '../load/load-survey.ts'
import { WINDOW } from '../load/shard-load.ts'
import type { RegionView } from '../region-view.ts'
import { endText, zoneRank } from './balance-plan.ts'
import type { BalanceWorld } from './balance-plan.ts'
import { BUSY_PER_S, requestStep } from './request-plan.ts'
import type { LedShard, RequestStep } from './request-plan.ts'

export type Measured = Pick<LoadSurvey, 'shards' | 'slow'>

/** Nodes that may get leaderships. */
export const fitNodes = (nodes: readonly NodeRecord[], { slow }: Measured): NodeRecord[] =>
  nodes.filter((node) => canGetReplicas(node) && !slow.has(node.nodeId))

/** Hand-overs that take leaderships off slow nodes (R31). */
export function* slowSteps({ pages, nodes, load }: BalanceWorld, measured: Measured): Generator<RequestStep> {
  const fit = fitNodes(nodes, measured)
  for (const [from, { evidence }] of measured.slow) {
    for (const page of pages) {
      for (const shard of shardsOn(page, [from])) {
        if (shard.status !== 'assigned' || shard.leader !== from || shard.change !== undefined) continue
        const to = chooseLeader(shard.replicas, fit, load, from)?.nodeId
        if (to !== undefined)
          yield { what: 'leaders', shardId: shard.shardId, from, to, why: `${from} is slow: ${evidence}` }
      }
    }
  }
}

/** The busy shards of `world.pages`. One whose leader is not yet in the zone where it is wanted is left to that rule. */
export function busyShards(world: BalanceWorld, view: Pick<RegionView, 'shard'>, measured: Measured): LedShard[] {
  const ranges = new Set(world.pages.map(({ rangeId }) => rangeId))
  const fit = nodesById(fitNodes(world.nodes, measured))
  const busy: LedShard[] = []
  for (const [id, { requestsPerS, rates }] of measured.shards.notable) {
    const found = requestsPerS >= BUSY_PER_S && rates.length === WINDOW ? view.shard(id) : undefined
    if (found?.shard.status !== 'assigned' || !ranges.has(found.stored.page.rangeId)) continue
    const { shard } = found
    const leaderZones = world.leaderZones(found.stored.page)
    const rankOf = (node: NodeId): number => {
      const zone = fit.get(node)?.zone
      return zone === undefined ? Infinity : zoneRank(leaderZones, zone)
    }
    if (rankOf(shard.leader) === Math.min(...shard.replicas.map(rankOf)))
      busy.push({ shard, requestsPerS, leaderZones, spread: world.spread?.(found.stored.page) })
  }
  return busy
}

/** See `requestStep`. A replica stays in its zone, keeps its shard as well spread, and is none of `world.moved`. */
export function busyStep(world: BalanceWorld, busy: readonly LedShard[], measured: Measured): RequestStep | undefined {
  const known = nodesById(world.nodes)
  const spreads = new Map(busy.map(({ shard, spread }) => [shard.shardId, spread]))
  const keepsSpread = (shard: AssignedShard, from: NodeId, to: NodeRecord): boolean => {
    const left = known.get(from)
    if (left?.zone !== to.zone) return false
    const spread = spreads.get(shard.shardId) ?? DEFAULT_SPREAD
    const others = shard.replicas.flatMap((node) => (node === from ? [] : (known.get(node) ?? [])))
    return crowding(to, others, spread) <= crowding(left, others, spread)
  }
  return requestStep({
    busy,
    nodes: fitNodes(world.nodes, measured),
    mayMove: (shard, from, to) =>
      !world.suspects.has(to.nodeId) &&
      ![from, to.nodeId].some((end) => world.moved.has(endText(shard.shardId, end))) &&
      keepsSpread(shard, from, to),
  })
}
