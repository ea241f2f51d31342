import { toWireRange } from '@meridian/protocol'
import type { PlannedTransfer as WirePlanned, PlanTransfersRequest } from '@meridian/protocol'
import { formatMs, invalidField, keyOfBytes, keyspaceName, peerObjection, shardCount } from '@meridian/topology'
import type { Page, RangeDescriptor, RangeId, RegionId } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import type { OwnershipService } from '../ownership/ownership-service.ts'
import { partnersOf } from '../ownership/pool-checks.ts'
import { knownRegion } from '../request-checks.ts'
import type { Authority, RegionSight } from '../takeover/authority.ts'
import type { StandbyFacts } from '../takeover/takeover-plan.ts'
import { unfinishedObstacle } from '../ownership/schema-guard.ts'
import type { NodesOf } from '../upgrade/finalize-upgrade.ts'
import { planTransfer, prevents, returnTargetOf } from './transfer-plan.ts'
import type { PlannedTransfer, PlanWorld } from './transfer-plan.ts'
import { suspicionOf } from './transfer-requests.ts'

/** How much is written to a range, and how far its copies are behind. Values that no node reported are absent. */
export interface RangeLoad {
  readonly writesPerS: number
  /** By standby region, the entries that its copy still lacks. */
  readonly lagEntries: ReadonlyMap<RegionId, bigint>
}

/** What this server knows of how a range is copied. */
export interface CopySights {
  /** The page under which the owner leads the range. Undefined: this server has not seen it yet. */
  ownerPage(range: RangeId): Page | undefined
  standbyFacts(range: RangeId, region: RegionId): StandbyFacts
  /** Single facts, for those who ask about every range. */
  trouble?(range: RangeId, region: RegionId): StandbyFacts['trouble']
  isSynchronous?(range: RangeDescriptor, region: RegionId): boolean
  /** As the nodes last reported. Undefined: there is no recent report. */
  load(range: RangeId): RangeLoad | undefined
  /** Asks the nodes of named pools now, so that a forecast does not rest on the last round. */
  refresh?(ranges: readonly RangeDescriptor[], signal: AbortSignal): Promise<void>
  /** The least time that a commit at G takes from here now, ms. Undefined: not known yet. */
  commitFloorMs(): number | undefined
}

/** What plans are made from. */
export interface PlanParts {
  readonly globalView: Pick<GlobalView, 'range' | 'ranges' | 'regions' | 'drained' | 'journal' | 'subjects'>
  readonly authority: Pick<Authority, 'regions'>
  readonly copies: CopySights
  readonly nodesOf?: NodesOf
  readonly wallMs: () => number
}

/** The transfers that a request asks about, each with its obstacles. */
export async function planned(
  server: PlanParts & { readonly ownership: Pick<OwnershipService, 'lookup' | 'catchUp'> },
  request: PlanTransfersRequest,
  signal: AbortSignal,
): Promise<readonly PlannedTransfer[]> {
  const asked = [request.keyspace, request.evacuate, request.returnTo].filter((text) => text !== '')
  if (asked.length !== 1) {
    throw invalidField('keyspace', 'give exactly one of: a keyspace with a key, evacuate, return_to')
  }
  const target = request.target === '' ? undefined : knownRegion(server, request.target)
  if (request.keyspace !== '') {
    const range = await server.ownership.lookup(keyspaceName(request.keyspace), keyOfBytes(request.key), signal)
    await server.copies.refresh?.([range], signal)
    return [outlookOf(range, target, planWorldOf(server))]
  }
  await server.ownership.catchUp(signal)
  await server.copies.refresh?.(server.globalView.ranges.list(), signal)
  const world = planWorldOf(server)
  if (request.evacuate !== '') {
    const region = knownRegion(server, request.evacuate)
    if (region === target) throw invalidField('target', `${region} cannot be evacuated to itself`)
    return planEvacuation(region, target, world)
  }
  const region = knownRegion(server, request.returnTo)
  if (target !== undefined && target !== region) {
    throw invalidField('target', `ranges that return to ${region} cannot go to ${target}`)
  }
  return planReturn(region, world)
}

/** Plans for every range that the region owns. @param target undefined: each range goes to its best standby */
export function planEvacuation(
  region: RegionId,
  target: RegionId | undefined,
  world: PlanWorld,
): readonly PlannedTransfer[] {
  return world.ranges.filter(({ owner }) => owner === region).map((range) => outlookOf(range, target, world))
}

/** Plans for every range that the region lost by an evacuation or a takeover. */
export function planReturn(region: RegionId, world: PlanWorld): readonly PlannedTransfer[] {
  // The drain of the region ends before any range comes back.
  const undrained = { ...world, drained: new Set([...world.drained].filter((each) => each !== region)) }
  return world.ranges
    .filter((range) => range.owner !== region && returnTargetOf(range) === region)
    .map((range) => outlookOf(range, region, undrained))
}

/** What this server knows for plans of transfers. */
export function planWorldOf(server: PlanParts): PlanWorld {
  const { authority, copies, globalView, nodesOf, wallMs } = server
  const sights = new Map(authority.regions().map((sight) => [sight.region, sight]))
  // Thousands of ranges have the same few targets, and each answer reads the whole journal.
  const suspicions = new Map<RegionId, string | undefined>()
  return {
    ranges: globalView.ranges.list(),
    drained: globalView.drained,
    suspicion: (region) => {
      if (!suspicions.has(region)) suspicions.set(region, suspicionOf(globalView.journal.values(), region, wallMs()))
      return suspicions.get(region)
    },
    illness: (region) => illnessOf(sights.get(region)),
    unfinished: (keyspace) => unfinishedObstacle(server.globalView.subjects, keyspace),
    strangers: (range, target) => nodesOf && peerObjection(nodesOf, range, target, partnersOf(range, target)),
    standbyFacts: (range, region) => copies.standbyFacts(range, region),
    shards: (range) => shardsIn(copies.ownerPage(range)),
    lagEntries: (range, region) => copies.load(range)?.lagEntries.get(region),
    writesPerS: (range) => copies.load(range)?.writesPerS ?? 0,
    commitFloorMs: copies.commitFloorMs() ?? 0,
  }
}

function illnessOf(sight: RegionSight | undefined): string | undefined {
  if (sight === undefined) return 'has no lease'
  const { record, provenVerdict: verdict, stillMs } = sight
  if (record.status !== 'live') return `is ${record.status}`
  if (verdict === 'renewing') return undefined
  return `is ${verdict}: it has not renewed its lease for ${formatMs(stillMs)}`
}

/** A vacant range has no data to copy. So it is assigned in one commit, if there is no other obstacle. */
function outlookOf(range: RangeDescriptor, target: RegionId | undefined, world: PlanWorld): PlannedTransfer {
  if (range.status !== 'vacant') return planTransfer(range, target, world)
  const outlook = planTransfer({ ...range, status: 'active' }, target, { ...world, illness: elsewhere(range, world) })
  return { ...outlook, range, commitMs: world.commitFloorMs }
}

/** A range without data can move even if its owner is ill, because nothing is asked of the owner. */
function elsewhere({ owner }: RangeDescriptor, { illness }: PlanWorld): PlanWorld['illness'] {
  return (region) => (region === owner ? undefined : illness(region))
}

export function toWirePlanned({
  range,
  target,
  obstacles,
  lagEntries,
  lagMs,
  ...outlook
}: PlannedTransfer): WirePlanned {
  const texts = (blocks: boolean): string[] =>
    obstacles.filter((obstacle) => prevents(obstacle) === blocks).map(({ text }) => text)
  return {
    range: toWireRange(range),
    target: target ?? '',
    obstacles: texts(true),
    remarks: texts(false),
    lagEntries: lagEntries ?? 0n,
    ...(lagMs !== undefined && { lagMs }),
    ...((lagMs ?? lagEntries) === undefined && range.status !== 'vacant' && { lagUnknown: true }),
    ...outlook,
  }
}

/** 0 if the page is not known. */
export const shardsIn = (page: Page | undefined): number => (page === undefined ? 0 : shardCount(page))
