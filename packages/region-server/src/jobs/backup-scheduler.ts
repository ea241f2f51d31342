import { backupPlaceKey, isRunning, untilPayloads, untilView } from '@meridian/global'
import type { BackupPlaceRecord, GlobalView, Jobs } from '@meridian/global'
import { LinkedAbort } from '@meridian/loop'
import type { Clock, DutyReport } from '@meridian/loop'
import { isMeridianError, MeridianError, operationId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { backupOrder, firstBackupStep, latestJobOf } from './backup-job.ts'
import { dueWallMs } from './backup-schedule.ts'

/** The wall clock may step, so it is read again after this time, ms. */
const SLEEP_MS_MAX = 600_000
const AGAIN_AFTER_MS = 5000

export interface SchedulerSources {
  /** Of this server. */
  readonly region: RegionId
  readonly globalView: GlobalView
  readonly jobs: Pick<Jobs, 'begin'>
  readonly clock: Clock
  readonly wallMs: () => number
}

/** Undefined without a schedule. */
export function nextBackupWallMs(view: GlobalView, { schedule, scheduled }: BackupPlaceRecord): number | undefined {
  return schedule && dueWallMs(schedule, scheduled, scheduled && view.jobs.get(scheduled.operation))
}

/**
 * Begins the scheduled backups of this region's places, until `signal` aborts. Every server of the region does it: the first
 * commit of a job compares the record of its place, so one of them wins. Without a schedule, there is no timer.
 */
export async function runBackupSchedules(
  sources: SchedulerSources,
  signal: AbortSignal,
  report: DutyReport,
): Promise<void> {
  const { globalView: view, clock, wallMs } = sources
  while (!signal.aborted) {
    const next = nextDue(sources)
    let restMs = (next?.dueMs ?? Infinity) - wallMs()
    if (next !== undefined && restMs <= 0) {
      try {
        await begin(sources, next.place, signal)
        report.worked()
        continue
      } catch (error) {
        if (signal.aborted) return
        if (!isMeridianError(error)) throw error
        if (nextDue(sources)?.place === next.place) report.failed(error)
        restMs = AGAIN_AFTER_MS
      }
    } else report.worked()
    using woken = new LinkedAbort(signal)
    const hasChanged = (): boolean => {
      const now = nextDue(sources)
      return now?.place !== next?.place || now?.dueMs !== next?.dueMs
    }
    const timer = next === undefined ? [] : [clock.sleep(Math.min(restMs, SLEEP_MS_MAX), woken.signal).catch(() => {})]
    await Promise.race([untilView(view, hasChanged, woken.signal), ...timer])
    woken.abort(new Error('woken'))
  }
}

function nextDue({ region, globalView: view }: SchedulerSources) {
  if (view.isRestoring) return undefined
  return [...view.backupPlaces.values()]
    .flatMap((place) => {
      const dueMs = place.region === region ? nextBackupWallMs(view, place) : undefined
      // An earlier version of the place may lack the backup that another server has just begun.
      if (!view.payloads.isCurrent(backupPlaceKey(place.name))) return []
      return dueMs === undefined || isRunning(latestJobOf(view, place)) ? [] : [{ place, dueMs }]
    })
    .toSorted((a, b) => a.dueMs - b.dueMs)[0]
}

async function begin(sources: SchedulerSources, place: BackupPlaceRecord, signal: AbortSignal): Promise<void> {
  const { globalView: view, jobs } = sources
  const wallMs = Math.ceil(sources.wallMs())
  const operation = operationId(`backup-${place.name}-${new Date(wallMs).toISOString().replaceAll(/[-:.]/g, '')}`)
  const first = () => {
    if (view.backupPlaces.get(place.name) !== place) throw new MeridianError('RANGE_BUSY', `${place.name} has changed`)
    return firstBackupStep(view, { ...place, latest: operation, scheduled: { operation, wallMs } })
  }
  await jobs.begin(
    { ...backupOrder(place, 'schedule'), operation, reason: '', requester: 'the schedule' },
    first,
    signal,
  )
  await untilPayloads(view, [backupPlaceKey(place.name)], signal)
  if (view.backupPlaces.get(place.name) === place)
    throw new MeridianError('OPERATION_REUSED', `${operation} is an earlier job: check the wall clock of this server`)
}
