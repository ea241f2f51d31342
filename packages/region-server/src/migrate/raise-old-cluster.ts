// A server cannot work beside processes of a cluster version below 7, but it opens what they have stored. So it raises that version
// before it writes anything else. Otherwise an old server could still start, and meet records that it cannot read.
//
// The values that version 7 keeps in the regions then leave the global tier while the cluster serves: see `movePayloads`,
// `sealOldErasures` and `moveOldEvents`.
import { AUTHORITY_ROLE, ERASED_PREFIX, ERASURE_SECRET_KEY, readSettings, REGION_LEASE_PREFIX } from '@meridian/global'
import { electionPrefix, unchanged } from '@meridian/store'
import type { Operation, StoreRecord } from '@meridian/store'
import {
  encodeSettings,
  FIRST_CLUSTER_VERSION,
  isMeridianError,
  MeridianError,
  SETTINGS_KEY,
  STOPPED_UPGRADE,
  waitMsOf,
} from '@meridian/topology'
import type { SettingsRecord, StoredSettings } from '@meridian/topology'
import type { RegionStoreOptions } from '../start/region-store.ts'
import { newErasureSecret } from '../tenants/erasure-seal.ts'

/** Not 8, because a person chooses the policies of takeovers when that version is finalized. */
const RAISED_VERSION = 7
const LOOK_EVERY_MS = 500

type Means = Pick<RegionStoreOptions, 'globalStore' | 'clock' | 'log' | 'answered' | 'waitFor'>

const versionOf = (settings: SettingsRecord): number => settings.clusterVersion ?? FIRST_CLUSTER_VERSION

/**
 * Resolves with settings of cluster version 7 or later. No server of this release renews a region lease or campaigns below that
 * version, so whoever does is an older one. Regions that do not answer are not waited for: their old servers refuse to start
 * afterwards, and old nodes are refused at their next renewal.
 *
 * @throws MeridianError VERSION_MISMATCH if an older server renews its lease
 */
export async function raiseOldCluster(
  means: Means,
  found: SettingsRecord,
  signal: AbortSignal,
): Promise<SettingsRecord> {
  if (versionOf(found) >= RAISED_VERSION) return found
  const { globalStore: store, clock, answered, waitFor } = means
  const before = versionOf(found)
  const list = async (prefix: string): Promise<readonly StoreRecord[]> => (await store.list(prefix, { signal })).records
  waitFor(`the servers of cluster version ${before} to stay stopped, so that it can raise it; ${STOPPED_UPGRADE}`)
  let first: readonly StoreRecord[] | undefined
  let quietMs = 0
  for (; ; await clock.sleep(LOOK_EVERY_MS, signal)) {
    const settings = await answered(async () => {
      // No server can renew while the global tier does not answer, so that time proves nothing.
      const counted = quietMs
      quietMs = 0
      const leases = await list(REGION_LEASE_PREFIX)
      // Read after the leases, which servers of this release renew as soon as one of them has raised the version.
      const stored = await readSettings(store, signal)
      if (versionOf(stored.record) >= RAISED_VERSION) return stored.record
      checkUnchanged((first ??= leases), leases, before)
      // A barred region renews nothing, but its servers campaign.
      const isQuiet =
        counted >= waitMsOf(stored.record.regionLeaseMs) && (await list(electionPrefix(AUTHORITY_ROLE))).length === 0
      if (isQuiet && (await raise(means, stored, leases, signal))) return (await readSettings(store, signal)).record
      quietMs = counted + LOOK_EVERY_MS
      return undefined
    })
    if (settings !== undefined) return settings
  }
}

function checkUnchanged(first: readonly StoreRecord[], leases: readonly StoreRecord[], version: number): void {
  const renewed = leases.filter(
    ({ key, modRevision }) => first.find((it) => it.key === key)?.modRevision !== modRevision,
  )
  if (renewed.length === 0) return
  const regions = renewed.map(({ key }) => key.slice(REGION_LEASE_PREFIX.length))
  throw new MeridianError(
    'VERSION_MISMATCH',
    `The cluster version is ${version}, and an older server still runs in ${regions.join(', ')}. ` +
      `If all processes run 0.8.0, run its \`meridian upgrade finalize\`. Otherwise ${STOPPED_UPGRADE}.`,
  )
}

/** @returns false if something has changed meanwhile, or if this region is confined, so that another one has to do it */
async function raise(
  { globalStore: store, log }: Means,
  { record, modRevision }: StoredSettings,
  leases: readonly StoreRecord[],
  signal: AbortSignal,
): Promise<boolean> {
  const value = encodeSettings({ ...record, clusterVersion: RAISED_VERSION })
  const operations: Operation[] = [{ kind: 'put', key: SETTINGS_KEY, value }]
  // From version 7 on, a cluster without this secret has no erasures, and a database may then start without a check for them.
  const has = async (prefix: string): Promise<boolean> => (await store.list(prefix, { signal })).records.length > 0
  if ((await has(ERASED_PREFIX)) && !(await has(ERASURE_SECRET_KEY)))
    operations.push({ kind: 'put', key: ERASURE_SECRET_KEY, value: newErasureSecret() })
  const guards = [unchanged(SETTINGS_KEY, { modRevision }), ...leases.map((lease) => unchanged(lease.key, lease))]
  try {
    const { committed } = await store.txn({ guards, operations }, signal)
    if (committed) log.info({ before: versionOf(record), after: RAISED_VERSION }, 'cluster version raised')
    return committed
  } catch (error) {
    if (isMeridianError(error, 'FORBIDDEN')) return false
    throw error
  }
}
