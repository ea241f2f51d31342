import type { BackupPlaceRecord, BackupScheduleRecord, JobRecord } from '@meridian/global'
import type { SetBackupScheduleRequest } from '@meridian/protocol'
import { formatDuration, parseDuration } from '@meridian/topology'
import { badField } from '../request-fields.ts'

const [MINUTE_MS, HOUR_MS] = [60_000, 3_600_000]
const [EVERY_MS_MIN, EVERY_MS_MAX] = [10 * MINUTE_MS, 720 * HOUR_MS]
const MAX_AGE_MS_MAX = 2160 * HOUR_MS
const KEEP_MAX = 1000
/** A failed backup is tried again after this share of the period. */
const RETRY_SHARE = 1 / 4

/** @throws MeridianError INVALID_ARGUMENT with the field */
export function checkedSchedule(
  { every, at, keep, maxAge }: Pick<SetBackupScheduleRequest, 'every' | 'at' | 'keep' | 'maxAge'>,
  sinceWallMs: number,
): BackupScheduleRecord {
  const everyMs = parseDuration(every) ?? 0
  if (everyMs < EVERY_MS_MIN || everyMs > EVERY_MS_MAX || everyMs % MINUTE_MS !== 0)
    throw badField('every', 'write whole minutes or hours from 10m to 720h, such as 24h')
  const [, hours, minutes] = /^([01]?\d|2[0-3]):([0-5]\d)$/.exec(at === '' ? '00:00' : at) ?? []
  if (hours === undefined) throw badField('at', 'write a time of day in UTC, such as 03:00')
  if (keep < 1 || keep > KEEP_MAX) throw badField('keep', `write how many backups stay, from 1 to ${KEEP_MAX}`)
  const maxAgeMs = maxAge === '' ? 2 * everyMs : (parseDuration(maxAge) ?? 0)
  if (maxAgeMs <= everyMs || maxAgeMs > MAX_AGE_MS_MAX)
    throw badField('maxAge', `write a duration above ${formatDuration(everyMs)} and up to 2160h`)
  return { everyMs, atMs: Number(hours) * HOUR_MS + Number(minutes) * MINUTE_MS, keep, maxAgeMs, sinceWallMs }
}

/**
 * When the next scheduled backup is due. Periods that were missed are made up for by one backup.
 *
 * @param last the job that the schedule began last, if its record is kept
 */
export function dueWallMs(
  { everyMs, atMs, sinceWallMs }: BackupScheduleRecord,
  scheduled: BackupPlaceRecord['scheduled'],
  last: Pick<JobRecord, 'phase' | 'updatedWallMs'> | undefined,
): number {
  if (scheduled === undefined) return sinceWallMs
  const nextPeriod = (Math.floor((scheduled.wallMs - atMs) / everyMs) + 1) * everyMs + atMs
  return last?.phase === 'failed' ? Math.min(nextPeriod, last.updatedWallMs + everyMs * RETRY_SHARE) : nextPeriod
}

/** How old the last good backup of a place with a schedule is. */
export interface BackupAge {
  readonly place: string
  /** Without a good backup: the age of the schedule. */
  readonly ageMs: number
  readonly maxAgeMs: number
}

export function ageOf({ name, schedule, lastGood }: BackupPlaceRecord, wallMs: number): BackupAge | undefined {
  if (schedule === undefined) return undefined
  const ageMs = Math.max(0, wallMs - (lastGood?.wallMs ?? schedule.sinceWallMs))
  return { place: name, ageMs, maxAgeMs: schedule.maxAgeMs }
}
