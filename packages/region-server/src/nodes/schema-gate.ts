import { asApplied } from '@meridian/global'
import type { GlobalView } from '@meridian/global'
import { TXN_OPERATIONS_MAX } from '@meridian/store'
import type { Guard, Store } from '@meridian/store'
import {
  counted,
  factsOf,
  formatPlace,
  nodesById,
  nodeSchemaObjection,
  nodesIn,
  rangeIsOpen,
  rangeKey,
  regionSchemaObjection,
  shardsWithoutSchema,
  STAMP_KEY,
} from '@meridian/topology'
import type {
  KeyspaceName,
  NodeId,
  NodeRecord,
  Page,
  RangeDescriptor,
  RangeId,
  RegionId,
  Revision,
  SchemaVersion,
} from '@meridian/topology'

/** The pages and nodes of all regions, as this server has them. */
export interface SchemaSights {
  readonly pageOf: (range: RangeId, region: RegionId) => Page | undefined
  /** Undefined: the region was never heard of. */
  readonly nodesOf: (region: RegionId) => Iterable<NodeRecord> | undefined
}

/** Either what the gate waits for, for people, or the guards of its commit. */
export type SchemaGate = (
  keyspace: KeyspaceName,
  next: SchemaVersion,
  signal: AbortSignal,
) => Promise<{ readonly uncovered: string } | { readonly guards: readonly Guard[] }>

/** The commit of a gate has guards of its own too. */
const RANGE_GUARDS_MAX = TXN_OPERATIONS_MAX - 16

/**
 * Decides whether a version may become active (I36). It counts nothing: it goes through the ranges that G has now, and the guards fail if
 * one of them changes. Pages and nodes may be old here. What they show stays true, because of `fitToLead`.
 */
export function schemaGate(store: Pick<Store, 'get'>, view: GlobalView, sights: SchemaSights): SchemaGate {
  return async (keyspace, next, signal) => {
    // Every change of any range writes the stamp. So it guards a keyspace of any size, but fails more often.
    let stamp: Guard | undefined
    if (view.ranges.list(keyspace).length > RANGE_GUARDS_MAX) {
      const equals = (await store.get(STAMP_KEY, { consistency: 'linearizable', signal }))?.modRevision
      if (equals !== undefined) await view.mirror.waitFor(equals, signal)
      stamp = { kind: 'mod-revision', key: STAMP_KEY, equals: equals ?? (0n as Revision) }
    }
    const ranges = view.ranges.list(keyspace)
    const uncovered = uncoveredRanges(ranges, next, sights)
    if (uncovered !== undefined) return { uncovered }
    return { guards: stamp ? [stamp] : ranges.map(({ start }) => asApplied(view, rangeKey(keyspace, start))) }
  }
}

/** Which of these ranges could be served without the version, and why. Undefined: none. */
function uncoveredRanges(
  ranges: readonly RangeDescriptor[],
  next: SchemaVersion,
  { pageOf, nodesOf }: SchemaSights,
): string | undefined {
  const gaps = [...Map.groupBy(ranges.filter(rangeIsOpen), ({ owner }) => owner)].flatMap(([owner, owned]) => {
    const nodes = nodesById([...(nodesOf(owner) ?? [])])
    return owned.flatMap((range) => {
      const gap = gapOf(range, pageOf(range.rangeId, owner), nodes, next)
      return gap === undefined ? [] : `${formatPlace(range)} in ${owner}: ${gap}`
    })
  })
  return gaps.length > 1 ? `${gaps[0]}; and ${counted(gaps.length - 1, 'other range')}` : gaps[0]
}

function gapOf(
  { keyspace, generation }: RangeDescriptor,
  page: Page | undefined,
  nodes: ReadonlyMap<NodeId, NodeRecord>,
  minSchema: SchemaVersion,
): string | undefined {
  if (page?.role !== 'owner' || page.generation !== generation) return 'its page is not known here yet'
  const { leaderless, leaders } = factsOf(page)
  if (leaderless > 0) return `${counted(leaderless, 'shard')} without a leader`
  for (const { nodeId, nodeEpoch } of leaders) {
    const node = nodes.get(nodeId)
    // Its successor may have been chosen before the replicas had the version.
    if (node?.status !== 'up' || node.nodeEpoch !== nodeEpoch) return `its leader ${nodeId} is being replaced`
    const objection = nodeSchemaObjection(node, { keyspace, minSchema })
    if (objection !== undefined) return `its leader ${nodeId} ${objection}`
  }
  const lacking = shardsWithoutSchema(page, nodes, minSchema)
  return lacking === 0 ? undefined : `most replicas of ${counted(lacking, 'shard')} lack the version`
}

/** Why a region may not get a range because of its schema; follows the name of the region. Undefined: it may. */
export function heirObjection(
  { pageOf, nodesOf }: SchemaSights,
  range: RangeDescriptor,
  region: RegionId,
): string | undefined {
  if (range.minSchema === undefined) return undefined
  return regionSchemaObjection(range, pageOf(range.rangeId, region), nodesById(nodesIn(nodesOf(region) ?? [], range)))
}
