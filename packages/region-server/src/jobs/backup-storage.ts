import type { BackupPlaceRecord, GoodBackupRecord } from '@meridian/global'
import { MeridianError } from '@meridian/topology'
import type { KeyRange, KeyspaceName, RegionId } from '@meridian/topology'

/** Work on the bucket of a place. */
export type BackupTask = {
  readonly place: Pick<BackupPlaceRecord, 'name' | 'region' | 'encrypted' | 'leaveOutRestricted'>
  /** That of the place, or its folder for scheduled backups. */
  readonly url: string
} & (
  | { readonly kind: 'probe' }
  /** Also of the folder `scheduled`. */
  | { readonly kind: 'contents'; readonly scheduled: string }
  /** Makes a backup and verifies it. */
  | { readonly kind: 'make'; readonly without: readonly RegionId[]; readonly mark: string | undefined }
  /** Of the backups with the mark, up to the one with the id `good`, the newest `keep` stay. */
  | { readonly kind: 'prune'; readonly mark: string; readonly good: string; readonly keep: number }
)

export interface BackupTaskResults {
  readonly probe: object
  readonly contents: {
    /** The ranges whose data is in a complete backup, each with the newest such backup of each folder. */
    readonly ranges: readonly (KeyRange & { readonly backup: string; readonly keyspace: KeyspaceName })[]
    /** Backups that have data and no manifest, which would tell the keys. */
    readonly incomplete: readonly string[]
  }
  readonly make: Omit<GoodBackupRecord, 'operation'> & {
    /** What it leaves out, and what is wrong with other backups; for people. */
    readonly remarks: readonly string[]
  }
  readonly prune: { readonly removed: number; readonly problems: readonly string[] }
}

/**
 * Does a task, and ends it when `signal` aborts. No text that it tells has a secret.
 *
 * @throws MeridianError also if the backup was stored and is not good; the signal's reason
 */
export type RunBackupTask = <Task extends BackupTask>(
  task: Task,
  onProgress: (phase: string, note: string) => void,
  signal: AbortSignal,
) => Promise<BackupTaskResults[Task['kind']]>

export const noStorage: RunBackupTask = () =>
  Promise.reject(new MeridianError('CONFIG_INVALID', 'this server reaches no storage'))
