import type { Store } from '@meridian/store'
import { encodeSettings, MEMBER_PREFIX, memberKey, MeridianError, SETTINGS_KEY } from '@meridian/topology'
import type { NodeRecord, RegionId, Revision } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { nextClusterVersion, processesOf } from './upgrade-plan.ts'
import type { RegisteredProcess } from './upgrade-plan.ts'

/** The nodes of a region, as far as this server knows them. Undefined: it never heard of them. */
export type NodesOf = (region: RegionId) => Iterable<NodeRecord> | undefined

/** @throws MeridianError UNAVAILABLE when the nodes of a region are not known here */
export function registeredProcesses(view: GlobalView, nodesOf: NodesOf): readonly RegisteredProcess[] {
  const unread = [...view.unreadable.keys()].find((key) => key.startsWith(MEMBER_PREFIX))
  if (unread !== undefined)
    throw new MeridianError('UNAVAILABLE', `What runs there is not known: ${unread} cannot be read.`)
  if (view.regions.size === 0) throw new MeridianError('UNAVAILABLE', 'no region is known here yet')
  return [...view.regions.values()].flatMap((region) => {
    const nodes = nodesOf(region.region)
    if (nodes !== undefined) return processesOf(region, nodes)
    throw new MeridianError(
      'UNAVAILABLE',
      `This server has not heard from ${region.region} yet, and does not know what runs there. Try again when it answers.`,
    )
  })
}

/**
 * Raises the cluster version as far as every registered process allows, in one commit. The commit compares the settings
 * and each region's record, and so does a server that registers. So no server of an older release can register unseen.
 * An older data node can, because nodes register in their region. But its next renewal is refused, and it ends.
 *
 * @param dryRun decide, but change nothing
 * @returns the new cluster version
 * @throws MeridianError VERSION_MISMATCH naming the processes that are too old; RANGE_BUSY when a server registered
 * meanwhile; UNAVAILABLE
 */
export async function finalizeUpgrade(
  {
    store,
    view,
    nodesOf,
  }: { readonly store: Pick<Store, 'txn'>; readonly view: GlobalView; readonly nodesOf: NodesOf },
  dryRun: boolean,
  signal: AbortSignal,
): Promise<number> {
  const { clusterVersion, settings } = view
  const next = nextClusterVersion(clusterVersion, registeredProcesses(view, nodesOf))
  if (next === clusterVersion || dryRun) return next
  if (settings === undefined) throw new MeridianError('UNAVAILABLE', 'the global tier has no settings that can be read')
  const compared = [SETTINGS_KEY, ...[...view.regions.keys()].map(memberKey)]
  const outcome = await store.txn(
    {
      guards: compared.map((key) => ({
        kind: 'mod-revision',
        key,
        equals: view.record(key)?.modRevision ?? (0n as Revision),
      })),
      operations: [{ kind: 'put', key: SETTINGS_KEY, value: encodeSettings({ ...settings, clusterVersion: next }) }],
    },
    signal,
  )
  if (!outcome.committed)
    throw new MeridianError('RANGE_BUSY', 'A server started or a setting changed just now; look again and repeat it.')
  await view.mirror.waitFor(outcome.revision, signal)
  return next
}
