import type { Store, StoreRecord } from '@meridian/store'
import {
  checkRelease,
  decodeRegion,
  decodeSettings,
  encodeRegion,
  FIRST_CLUSTER_VERSION,
  memberKey,
  MeridianError,
  regionLeaseKey,
  SETTINGS_KEY,
  UnreadableRecords,
} from '@meridian/topology'
import type { RegionId, RegionRecord, Release, Revision } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { decodeRegionLease } from './region-lease.ts'
import type { RegionLeaseRecord } from './region-lease.ts'

/**
 * True if the region was removed from the world. Then its lease is barred, and it is not in the registry. A region that
 * was only failed over by hand stays in the registry.
 */
export const wasRemoved = (member: StoreRecord | undefined, lease: RegionLeaseRecord | undefined): boolean =>
  member === undefined && lease?.status === 'barred'

/** Whether the region was removed, as this copy of G shows it. */
export function removedIn(view: Pick<GlobalView, 'record'>, region: RegionId): boolean {
  const lease = view.record(regionLeaseKey(region))
  return wasRemoved(view.record(memberKey(region)), lease && decodeRegionLease(lease.value))
}

/** What a server of a removed region says, and what can be done. */
export const removedText = (region: RegionId): string =>
  `${region} was removed from this cluster: stop what runs there, or let it in again with "meridian region join ${region}"`

/** Attempts, for many servers that register at the same time. */
const ATTEMPTS_MAX = 32

/**
 * Registers the region in G, or updates its record. Writes nothing if the record is already right. Every server of a
 * region writes the same record from the same configuration, and adds its own release.
 *
 * @param own the server that registers. The same commit compares the cluster version, so it cannot rise unseen.
 * @returns a revision at which G has the record
 * @throws MeridianError VERSION_MISMATCH when its release cannot take part; NO_REGION_LEASE when the region was removed;
 * UNAVAILABLE, OUTCOME_UNKNOWN
 */
export async function registerRegion(
  store: Pick<Store, 'get' | 'txn'>,
  record: RegionRecord,
  signal?: AbortSignal,
  own?: { readonly server: string; readonly release: Release },
): Promise<Revision> {
  const key = memberKey(record.region)
  const leaseKey = regionLeaseKey(record.region)
  const keys = [key, SETTINGS_KEY, leaseKey]
  const options = { consistency: 'local', ...(signal === undefined ? {} : { signal }) } as const
  // If these copies are old, the transaction is refused, and the answer has the new ones.
  let found = (await Promise.all(keys.map((each) => store.get(each, options)))).filter((each) => each !== undefined)
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
    const [member, settings, lease] = keys.map((name) => found.find((each) => each.key === name))
    if (wasRemoved(member, readable(lease, decodeRegionLease))) {
      throw new MeridianError('NO_REGION_LEASE', removedText(record.region))
    }
    if (own !== undefined) {
      const known = readable(settings, decodeSettings)
      if (known !== undefined) checkRelease(own.release, known.clusterVersion ?? FIRST_CLUSTER_VERSION)
    }
    const value = encodeRegion(withReleases(record, readable(member, decodeRegion), own))
    const isNews = member === undefined || Buffer.compare(member.value, value) !== 0
    const outcome = await store.txn(
      {
        guards: [member, settings].map((each, at) => ({
          kind: 'mod-revision',
          key: keys[at] ?? key,
          equals: each?.modRevision ?? (0n as Revision),
        })),
        operations: [
          ...(isNews ? [{ kind: 'put', key, value } as const] : []),
          // A commit that raises the cluster version compares the settings and the regions that it knows. So a new
          // region writes both.
          ...(member === undefined && settings !== undefined
            ? [{ kind: 'put', key: SETTINGS_KEY, value: settings.value } as const]
            : []),
        ],
        onRefusalRead: keys,
      },
      signal,
    )
    if (outcome.committed) return outcome.revision
    found = [...outcome.records]
  }
  throw new MeridianError(
    'UNAVAILABLE',
    `the record of region ${record.region} changed ${ATTEMPTS_MAX} times meanwhile`,
  )
}

function readable<T>(stored: StoreRecord | undefined, decode: (value: Uint8Array) => T): T | undefined {
  return stored === undefined ? undefined : new UnreadableRecords().read(stored.key, stored.value, decode)
}

function withReleases(
  record: RegionRecord,
  before: RegionRecord | undefined,
  own: { readonly server: string; readonly release: Release } | undefined,
): RegionRecord {
  const others = (before?.releases ?? []).filter(
    ({ server }) => server !== own?.server && record.servers.includes(server),
  )
  if (own === undefined) return { ...before, ...record, ...(others.length > 0 && { releases: others }) }
  const { server, release } = own
  const releases = [...others, { server, version: release.version, format: release.format }]
  // Sorted, so that every server writes the same bytes.
  return { ...before, ...record, releases: releases.toSorted((a, b) => (a.server < b.server ? -1 : 1)) }
}
