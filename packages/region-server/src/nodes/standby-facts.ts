import type { GlobalView, ReaderRecord, StandbyFacts, SynchronousRecord } from '@meridian/global'
import { shardsStopped } from '@meridian/region'
import type { OtherRegions, RegionView } from '@meridian/region'
import { getOrInsert, hasRoom, isHomeOnly, nodesIn, poolObjection, rangeIsOpen } from '@meridian/topology'
import type { InPool, NodeRecord, Page, RangeDescriptor, RangeId, RegionId } from '@meridian/topology'
import type { Trouble } from './copy-troubles.ts'
import { heirObjection } from './schema-gate.ts'
import type { StandbyLag } from './standby-lag.ts'

/** Entries that a copy may lack, over all shards of a range, before another standby is preferred. */
const LAG_ENTRIES_MAX = 1000n
/** The same for nodes that tell their lag in time, ms. */
const LAG_MS_MAX = 5000
/**
 * Another standby is preferred to a region that has told nothing for so long, ms: perhaps its regional store stands
 * still. Links may need some seconds after the loss of a region.
 */
const UNHEARD_MS_MAX = 15_000
const DOWN: Trouble = { state: 'unknown', why: 'its node is down' }

export interface StandbySources {
  readonly globalView: Pick<GlobalView, 'range'> & Partial<Pick<GlobalView, 'synchronous' | 'isEndless' | 'readers'>>
  readonly regionView: Pick<RegionView, 'pages'>
  readonly others: Pick<OtherRegions, 'standbyPages' | 'ageMs'>
  /** Undefined: the region was never heard of. */
  readonly nodesOf: (region: RegionId) => Iterable<NodeRecord> | undefined
  /** Time since E last committed something, ms. */
  readonly regionalAgeMs: () => number
  /** Entries that the region's copy lacked at the last report; undefined if not known. */
  readonly lagEntries: (range: RangeId, region: RegionId) => bigint | undefined
  /** See `RangeLoads.isUnfinished`. */
  readonly isUnfinished?: (range: RangeId, region: RegionId, of?: InPool) => boolean
  /** See `RangeLoads.trouble`. */
  readonly troubleOf?: ((range: RangeId, region: RegionId) => Trouble | undefined) | undefined
  /** See `standbyLags`. */
  readonly lagOf?: (range: RangeDescriptor, region: RegionId) => StandbyLag | undefined
}

/**
 * What this server knows about a region's copy of a range. Its store and the feed say if there is a copy, and which nodes
 * are up. The lag is what the nodes reported while the owner was still there. Whether the copy is finished, they also report without it.
 */
export function standbyFactsOf(
  own: RegionId,
  {
    globalView,
    regionView,
    others,
    nodesOf,
    regionalAgeMs,
    lagEntries,
    isUnfinished,
    lagOf,
    troubleOf,
  }: StandbySources,
): (range: RangeId, region: RegionId) => StandbyFacts {
  const pageOf = (range: RangeId, region: RegionId): Page | undefined =>
    region === own
      ? regionView.pages.get(range)?.page
      : others.standbyPages(range).find((standby) => standby.region === region)?.page
  return (range, region) => {
    const page = pageOf(range, region)
    const descriptor = globalView.range(range)
    const hasPage = page?.role === 'standby' && page.generation === descriptor?.generation
    const lag = lagEntries(range, region)
    const inTime = descriptor && lagOf?.(descriptor, region)
    const nodes = nodesOf(region)
    const unfit =
      poolObjection(nodes, descriptor ?? {}) ??
      (descriptor && rangeIsOpen(descriptor) ? heirObjection({ pageOf, nodesOf }, descriptor, region) : undefined)
    const { down, isRoomy } = getOrInsert(summaries, nodesIn(nodes ?? [], descriptor), summaryOf)
    // A node that is not known here may be up.
    const stopped = hasPage && down.size > 0 ? shardsStopped(page, (node) => !down.has(node)) : undefined
    const strain = strainOf(isRoomy, region === own ? regionalAgeMs() : others.ageMs(region))
    const trouble = copyTrouble({ globalView, nodesOf, troubleOf }, range, region)
    const recorded = descriptor && globalView.synchronous?.(descriptor.owner, descriptor.pool)
    return {
      hasPage,
      ...(trouble && { trouble }),
      ...(lag === undefined ? {} : { lagging: lag > LAG_ENTRIES_MAX }),
      ...(inTime && { ...inTime, lagging: inTime.lagMs > LAG_MS_MAX }),
      ...(recorded && stepOf(recorded, region, inTime)),
      ...(descriptor && readerOf(globalView.readers?.(descriptor.keyspace), descriptor, region, inTime)),
      ...(inTime?.ownerForced !== undefined && {
        synchronous: false,
        isInStep: false,
        outOfStep: forcedText(inTime.ownerForced),
      }),
      ...(descriptor && globalView.isEndless?.(descriptor) === true && { isOwnerEndless: true }),
      ...(unfit === undefined ? {} : { unfit }),
      ...(hasPage && isUnfinished?.(range, region, descriptor) === true ? { unfinished: true } : {}),
      ...(stopped === undefined ? {} : { stopped }),
      ...(strain === undefined ? {} : { strain }),
    }
  }
}

const forcedText = (ownerForced: string): string =>
  ownerForced === 'unread'
    ? 'has not polled the database of the owner yet'
    : 'sees that the database of the owner is forced open, and may still take writes'

/** The record vouches for the stream between two databases, and the standby for this range's part in it. */
function stepOf(
  { inStep }: SynchronousRecord,
  region: RegionId,
  lag: StandbyLag | undefined,
): Pick<StandbyFacts, 'synchronous' | 'isInStep' | 'outOfStep'> {
  const lacks = (outOfStep: string): ReturnType<typeof stepOf> => ({ synchronous: false, outOfStep })
  if (inStep === undefined)
    return lacks('may lack acknowledged writes, because the owner went on without its synchronous standby')
  if (inStep !== region) return lacks(`may lack acknowledged writes, because commits wait only for ${inStep}`)
  return lag?.isSteady === true
    ? { synchronous: true, isInStep: true }
    : lacks('is not known to get the synchronous commits of this range')
}

/** The list vouches for one run of the reader's server, and the reader for its copy. */
function readerOf(
  record: ReaderRecord | undefined,
  range: RangeDescriptor,
  region: RegionId,
  lag: StandbyLag | undefined,
): Partial<StandbyFacts> {
  if (record?.takeableGeneration !== range.generation || !isHomeOnly(range)) return {}
  const isListed = record.readers.some((it) => it.region === region && !it.leaving && it.boot === lag?.globalRows?.boot)
  const hasAll = isListed && lag?.isSteady === true && lag.ownerForced === undefined
  return { hasNoBudget: true, ...(hasAll && { isListedReader: true, synchronous: true, isInStep: true }) }
}

/** Only `StandbyFacts.trouble`. Each look at the health of a region asks it of all ranges. */
export function copyTrouble(
  { globalView, nodesOf, troubleOf }: Pick<StandbySources, 'globalView' | 'nodesOf' | 'troubleOf'>,
  id: RangeId,
  region: RegionId,
): Trouble | undefined {
  const range = globalView.range(id)
  if (range?.pool === undefined || !rangeIsOpen(range)) return undefined
  if (getOrInsert(summaries, nodesIn(nodesOf(region) ?? [], range), summaryOf).isDown) return DOWN
  return range.owner === region || range.standbys.includes(region) ? troubleOf?.(id, region) : undefined
}

/** A takeover asks about each range. The nodes of a region are the same list until one of them changes. */
const summaries = new WeakMap<Iterable<NodeRecord>, ReturnType<typeof summaryOf>>()

function summaryOf(records: Iterable<NodeRecord>) {
  const nodes = [...records]
  const down = new Set(nodes.filter(({ status }) => status === 'down').map(({ nodeId }) => nodeId))
  return { down, isRoomy: hasRoom(nodes), isDown: down.size > 0 && down.size === nodes.length }
}

/** Why another standby is preferred to a region. */
function strainOf(isRoomy: boolean, ageMs: number | undefined): string | undefined {
  if (ageMs === undefined || ageMs > UNHEARD_MS_MAX) return 'has not reported for a while'
  return isRoomy ? undefined : 'has less than half of its capacity'
}
