import { MeridianError } from './errors.ts'

/** The version of a process, and the formats of stored records and messages that it supports. */
export interface Release {
  /** As in package.json. */
  readonly version: string
  /** The newest format that it reads and writes. */
  readonly format: number
  /** The lowest cluster version at which it runs. */
  readonly oldestFormat: number
}

/**
 * The release of this source. `version` is that of package.json and CHANGELOG.md; a test compares them.
 *
 * Raise `format` by one in the release that first writes something that the previous release cannot read: a new word in a
 * `oneOf`, a page of another version, a message that a process must understand. A new optional field needs no new format, because
 * older processes keep it. Write the old form until the cluster version is as high: see `GlobalView.clusterVersion`.
 *
 * Raise `oldestFormat` when the code that works beside older processes is deleted: never above the `format` of the previous release.
 * A stopped cluster below it must still open: see `raiseOldCluster`.
 *
 * - Format 1: 0.1.0, which refuses a record with a field that it does not know.
 * - Format 2: records may have such fields.
 * - Format 3: a page may say out of which shard another one was cut, and shards may be merged.
 * - Format 4: a keyspace may have a tombstone; nodes and ranges may name a pool; a range may limit the lag of its successor,
 *   and name the regions that may hold it.
 * - Format 5: PostgreSQL agents share their streams among ranges; events and the state of webhooks are in the regions' stores.
 * - Format 6: the global tier records which synchronous standby is in step, and only that one takes over by itself; a region's
 *   lease may have planned stops, and a range without a standby an endless lease.
 * - Format 7: the global tier has only the digests of webhooks, notes and large values, and erased tenants by a keyed hash.
 * - Format 8: a takeover is automatic only within a stated loss, and the global tier lists the readers of the global rows.
 */
export const RELEASE: Release = { version: '0.9.0', format: 8, oldestFormat: 7 }

/** The cluster version from which on no acknowledged write is lost, and no read is stale, unless a user has chosen that. */
export const SAFE_DEFAULTS_VERSION = 8

/** The first version that writes each format, from format 1 on. */
const WRITTEN_SINCE = ['0.1.0', '0.2.0', '0.3.0', '0.4.0', '0.5.0', '0.6.0', '0.8.0', '0.9.0']

/** Whether a version can run in a world with this cluster version, as far as this release knows. */
export function canRun(version: string, clusterVersion: number): boolean {
  const since = WRITTEN_SINCE[clusterVersion - 1]
  // Only a later release can write a format that this one does not know.
  return since === undefined ? isOlderVersion(RELEASE.version, version) : !isOlderVersion(version, since)
}

/** Whether the version `a` precedes `b`, as 0.9.0 precedes 0.10.0. */
export const isOlderVersion = (a: string, b: string): boolean => a.localeCompare(b, 'en', { numeric: true }) < 0

/** The part of its release that a process tells others. */
export type ReportedRelease = Pick<Release, 'version' | 'format'>

/** The release in a record or message. Both fields are absent or zero if 0.1.0 wrote it. */
export function reportedRelease({
  version,
  format,
}: {
  readonly version?: string
  readonly format?: number
}): ReportedRelease {
  return version === undefined || version === '' ? { version: '0.1.0', format: 1 } : { version, format: format ?? 1 }
}

/** Ends each refusal of a cluster or process that is too old for a rolling upgrade. */
export const STOPPED_UPGRADE = 'follow "Upgrade a stopped cluster" in docs/operating/upgrade.md'

/** The cluster version if the settings have none. */
export const FIRST_CLUSTER_VERSION = 1

/** @throws MeridianError VERSION_MISMATCH if this release does not support the cluster version */
export function checkRelease({ version, format, oldestFormat }: Release, clusterVersion: number): void {
  const refuse = (why: string): never => {
    throw new MeridianError('VERSION_MISMATCH', `Meridian ${version} ${why}`)
  }
  if (format < clusterVersion) {
    refuse(
      `is too old for this cluster: it writes format ${format} and the cluster version is ${clusterVersion}. ` +
        'Start the version that the other processes run; `meridian upgrade status` names it.' +
        (format < RELEASE.oldestFormat ? ` To get there from this version, ${STOPPED_UPGRADE}.` : ''),
    )
  }
  if (oldestFormat > clusterVersion) {
    refuse(
      `is too new for this cluster: it runs from cluster version ${oldestFormat} on and the cluster version is ${clusterVersion}. ` +
        `Run \`meridian upgrade finalize\` with the version before it, or ${STOPPED_UPGRADE}.`,
    )
  }
}

/** @param what such as "to delete a keyspace" @throws MeridianError VERSION_MISMATCH while a process may run that cannot do it */
export function checkClusterVersion(clusterVersion: number, needed: number, what: string): void {
  if (clusterVersion >= needed) return
  throw new MeridianError(
    'VERSION_MISMATCH',
    `${what}, the cluster version must be ${needed}, and it is ${clusterVersion}: ` +
      'upgrade every process, then run meridian upgrade finalize',
  )
}
