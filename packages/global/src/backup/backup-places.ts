import { flag, integer, object, operationId, optional, RecordCodec, regionId, text } from '@meridian/topology'
import type { OperationId, RegionId } from '@meridian/topology'

export const BACKUP_PLACE_PREFIX = '/backups/'
export const backupPlaceKey = (name: string): string => BACKUP_PLACE_PREFIX + name

export interface BackupScheduleRecord {
  readonly everyMs: number
  /** A period begins so long after midnight UTC of 1970-01-01. */
  readonly atMs: number
  readonly keep: number
  readonly maxAgeMs: number
  /** When the place got a schedule. Without a good backup, the age counts from then. */
  readonly sinceWallMs: number
}

export interface GoodBackupRecord {
  /** `s3://BUCKET/PREFIX/BACKUP` */
  readonly backup: string
  /** Of its cut. */
  readonly wallMs: number
  readonly checksum: string
  readonly bytes: number
  /** Ranges that it leaves out because of their residency. */
  readonly restricted: number
  readonly operation: OperationId
}

/** Where the servers put backups. The endpoint and the credentials are not here, but in a file on the servers. */
export interface BackupPlaceRecord {
  readonly name: string
  /** `s3://BUCKET/PREFIX` */
  readonly url: string
  /** Only its servers make the backups, so the data passes no third region. */
  readonly region: RegionId
  readonly encrypted: boolean
  readonly leaveOutRestricted: boolean
  /**
   * Scheduled backups have it in their manifest, and retention deletes no others. So a cluster that was rebuilt after a
   * disaster does not replace the backups of the lost one by its own, empty ones.
   */
  readonly mark: string
  readonly schedule?: BackupScheduleRecord | undefined
  /** Each job writes its id here when it begins, so two cannot begin at once. */
  readonly latest?: OperationId | undefined
  /** The last job that the schedule began. */
  readonly scheduled?: { readonly operation: OperationId; readonly wallMs: number } | undefined
  readonly lastGood?: GoodBackupRecord | undefined
}

export const backupPlaceCodec = new RecordCodec<BackupPlaceRecord>('backup place', {
  name: text(),
  url: text(),
  region: text(regionId),
  encrypted: flag,
  leaveOutRestricted: flag,
  mark: text(),
  schedule: optional(
    object<BackupScheduleRecord>({
      everyMs: integer(),
      atMs: integer(),
      keep: integer(),
      maxAgeMs: integer(),
      sinceWallMs: integer(),
    }),
  ),
  latest: optional(text(operationId)),
  scheduled: optional(object({ operation: text(operationId), wallMs: integer() })),
  lastGood: optional(
    object<GoodBackupRecord>({
      backup: text(),
      wallMs: integer(),
      checksum: text(),
      bytes: integer(),
      restricted: integer(),
      operation: text(operationId),
    }),
  ),
})

/** By name. */
export const backupPlacesOf = (view: {
  readonly backupPlaces: ReadonlyMap<string, BackupPlaceRecord>
}): BackupPlaceRecord[] => [...view.backupPlaces.values()].toSorted((a, b) => (a.name < b.name ? -1 : 1))
