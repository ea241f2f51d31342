import type { MeridianClient } from '@meridian/client'
import { canGetReplicas, nodesIn, counted, domainOf, packedOf, rangeIsOpen, replicasOf } from '@meridian/topology'
import type { RangeDescriptor, RegionId } from '@meridian/topology'
import type { ReplicaRow } from './sync-view.ts'

/** The replicas of a range in one region. */
export interface RegionReplicas {
  readonly region: RegionId
  readonly role: 'owner' | 'standby'
  /** 0 if the region's page of this generation is not known. */
  readonly shards: number
  /** Shards that have exactly as many replicas as wanted, all on nodes that are up. */
  readonly complete: number
  /** `unknown`: the region is silent. In a named pool, also the state of a replica that is not in sync. Then none counts as complete. */
  readonly state?: string
  /** Shards that get or lose a replica now. */
  readonly changing: number
  /** Shards whose leader is in the best zone that the range names and the region has. All, if it names none. */
  readonly wellLed: number
  /** For each label that the range names: shards with two replicas in one domain, and nodes with replicas that lack the label. */
  readonly domains: readonly { readonly label: string; readonly crowded: number; readonly unlabelled: number }[]
  /** The least and the most replicas of a shard that are on nodes that are up. */
  readonly there: readonly [number, number]
}

/** What is wanted, beside what the map has. */
export interface RangeReplicas {
  readonly range: RangeDescriptor
  readonly wanted: number
  readonly regions: readonly RegionReplicas[]
}

/** Of those ranges that are open. @param rows what the nodes of named pools tell */
export function replicationOf(
  map: MeridianClient['router']['map'],
  ranges: readonly RangeDescriptor[],
  silent: readonly RegionId[],
  rows: readonly ReplicaRow[],
): RangeReplicas[] {
  const behind = rows.filter(({ state }) => state !== 'in-sync')
  return ranges.filter(rangeIsOpen).map((range) => {
    const wanted = replicasOf(range)
    const regions = [range.owner, ...range.standbys].map((region) => {
      const state = silent.includes(region)
        ? 'unknown'
        : behind.find((row) => row.region === region && row.rangeId === range.rangeId)?.state
      return { ...regionReplicas(map, range, region, wanted), ...(state !== undefined && { state, complete: 0 }) }
    })
    return { range, wanted, regions }
  })
}

function regionReplicas(
  map: MeridianClient['router']['map'],
  range: RangeDescriptor,
  region: RegionId,
  wanted: number,
): RegionReplicas {
  const { pages, nodes } = map.region(region)
  const zone = range.leaderZones?.find((each) => nodes.values().some((node) => node.zone === each))
  const page = pages.get(range.rangeId)
  const packed = page?.generation === range.generation ? packedOf(page) : undefined
  const shards = packed === undefined ? [] : Array.from({ length: packed.count }, (_, at) => packed.placement(at))
  const there = shards.map(({ replicas }) => replicas.filter((node) => nodes.get(node)?.status === 'up').length)
  const placed = (range.spread === undefined ? [] : shards).map(({ replicas }) =>
    replicas.flatMap((node) => nodes.get(node) ?? []),
  )
  return {
    region,
    role: region === range.owner ? 'owner' : 'standby',
    shards: shards.length,
    complete: shards.filter(({ replicas }, at) => replicas.length === wanted && there[at] === wanted).length,
    changing: shards.filter(({ change }) => change !== undefined).length,
    wellLed: shards.filter(
      (shard) =>
        (range.leaderZones ?? []).length === 0 ||
        (shard.status === 'assigned' && nodes.get(shard.leader)?.zone === zone),
    ).length,
    domains: (range.spread ?? []).map((label) => ({
      label,
      crowded: placed.filter((own) => new Set(own.map((node) => domainOf(node, label))).size < own.length).length,
      unlabelled: new Set(placed.flat().flatMap((node) => (domainOf(node, label) === '' ? [node.nodeId] : []))).size,
    })),
    there: there.length === 0 ? [0, 0] : [Math.min(...there), Math.max(...there)],
  }
}

/** The regions of these ranges that have fewer nodes than a shard wants replicas, in words. That is no error: nodes may come later. */
export function nodeShortages(map: MeridianClient['router']['map'], ranges: readonly RangeDescriptor[]): string[] {
  const wanted = new Map<RegionId, number>()
  for (const range of ranges) {
    for (const region of [range.owner, ...range.standbys])
      wanted.set(region, Math.max(wanted.get(region) ?? 0, replicasOf(range)))
  }
  return [...wanted].flatMap(([region, replicas]) => {
    const nodes = map.region(region).nodes.values()
    if (nodes.length === 0)
      return [`no node of ${region} is known, so ${counted(replicas, 'replica')} may not fit there`]
    // The ranges are of one keyspace, and so of one pool.
    const usable = nodesIn(nodes, ranges[0]).filter(canGetReplicas).length
    if (usable >= replicas) return []
    return [
      `${region} has ${counted(usable, 'node')} to place ${counted(replicas, 'replica')} on, and each replica needs its own: ` +
        'add nodes, or set fewer replicas',
    ]
  })
}
