import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { NO_TENANT } from '../../db/keys.ts'
import { quoteTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { CLAIMS } from '../../db/tables-file.ts'
import { UNCOMPILED_TABLES } from '../../stored/claims/compile-sql.ts'
import { readClaimSettings, storeClaimSettingsSql } from '../../stored/claims/settings.ts'
import type { ClaimSettings } from '../../stored/claims/settings.ts'
import { readInstallation } from '../../stored/installation.ts'
import { withShortLockWait } from '../../stored/table-locks.ts'
import { isSame } from '../catalog.ts'
import { fenceSteps } from './install.ts'

// Switches claims on or off in a running database, and keeps their triggers in line with the schema.
//
// With `UNIQUE (email)` on a tenant table, two regions could each accept the same address. A claim prevents that: it is a global
// row (one that every region replicates) that reserves the value for one tenant. Triggers on the tables with such claimed indexes
// write the claims. The agent is the process that manages the database.

/**
 * Stores whether claims are on and which indexes are exempt, as for `meridian postgres claims`. `meridian.refresh_claimed` then
 * recomputes the list of claimed indexes. The database's agent later creates the triggers, and claims the existing values.
 */
export function switchClaims(db: Database, settings: ClaimSettings): Promise<void> {
  return withShortLockWait(db, [], async () => {
    await db.query(`set local lock_timeout = '10s'; ${storeClaimSettingsSql(settings)}`)
    await streamClaims(db)
    await db.query('select from meridian.refresh_claimed()')
  })
}

/** Starts replicating the table of claims, once they have been switched on (`wasOn`) and the application has global rows. */
export async function streamClaims(db: Database): Promise<void> {
  const { keyType, hasTombstones, hasClaims } = await readInstallation(db)
  // `hasClaims`: the table is replicated already. `hasTombstones`: the application has global rows, so the records of their
  // deletes (tombstones) are replicated.
  if (hasClaims || !hasTombstones || (await readClaimSettings(db))?.wasOn !== true) return
  // Like any global table, it gets the fence (triggers that refuse writes in the wrong region), and is listed for replication.
  // `NO_TENANT` in place of a tenant column marks a table as global.
  for (const { sql } of await fenceSteps(db, keyType, { ...CLAIMS, column: NO_TENANT })) await db.query(sql)
  await db.query('insert into meridian.listed_table values ($1, $2)', [quoteTable(CLAIMS), NO_TENANT])
}

/**
 * Makes the list of claimed indexes fit the schema, and then creates each missing or outdated trigger in a transaction of its
 * own. The agent calls this. It fails if it cannot lock a table within a moment.
 */
export async function refreshClaimed(db: Database): Promise<void> {
  // Returns the tables whose claim trigger is missing, or still runs the slow general function instead of one generated for
  // them.
  const refresh = async (): Promise<QualifiedName[]> => {
    await db.query('select from meridian.refresh_claimed()')
    return rows(db, UNCOMPILED_TABLES)
  }
  for (const table of await withShortLockWait(db, [], refresh)) {
    const create = async (): Promise<void> => {
      // Check again under the table's lock: a migration or `uninstall` may have created the trigger, or made it needless.
      if ((await refresh()).some((each) => isSame(each, table)))
        await db.query('select meridian.create_claim_trigger($1)', [quoteTable(table)])
    }
    await withShortLockWait(db, [table], create, 'share row exclusive')
  }
}
