import type { Database } from '../../db/connection.ts'
import type { Tables } from '../../db/tables-file.ts'
import { readInstallation } from '../../stored/installation.ts'
import { withInstalledVia } from '../children/find-children.ts'

/**
 * Reconstructs the tables file, which says how each table is distributed, from what `meridian postgres install` has
 * recorded in a database. A further region can then be set up without the original file. `via` is the foreign key column
 * through which a child table gets its tenant.
 *
 * @throws MeridianError as `readInstallation` does
 */
export async function installedTables(db: Database): Promise<Tables> {
  const { keyspace, tables, shared, global, directory, local, setting } = await readInstallation(db)
  return {
    keyspace,
    tables: await withInstalledVia(db, tables),
    shared,
    ...(global && { global }),
    ...(directory && { directory }),
    ...(local && { local }),
    ...(setting !== undefined && { setting }),
  }
}
