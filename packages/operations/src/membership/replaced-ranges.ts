import { pollUntil } from '@meridian/loop'
import type { RegionHealth } from '@meridian/protocol'
import { MeridianError, rangeIsOpen, regionStream, upCounts } from '@meridian/topology'
import type { NodeId, RangeDescriptor, RegionId } from '@meridian/topology'
import { callOptions, persistently } from '../context.ts'
import type { OperationContext } from '../context.ts'

const LOOK_EVERY_MS = 1000

/**
 * The ranges that were lost with the only machine of a region. The region knows them once it has begun its new store, so this
 * waits until it renews its lease. A dry run names those that no standby takes over by itself, unless the region works.
 */
export async function lostWithRegion(
  context: OperationContext,
  region: RegionId,
  dryRun: boolean,
): Promise<readonly RangeDescriptor[]> {
  const renews = await untilRenewal(context, region, dryRun)
  const { owned, lost } = await ownedBy(context, region)
  if (renews && lost !== undefined) return owned.filter(({ rangeId }) => lost.has(rangeId))
  // Standbys have taken over what they may by now.
  return dryRun ? owned.filter(({ standbys, failover }) => standbys.length === 0 || failover === 'manual') : owned
}

/**
 * The ranges with a shard that has no majority of its replicas without the nodes of a host.
 *
 * @throws MeridianError UNAVAILABLE if the shards of the region are not known
 */
export async function lostWithHost(
  context: OperationContext,
  region: RegionId,
  host: string,
): Promise<readonly RangeDescriptor[]> {
  const { router } = context.client
  const { owned } = await ownedBy(context, region)
  await persistently(context, () => {
    if ((router.follower(regionStream(region))?.position.revision ?? 0n) > 0n) return Promise.resolve()
    const text = `the shards of ${region} are not known, so none was checked; see: meridian status --region ${region}`
    return Promise.reject(new MeridianError('UNAVAILABLE', text))
  })
  const { pages, nodes } = router.map.region(region)
  const isLeft = (id: NodeId): boolean =>
    !id.startsWith(`${region}-${host}-`) && nodes.get(id)?.duty !== 'decommissioned'
  return owned.filter(({ rangeId }) => {
    const page = pages.get(rangeId)
    return page !== undefined && upCounts(page, isLeft).some(({ stopped }) => stopped > 0)
  })
}

async function ownedBy(context: OperationContext, region: RegionId) {
  const { ranges, lost } = await persistently(context, () =>
    context.client.control.list(undefined, false, callOptions(context)),
  )
  return { owned: ranges.filter((range) => range.owner === region && rangeIsOpen(range)), lost }
}

/** False if an operator has failed the region over: then it renews no lease until it is returned. */
async function untilRenewal(context: OperationContext, region: RegionId, dryRun: boolean): Promise<boolean> {
  const { client, clock, signal, report } = context
  const look = async (): Promise<RegionHealth | undefined> =>
    (await persistently(context, () => client.operations.regions(undefined, callOptions(context)))).find(
      (each) => each.region === region,
    )
  const first = await look()
  if (dryRun) return first !== undefined && first.continuesMs > 0n
  report.note(`waiting until ${region} renews its lease`)
  const isOver = (now: RegionHealth | undefined): boolean =>
    now?.status === 'barred' || (now?.status === 'live' && (now.term !== first?.term || now.counter !== first.counter))
  const last = await pollUntil(look, isOver, {
    clock,
    signal,
    everyMs: LOOK_EVERY_MS,
    onWait: (now) => report.progress(now?.impaired.join('; ') ?? `${region} has not started yet`),
  })
  if (last?.status === 'live') return true
  report.note(`an operator failed ${region} over; to give it ranges: meridian region return ${region}`)
  return false
}
