import { asApplied, backupPlaceCodec, backupPlaceKey, isRunning, untilPayloads } from '@meridian/global'
import type { BackupPlaceRecord, GlobalView, JobKind, JobRecord, JobRun, JobStep } from '@meridian/global'
import type { Clock } from '@meridian/loop'
import { counted, isMeridianError, mayHold, MeridianError, rangeIsOpen, regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { RunBackupTask } from './backup-storage.ts'
import { withProgress } from './job-progress.ts'
import { busyWith } from './job-request.ts'

export const BACKUP = 'backup'
const PRUNE = 'prune'

/** Scheduled backups have a folder of their own, so that they and those of people do not remove each other's files. */
export const scheduledUrl = ({ url }: BackupPlaceRecord): string => `${url}/scheduled`

export const placeWritten = (view: GlobalView, place: BackupPlaceRecord) => ({
  guards: [asApplied(view, backupPlaceKey(place.name))],
  operations: [{ kind: 'put', key: backupPlaceKey(place.name), value: backupPlaceCodec.encode(place) } as const],
})

export const latestJobOf = (view: GlobalView, { latest }: BackupPlaceRecord): JobRecord | undefined =>
  latest === undefined ? undefined : view.jobs.get(latest)

/** @throws MeridianError REGION_BUSY while a backup to the place runs */
export function checkIdle(view: GlobalView, place: BackupPlaceRecord): void {
  const job = latestJobOf(view, place)
  if (job !== undefined && isRunning(job)) throw busyWith(job)
}

/**
 * The keyspaces of which a backup to the place leaves ranges out.
 *
 * @throws MeridianError RESIDENCY_VIOLATION if there are some, and the place must have all
 */
export function restrictedKeyspaces(
  view: GlobalView,
  { name, region, leaveOutRestricted }: BackupPlaceRecord,
): string[] {
  const ranges = view.ranges.list().filter((range) => rangeIsOpen(range) && !mayHold(range, region))
  const keyspaces = [...new Set(ranges.map(({ keyspace }) => keyspace))]
  if (leaveOutRestricted || keyspaces.length === 0) return keyspaces
  throw new MeridianError(
    'RESIDENCY_VIOLATION',
    `${name} is in ${region}, which may not hold ${counted(ranges.length, 'range')} of ${keyspaces.slice(0, 4).join(', ')}. ` +
      'Use a place in an allowed region, or set this one with --leave-out-restricted',
  )
}

/** What `Jobs.begin` needs for a backup to the place, besides who asks. */
export function backupOrder(
  { name, region }: BackupPlaceRecord,
  how: 'schedule' | 'request',
  without: readonly RegionId[] = [],
) {
  const options = without.length === 0 ? '' : ` without ${without.join(', ')}`
  return {
    kind: BACKUP,
    order: { place: name, region, by: how, ...(without.length > 0 && { without: without.join() }) },
    subject: `${how === 'schedule' ? 'scheduled backup' : 'backup'} to ${name}${options}`,
  }
}

/** @param place has the id of the new job as `latest` */
export const firstBackupStep = (view: GlobalView, place: BackupPlaceRecord): JobStep => ({
  phase: 'queued',
  note: `waits for a server of ${place.region}`,
  ...placeWritten(view, place),
})

export interface BackupSources {
  /** Of this server. */
  readonly region: RegionId
  readonly globalView: GlobalView
  readonly runBackupTask: RunBackupTask
  readonly clock: Clock
}

/** A run that was interrupted before the backup was verified begins a new one, which removes what is left of the first. */
export function backupKind(sources: BackupSources): JobKind {
  return {
    name: BACKUP,
    region: sources.region,
    run: async (job) => {
      await untilPayloads(sources.globalView, [backupPlaceKey(job.record.order['place'] ?? '')], job.signal)
      if (job.record.phase !== PRUNE) await make(sources, job)
      if (sources.globalView.jobs.get(job.record.operation)?.phase === PRUNE) await prune(sources, job)
    },
  }
}

function placeOfJob(view: GlobalView, { order }: JobRecord): BackupPlaceRecord {
  const place = view.backupPlaces.get(order['place'] ?? '')
  if (place === undefined)
    throw new MeridianError('VERSION_MISMATCH', 'this server cannot read the record of the place')
  return place
}

/** The result, or the error that ends the job. */
async function outcomeOf<T>({ signal }: JobRun, work: () => Promise<T>): Promise<T | MeridianError> {
  try {
    return await work()
  } catch (error) {
    if (signal.aborted || !isMeridianError(error)) throw error
    return error
  }
}

async function make({ globalView: view, runBackupTask, clock }: BackupSources, job: JobRun): Promise<void> {
  const { record, commit, signal } = job
  const place = placeOfJob(view, record)
  const isScheduled = record.order['by'] === 'schedule'
  const task = {
    kind: 'make',
    place,
    url: isScheduled ? scheduledUrl(place) : place.url,
    without: record.order['without']?.split(',').map(regionId) ?? [],
    mark: isScheduled ? place.mark : undefined,
  } as const
  await commit({ phase: 'copy' })
  const made = await outcomeOf(job, () => {
    // Before anything is written. The task decides again, by the map that it copies.
    restrictedKeyspaces(view, place)
    return withProgress(job, clock, (tell) => runBackupTask(task, (phase, note) => tell({ phase, note }), signal))
  })
  if (isMeridianError(made)) return commit({ phase: 'failed', note: made.message })
  const { remarks, ...good } = made
  await commit({
    phase: isScheduled ? PRUNE : 'done',
    note: [`${good.backup} is verified, ${(good.bytes / 1e6).toFixed(1)} MB`, ...remarks].join('; '),
    ...placeWritten(view, { ...placeOfJob(view, record), lastGood: { ...good, operation: record.operation } }),
  })
}

/** Only after the commit that names the new backup as the last good one, so that this record never names a deleted one. */
async function prune({ globalView: view, runBackupTask }: BackupSources, job: JobRun): Promise<void> {
  const { record, commit, signal } = job
  const place = placeOfJob(view, record)
  const { schedule, lastGood, mark } = place
  const note = view.jobs.get(record.operation)?.note ?? ''
  if (schedule === undefined || lastGood?.operation !== record.operation) return commit({ phase: 'done', note })
  const good = lastGood.backup.slice(lastGood.backup.lastIndexOf('/') + 1)
  const task = { kind: 'prune', place, url: scheduledUrl(place), mark, good, keep: schedule.keep } as const
  const pruned = await outcomeOf(job, () => runBackupTask(task, () => {}, signal))
  // The backup is good, whatever became of the older ones.
  const told = isMeridianError(pruned)
    ? [`retention failed: ${pruned.message}`]
    : [`${counted(pruned.removed, 'older backup')} removed`, ...pruned.problems]
  await commit({ phase: 'done', note: [note, ...told].join('; ') })
}
