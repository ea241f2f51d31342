import { basename, dirname, resolve } from 'node:path'
import type { Clock } from '@meridian/loop'
import { MeridianError, parseS3Url } from '@meridian/topology'
import { FolderPlace } from './folder-place.ts'
import type { BackupPlace } from './storage.ts'
import { s3Account } from './s3-account.ts'
import { S3Place } from './s3-place.ts'

interface Running {
  readonly clock: Clock
  readonly signal: AbortSignal
}

/** What somebody wrote for the place of backups: a folder, or `s3://BUCKET/PREFIX`. @throws MeridianError CONFIG_INVALID */
export function placeOf(text: string, { clock, signal }: Running): BackupPlace {
  if (!text.includes('://')) return new FolderPlace(resolve(text))
  const url = parseS3Url(text)
  if (url === undefined)
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${text}: write a folder, or s3://BUCKET/PREFIX with letters, digits, ".", "_" and "-"`,
    )
  const account = s3Account(process.env)
  return new S3Place({ account, ...url, clock, signal })
}

/** What somebody wrote for one backup: its place, a slash, and its name. */
export function backupAt(text: string, running: Running): { readonly place: BackupPlace; readonly id: string } {
  if (!text.includes('://')) return { place: placeOf(dirname(resolve(text)), running), id: basename(resolve(text)) }
  const [, place = text, id = ''] = /^(s3:\/\/.+)\/([^/]+)\/?$/.exec(text) ?? []
  return { place: placeOf(place, running), id }
}
