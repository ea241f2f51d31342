import { rangesForPerson } from '@meridian/global'
import type { TakeoverEntry } from '@meridian/global'
import type { ListOutagesRequest, ListOutagesResponse, Outage } from '@meridian/protocol'
import { nodesIn, rangeIsOpen, tenantTypeOf } from '@meridian/topology'
import type { KeyspaceName, RangeDescriptor, RegionId } from '@meridian/topology'
import { TIER_SILENT_MS } from '../region-health/region-health.ts'
import type { ServerParts } from '../server-parts.ts'

/** An outage, as the memory of this server has it. */
export interface FoundOutage extends Outage {
  readonly keyspace: KeyspaceName
  readonly region: RegionId
  /** Absent until the region has lost its lease. */
  readonly entry?: TakeoverEntry
  /** When the next outage of the region began. */
  readonly nextWallMs?: number
}

export function listOutages(server: ServerParts, { ongoingOnly }: ListOutagesRequest): ListOutagesResponse {
  const { globalView, nodesOf } = server
  const regions = [...globalView.regions.keys()]
  const nodes = regions.flatMap((region) => [...(nodesOf(region) ?? [])])
  const outages = globalView.ranges
    .list()
    .filter((range) => range.start === '' && tenantTypeOf(nodes, range) !== undefined)
    .flatMap(({ keyspace }) => regions.flatMap((region) => outagesOf(server, keyspace, region)))
    .filter(({ ongoing }) => ongoing || !ongoingOnly)
    .toSorted((a, b) => Number(b.ongoing) - Number(a.ongoing) || b.sinceWallMs - a.sinceWallMs)
  return { outages, stale: isStale(server) }
}

export const isStale = ({ agent }: ServerParts): boolean => agent.globalAgeMs() > TIER_SILENT_MS

export const ownedBy = ({ globalView }: ServerParts, keyspace: KeyspaceName, region: RegionId): RangeDescriptor[] =>
  globalView.ranges.list(keyspace).filter((range) => range.owner === region && rangeIsOpen(range))

/** The newest first. One that ends before the region loses its lease leaves no trace. */
export function outagesOf(server: ServerParts, keyspace: KeyspaceName, region: RegionId): FoundOutage[] {
  const { globalView, authority, nodesOf, wallMs } = server
  const known = nodesOf(region)
  const nodes = nodesIn(known ?? [], globalView.ranges.list(keyspace)[0]).filter(
    ({ duty }) => duty !== 'decommissioned',
  )
  const sight = authority.regions().find((each) => each.region === region)
  if (sight === undefined || (known !== undefined && nodes.length === 0)) return []
  const { record, provenVerdict, stillMs } = sight
  const downSinceMs = nodes.every(({ status }) => status === 'down') ? nodes[0]?.downSinceMs : undefined
  const isDown = nodes.length > 0 && nodes.every(({ status }) => status === 'down')
  const entries = [...globalView.journal.values()]
    .filter((entry): entry is TakeoverEntry => entry.kind === 'takeover' && entry.region === region)
    .toSorted((a, b) => Number(b.term - a.term))
  const outages = entries.map((entry): FoundOutage => ({
    keyspace,
    region,
    term: Number(entry.term),
    ongoing: false,
    sinceWallMs: entry.observedWallMs,
    cause: entry.forced ? `an operator failed ${region} over` : `${region} did not renew its lease`,
    rangesStopped: 0,
    entry,
  }))
  const stopped = ownedBy(server, keyspace, region).length
  const isLost = record.status !== 'live'
  if (isLost || provenVerdict !== 'renewing' || isDown) {
    // A region whose database is dead renews again as soon as it has given its ranges away.
    const [last] = outages
    const isAsBefore = last !== undefined && (downSinceMs ?? Infinity) < (last.entry?.updatedWallMs ?? 0)
    const term = isAsBefore ? last.term : Number(record.term) + (isLost ? 0 : 1)
    const recorded = last?.term === term ? outages.shift() : undefined
    const silentMs = recorded?.sinceWallMs ?? (provenVerdict === 'renewing' ? wallMs() : wallMs() - stillMs)
    if (recorded !== undefined || stopped > 0)
      outages.unshift({
        ...recorded,
        keyspace,
        region,
        term,
        ongoing: true,
        sinceWallMs: Math.min(silentMs, downSinceMs ?? Infinity),
        cause: isDown
          ? `the database of ${region}${server.databaseWatch?.isDown(region) === true ? '' : ', or its agent,'} is down`
          : (recorded?.cause ?? `${region} does not renew its lease`),
        rangesStopped: stopped,
        ...(rangesForPerson(globalView.journal, region, record) > 0 && { needsPerson: true }),
      })
  }
  return outages.map((outage, at) => {
    const next = outages[at - 1]
    return next === undefined ? outage : { ...outage, nextWallMs: next.sinceWallMs }
  })
}
