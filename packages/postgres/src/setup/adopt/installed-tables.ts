import type { Database } from '../../db/connection.ts'
import type { Tables } from '../../db/tables-file.ts'
import { readInstallation } from '../../stored/installation.ts'
import { withInstalledVia } from '../children/find-children.ts'

/** The tables file that a fenced database stands for. @throws MeridianError as `readInstallation` */
export async function installedTables(db: Database): Promise<Tables> {
  const { keyspace, tables, shared, global, local, setting } = await readInstallation(db)
  return {
    keyspace,
    tables: await withInstalledVia(db, tables),
    shared,
    ...(global && { global }),
    ...(local && { local }),
    ...(setting !== undefined && { setting }),
  }
}
