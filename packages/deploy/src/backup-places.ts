import { formatDuration } from '@meridian/topology'

/** Has `PLACE.env` and `PLACE.key` for each place of backups. Only servers read it. */
export const BACKUP_SECRETS_FOLDER = '/etc/meridian/backup-places'

/** A schedule of backups as people write it. */
export const scheduleTexts = ({
  everyMs,
  atMs,
  keep,
  maxAgeMs,
}: Readonly<Record<'everyMs' | 'atMs' | 'keep' | 'maxAgeMs', number>>) => ({
  every: formatDuration(everyMs),
  at: new Date(atMs).toISOString().slice(11, 16),
  keep,
  maxAge: formatDuration(maxAgeMs),
})
