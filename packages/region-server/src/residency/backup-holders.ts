import { BACKUP_PLACE_PREFIX } from '@meridian/global'
import type { BackupPlaceRecord, GlobalView } from '@meridian/global'
import { withTimeLimit } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import type { RegionId } from '@meridian/topology'
import { scheduledUrl } from '../jobs/backup-job.ts'
import type { BackupTaskResults, RunBackupTask } from '../jobs/backup-storage.ts'
import { spanOf } from './find-copies.ts'
import type { Holder } from './find-copies.ts'

export interface BackupSources {
  readonly region: RegionId
  readonly globalView: Pick<GlobalView, 'backupPlaces' | 'payloads'>
  readonly runBackupTask: RunBackupTask
  readonly clock: Clock
}

/** To read all backups of a place can take longer than a report may wait. So a reading goes on, and serves the next reports. */
interface Reading {
  readonly contents: Promise<BackupTaskResults['contents']>
  usableUntilMs: number
}

const READ_MS_MAX = 300_000
/** How long a finished reading is used, ms. */
const USABLE_MS = 60_000
const NO_KEYS = { keyspace: '', start: Buffer.of(), end: Buffer.of() }

/** Stands for the places whose records have not arrived. Any of them may be in this region. */
const UNKNOWN_PLACES: Holder = {
  name: 'backup places',
  ask: () => Promise.reject(new Error('this region has not received the latest records of all places; ask again')),
}

/** Each backup of the servers changes the record of its place, and so ends the use of a reading. */
const readings = new WeakMap<BackupPlaceRecord, Reading>()

/** The backup places of this region. @param waitMs how long each waits for its reading */
export function backupHolders(sources: BackupSources, waitMs: number): Holder[] {
  const { region, globalView, clock } = sources
  if (!globalView.payloads.isCurrent(BACKUP_PLACE_PREFIX)) return [UNKNOWN_PLACES]
  const places = [...globalView.backupPlaces.values()].filter((place) => place.region === region)
  let earlier: Promise<unknown> = Promise.resolve()
  return places.map((place) => {
    const { contents } = readingOf(sources, place, earlier)
    // Each reading is a process, so they take turns.
    earlier = contents.catch(() => {})
    return {
      name: `backup place ${place.name}`,
      ask: async () => {
        const waiting = new AbortController()
        const late = clock.sleep(waitMs, waiting.signal).catch(() => {})
        const found = await Promise.race([contents, late]).finally(() => waiting.abort())
        if (found === undefined) throw new Error('its backups are still being read; ask again')
        return [
          ...found.ranges.map((range) => ({ ...spanOf(range), kind: 'backup', name: range.backup })),
          ...found.incomplete.map((backup) => ({
            ...NO_KEYS,
            kind: 'backup',
            name: `${backup} is incomplete, so its keys are not known. If it is not being made now, delete that folder`,
          })),
        ]
      },
    }
  })
}

function readingOf(
  { runBackupTask, clock }: BackupSources,
  place: BackupPlaceRecord,
  after: Promise<unknown>,
): Reading {
  const known = readings.get(place)
  if (known !== undefined && clock.nowMs() < known.usableUntilMs) return known
  const task = { kind: 'contents', place, url: place.url, scheduled: scheduledUrl(place) } as const
  const read = () => withTimeLimit(clock, READ_MS_MAX, (late) => runBackupTask(task, () => {}, late))
  const reading = { contents: after.then(read), usableUntilMs: Infinity }
  // An error is kept too: it may come after the report that caused it has ended.
  const ended = (): void => void (reading.usableUntilMs = clock.nowMs() + USABLE_MS)
  reading.contents.then(ended, ended)
  readings.set(place, reading)
  return reading
}
