import { statfs } from 'node:fs/promises'
import type { MeasureDiskResponse } from '@meridian/protocol'
import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'

/**
 * Measures the free space of the data directory's disk, for the control plane's advice on where to place tenants.
 * PostgreSQL does not report it. So the agent (this process, which manages the database) asks the file system, if it runs
 * on the same machine. Otherwise the response has only a reason.
 */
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
