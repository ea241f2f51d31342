import type { SideDuty } from '@meridian/loop'
import { BackupServiceDefinition, JobServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { backupHandlers } from '../backup/handlers.ts'
import { backupJobHandlers } from '../jobs/backup-handlers.ts'
import { backupKind } from '../jobs/backup-job.ts'
import { ageOf } from '../jobs/backup-schedule.ts'
import { runBackupSchedules } from '../jobs/backup-scheduler.ts'
import { restartHandlers } from '../jobs/restart-handlers.ts'
import { restartKind } from '../jobs/restart-job.ts'
import { restoreCallsOfTwo } from '../two-persons.ts'
import { feature } from './feature.ts'

/** Rolling restarts, backups and restores. */
export const maintenance = feature({
  open: ({ region, globalView, runBackupTask, clock, wallMs }, { feed: { router }, pool, jobs, sideDuties }) => {
    const schedule: SideDuty = (...duty) => runBackupSchedules({ region, globalView, jobs, clock, wallMs }, ...duty)
    return {
      parts: { restarts: { router, pool } },
      jobKinds: [
        restartKind({ globalView, router, pool, clock }),
        backupKind({ region, globalView, runBackupTask, clock }),
      ],
      campaigns: { 'backup schedules': (signal) => sideDuties.run('backup schedules', schedule, signal) },
    }
  },
  services: (parts) => {
    const backup = backupHandlers(parts)
    return [
      implement(BackupServiceDefinition, { ...backup, ...restoreCallsOfTwo(parts, backup) }),
      implement(JobServiceDefinition, { ...restartHandlers(parts), ...backupJobHandlers(parts) }),
    ]
  },
  metrics: ({ globalView, wallMs }) => ({
    backups: [...globalView.backupPlaces.values()].flatMap((place) => ageOf(place, wallMs()) ?? []),
  }),
})
