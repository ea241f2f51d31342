import { regionLoss } from '@meridian/global'
import type { DescribeRegionResponse, LossGroup, LossSummary, RangeLoss, ZoneSummary } from '@meridian/protocol'
import { getOrInsert, MeridianError, regionId, shardCount } from '@meridian/topology'
import type { RegionId, RegionRecord } from '@meridian/topology'
import { Cached, driftMsOf } from './cached.ts'
import { mapAgeMs } from './view-parts.ts'
import type { ViewParts } from './view-parts.ts'

interface Kept {
  readonly zones: Cached<ZoneSummary[]>
  readonly loss: Cached<LossSummary | undefined>
}

const kept = new WeakMap<RegionRecord, Kept>()

export function describeRegion(server: ViewParts, name: string): DescribeRegionResponse {
  const { globalView, clock, views, authority } = server
  const region = regionId(name)
  const record = globalView.regions.get(region)
  if (record === undefined) {
    const known = [...globalView.regions.keys()].toSorted().join(', ')
    throw new MeridianError('REGION_UNKNOWN', `there is no region ${region}; the regions are: ${known}`)
  }
  views.counts.catchUp()
  const { zones, loss } = getOrInsert(kept, record, (): Kept => ({ zones: new Cached(), loss: new Cached() }))
  const health = authority.regions().flatMap((sight) => [sight.provenVerdict, server.nodesOf(sight.region)])
  return {
    zones: zones.get(clock, [server.nodesOf(region), views.counts.of(region)?.version], Infinity, () =>
      zonesOf(server, region),
    ),
    ageMs: mapAgeMs(server, region),
    loss: loss.get(clock, [globalView.ranges, views.voters.leader, ...health], driftMsOf(globalView.ranges.size), () =>
      lossOf(server, region),
    ),
  }
}

function zonesOf({ nodesOf, views }: ViewParts, region: RegionId): ZoneSummary[] {
  const sums = views.counts.of(region)
  if (sums === undefined) return []
  const nodes = [...(nodesOf(region) ?? [])].filter(({ duty }) => duty !== 'decommissioned')
  return [...Map.groupBy(nodes, ({ zone }) => zone)]
    .map(([zone, members]) => {
      const holdings = members.map(({ nodeId }) => sums.byNode.holdings(nodeId))
      return {
        zone,
        nodes: members.length,
        nodesUp: members.filter(({ status }) => status === 'up').length,
        shardsLed: holdings.reduce((sum, { led }) => sum + led, 0),
        shardsHeld: holdings.reduce((sum, { held }) => sum + held, 0),
        shardsLedMax: holdings.reduce((most, { led }) => Math.max(most, led), 0),
        shardsHeldMax: holdings.reduce((most, { held }) => Math.max(most, held), 0),
      }
    })
    .toSorted((a, b) => (a.zone < b.zone ? -1 : 1))
}

/** As `PredictRegionLoss`, which asks the voters. Here a voter is taken to work while its region renews. */
function lossOf(
  { authority, globalView, copies, nodesOf, views }: ViewParts,
  region: RegionId,
): LossSummary | undefined {
  const forecast = authority.forecast(region)
  const voters = views.voters.regions
  if (forecast === undefined || voters.length === 0) return undefined
  const silent = authority.regions().filter(({ provenVerdict }) => provenVerdict !== 'renewing')
  const gone = new Set<string>([region, ...silent.map((sight) => sight.region)])
  const { ranges, waitMs, ...summary } = regionLoss(region, {
    forecast,
    voters: {
      left: voters.filter((voter) => !gone.has(voter)).length,
      needed: Math.floor(voters.length / 2) + 1,
      isLeader: views.voters.leader === region,
    },
    ranges: globalView.ranges.list(),
    shardsOf: (range) => {
      const page = copies.ownerPage(range)
      return page === undefined ? 0 : shardCount(page)
    },
    load: (range) => copies.load(range),
    standbyFacts: (range, standby) => copies.standbyFacts(range, standby),
    nodesOf: (heir) => (gone.has(heir) ? undefined : nodesOf(heir)),
    commitMs: copies.commitFloorMs() ?? 0,
    isSummed: true,
  })
  const groups = [...Map.groupBy(ranges, ({ target, byHand }) => `${target} ${byHand}`).values()].map(groupOf)
  return { ...summary, waitMs: Number(waitMs), groups: groups.toSorted((a, b) => b.ranges - a.ranges) }
}

function groupOf(ranges: readonly RangeLoss[]): LossGroup {
  const { target = '', byHand = false, why = '' } = ranges[0] ?? {}
  const times = ranges.map(({ unavailableMs }) => unavailableMs).filter((ms) => ms !== undefined)
  const lags = ranges.map(({ lagEntries }) => lagEntries).filter((lag) => lag !== undefined)
  const ages = ranges.flatMap(({ lagMs, synchronous }) => (synchronous === true ? 0 : (lagMs ?? [])))
  return {
    target: target === '' ? undefined : target,
    byHand,
    ranges: ranges.length,
    why,
    unavailableMs: times.length < ranges.length ? undefined : times.reduce((most, ms) => Math.max(most, Number(ms)), 0),
    lagEntries: lags.length < ranges.length ? undefined : lags.reduce((sum, lag) => sum + lag, 0n),
    lagMs: ages.length < ranges.length ? undefined : ages.reduce((most, ms) => Math.max(most, ms), 0),
    trouble: ranges.find(({ trouble }) => trouble !== undefined)?.trouble,
  }
}
