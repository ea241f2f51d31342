import { lastDrillOf, toWireResult } from '@meridian/global'
import type { Authority, Confinement, CopySights, GlobalView, Moratorium, RegionAgent } from '@meridian/global'
import type { HybridClock } from '@meridian/hlc'
import type { RegionServiceDefinition } from '@meridian/protocol'
import { missingReplicas, nodesByStatus, replicaCounts } from '@meridian/region'
import type { OtherRegions, RegionController, RegionView } from '@meridian/region'
import type { HandlersOf } from '@meridian/rpc'
import type { StampedStore } from '@meridian/store'
import type { RangeDescriptor, RangeId, RegionId, ShardId } from '@meridian/topology'
import type { DatabaseWatch } from './database-watch.ts'
import { rangeTally } from './range-tally.ts'
import type { RangeTally } from './range-tally.ts'
import { canWrite, regionHealth, regionWords } from './region-health.ts'
import type { OwnRegion, Readiness, RegionFacts } from './region-health.ts'
import { isCrowded } from '../space-keeper.ts'
import type { StoreSight } from '../space-keeper.ts'

export interface HealthParts {
  readonly region: RegionId
  readonly globalView: Pick<
    GlobalView,
    | 'range'
    | 'ranges'
    | 'regions'
    | 'regionStores'
    | 'drained'
    | 'isRestoring'
    | 'record'
    | 'synchronous'
    | 'isEndless'
    | 'journal'
  >
  readonly regionView: RegionView
  readonly globalStore: Pick<StampedStore, 'lastStamp'>
  readonly regionStore: Pick<StampedStore, 'lastStamp'>
  readonly hlc: Pick<HybridClock, 'refusal'>
  readonly confinement: Pick<Confinement, 'has'>
  readonly authority: Pick<Authority, 'regions'>
  readonly agent: Pick<RegionAgent, 'confirm' | 'globalAgeMs'>
  readonly controller: Pick<RegionController, 'controllerAddress' | 'health'>
  readonly copies: Pick<CopySights, 'load' | 'standbyFacts' | 'trouble'>
  readonly others: Pick<OtherRegions, 'ageMs'>
  /** For how long the promises of all regions still hold while G is away. Only if the configuration enables them. */
  readonly moratorium?: Pick<Moratorium, 'remainingMs'>
  /** Absent until its feature is open. */
  readonly databaseWatch?: Pick<DatabaseWatch, 'troublesIn' | 'isDown'>
  /** See `copyProgress`. */
  readonly copyProgress: (signal: AbortSignal) => Promise<ReadonlyMap<ShardId, number>>
  readonly stores: () => readonly StoreSight[]
  /** The region cannot write, and renews no lease. */
  readonly hasStopped: () => boolean
  /** Whether this server is connected to NATS. */
  readonly hasBus: () => boolean
  /** Time since E last committed something, ms. */
  readonly regionalAgeMs: () => number
}

export function healthHandlers(
  parts: () => HealthParts,
): Pick<HandlersOf<typeof RegionServiceDefinition>, 'listRegions'> {
  return {
    listRegions: async (_, { signal }) => {
      const server = parts()
      const progress = await server.copyProgress(signal)
      const regions = [...server.globalView.regions.values()].toSorted((a, b) => (a.region < b.region ? -1 : 1))
      const factsOf = factsFrom(server)
      return {
        regions: regions.map(({ region, displayName }) => {
          const own = region === server.region ? ownRegion(server, pageFindings(server, progress)) : undefined
          const health = regionHealth({ ...factsOf(region), displayName, own })
          const last = lastDrillOf(server.globalView, region)
          return last === undefined ? health : { ...health, lastDrill: toWireResult(last) }
        }),
      }
    },
  }
}

/** Whether the region of this server can write, and what is impaired in it. */
export function readiness(server: HealthParts): Readiness {
  const { region } = server
  const own = ownRegion(server, pageFindings(server))
  const { impaired } = regionWords({ ...factsFrom(server)(region), own })
  return { isReady: canWrite(own), notes: impaired.map(({ text }) => text) }
}

export function factsFrom(server: HealthParts): (region: RegionId) => Omit<RegionFacts, 'displayName' | 'own'> {
  const { globalView, authority, copies, others } = server
  const sights = new Map(authority.regions().map((sight) => [sight.region, sight]))
  const ranges = globalView.ranges.list()
  const down = new Set([...globalView.regions.keys()].filter((region) => server.databaseWatch?.isDown(region)))
  const withoutSource = (range: RangeId, region: RegionId): boolean => {
    const owner = down.size === 0 ? undefined : globalView.range(range)?.owner
    return owner !== undefined && owner !== region && down.has(owner)
  }
  return (region) => ({
    region,
    sight: sights.get(region),
    drained: globalView.drained.has(region),
    isRestoring: globalView.isRestoring,
    store: globalView.regionStores.get(region),
    ranges,
    lagOf: (range) => copies.load(range)?.lagEntries.get(region),
    journal: globalView.journal,
    lagMsOf: (range) => {
      const { isInStep, lossMsMax } = copies.standbyFacts(range, region)
      return isInStep === true ? 0 : lossMsMax
    },
    synchronousOf: (pool) => globalView.synchronous(region, pool),
    isEndless: (range) => globalView.isEndless(range),
    // No stream works while its owner's database is down, and the owner's region names that cause.
    troubleOf: (range) => (withoutSource(range, region) ? undefined : copies.trouble?.(range, region)),
    databases: server.databaseWatch?.troublesIn(region),
    mapAgeMs: region === server.region ? undefined : others.ageMs(region),
  })
}

export interface PageFindings extends Pick<OwnRegion, 'missing' | 'shardsLeaderless'> {
  /** The `waiting` of each of `OwnRegion.groups`. */
  readonly waiting: readonly number[]
}

const ownTally = ({ region, globalView }: HealthParts): RangeTally =>
  rangeTally(globalView.ranges.list(), region, globalView.regionStores.get(region))

/** Looks at every page of the server's region. Without `progress`, it stays true until a range, page or node changes. */
export function pageFindings(server: HealthParts, progress?: ReadonlyMap<ShardId, number>): PageFindings {
  const { globalView, regionView } = server
  const ranges = { get: (id: RangeId) => globalView.range(id) }
  const isWaiting = ({ rangeId, generation }: RangeDescriptor): boolean =>
    (regionView.pages.get(rangeId)?.page.generation ?? 0n) < generation
  return {
    waiting: ownTally(server).byBudget.map((group) => group.filter(isWaiting).length),
    missing: missingReplicas(regionView, ranges, progress),
    shardsLeaderless: replicaCounts(regionView, ranges).leaderless,
  }
}

export function ownRegion(server: HealthParts, { waiting, ...findings }: PageFindings): OwnRegion {
  const { region, regionView, agent, controller, moratorium, regionalAgeMs, stores, hasStopped, hlc } = server
  const { byBudget } = ownTally(server)
  // One call returns the lease and the ranges from one sample of the clock. With two samples, a lease would look like a
  // budget.
  // Read the promises first. Read later, they would be shorter than the time for which they confirm ranges, which would
  // also look like a budget.
  const moratoriumMs = moratorium?.remainingMs() ?? 0
  const { remainingMs: leaseMs, confirmed } = agent.confirm(byBudget.flatMap((group) => group.slice(0, 1)))
  const rangeMs = new Map(confirmed.map(({ rangeId, remainingMs }) => [rangeId, remainingMs]))
  const nodes = nodesByStatus(regionView)
  const nodesDown = nodes.get('down') ?? 0
  const nodesGone = nodes.get('decommissioned') ?? 0
  return {
    globalAgeMs: agent.globalAgeMs(),
    regionalAgeMs: regionalAgeMs(),
    stampRefusals: {
      global: hlc.refusal(server.globalStore.lastStamp)?.message,
      regional: hlc.refusal(server.regionStore.lastStamp)?.message,
    },
    isConfined: server.confinement.has(region),
    crowded: stores().filter(isCrowded),
    lacksBus: !server.hasBus(),
    leaseMs,
    hasStopped: hasStopped(),
    moratoriumMs,
    groups: byBudget.map((group, at) => ({
      ranges: group.length,
      waiting: waiting[at] ?? 0,
      leftMs: (group[0] && rangeMs.get(group[0].rangeId)) ?? 0,
    })),
    ...findings,
    hasController: (controller.controllerAddress ?? '') !== '',
    nodesUp: regionView.nodeRecords().length - nodesDown - nodesGone,
    nodesDown,
    isBalancePaused: regionView.balance?.record.paused ?? false,
    controller: controller.health(),
  }
}
