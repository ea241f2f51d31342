import { statfs } from 'node:fs/promises'
import type { MeasureDiskResponse } from '@meridian/protocol'
import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'

/** PostgreSQL does not tell its free space. So the agent looks itself, if it runs on the same machine. */
export async function measureDisk(db: Database): Promise<MeasureDiskResponse> {
  const [{ folder, isLocal } = { folder: null, isLocal: false }] = await rows<{
    folder: string | null
    isLocal: boolean
  }>(
    db,
    `select (select setting from pg_settings where name = 'data_directory') as folder,
       inet_client_addr() is not distinct from inet_server_addr() as "isLocal"`,
  )
  const elsewhere = { reason: 'its agent does not see the disk of the database' }
  if (!isLocal) return elsewhere
  if (folder === null) return { reason: 'the role of its agent lacks pg_read_all_settings' }
  const disk = await statfs(folder).catch(() => undefined)
  return disk === undefined ? elsewhere : { freeBytes: disk.bavail * disk.bsize, reason: '' }
}
