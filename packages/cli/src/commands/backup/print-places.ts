import type { BackupPlace, BackupSchedule } from '@meridian/protocol'
import { counted, formatMs } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { operationJson } from '../../print/operations.ts'
import { wrapText } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

const LABEL_WIDTH = 12

export function backupPlaceJson({ schedule, lastGood, lastJob, ...place }: BackupPlace) {
  return {
    ...place,
    schedule: schedule ?? null,
    lastGood: lastGood ?? null,
    lastJob: lastJob ? operationJson(lastJob) : null,
  }
}

const scheduleText = ({ every, at, keep, maxAge, next }: BackupSchedule): string =>
  `every ${every} from ${at} UTC, keeps ${keep}, overdue after ${maxAge}; next ${next}`

const ageText = (time: string, wallMs: number): string => formatMs(Math.max(0, wallMs - Date.parse(time)))

export function backupPlaceLines(record: BackupPlace, wallMs: number, { width, paint }: Layout): string[] {
  const { place, url, region, encrypted, leaveOutRestricted, schedule, lastGood: good, lastJob: job, overdue } = record
  const fact = (label: string, text: string): string[] =>
    wrapText(printable(text), width - LABEL_WIDTH - 3).map(
      (line, at) => `  ${(at === 0 ? label : '').padEnd(LABEL_WIDTH)} ${line}`,
    )
  const options = [encrypted && 'encrypted', leaveOutRestricted && 'leaves out restricted ranges'].filter(Boolean)
  const restricted = good?.restrictedRanges ? `, without ${counted(good.restrictedRanges, 'restricted range')}` : ''
  return [
    paint('title', printable(place)) + (overdue ? `  ${paint('bad', 'overdue')}` : ''),
    ...fact('stored in', [url, region, ...options].join(', ')),
    ...fact('schedule', schedule === undefined ? 'none' : scheduleText(schedule)),
    ...fact('last good', good === undefined ? 'none' : `${ageText(good.time, wallMs)} old${restricted}`),
    // Never wrapped: people copy it.
    ...(good === undefined ? [] : [`  ${''.padEnd(LABEL_WIDTH)} ${printable(good.backup)}`]),
    ...(job === undefined ? [] : fact('last job', `${job.operation} ${job.phase}${job.note && `: ${job.note}`}`)),
  ]
}

/** For `status`: the places that are overdue. */
export function overdueLines(places: readonly BackupPlace[], wallMs: number, { width, paint }: Layout): string[] {
  return places
    .filter(({ overdue }) => overdue)
    .flatMap(({ place, lastGood, schedule }) => {
      const last =
        lastGood === undefined ? 'none is good yet' : `the last good one is ${ageText(lastGood.time, wallMs)} old`
      const text = `backups to ${place} are overdue: ${last}, and the limit is ${schedule?.maxAge}. See: meridian backup place list`
      return ['', ...wrapText(printable(text), width).map((line) => paint('bad', line))]
    })
}
