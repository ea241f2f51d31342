// Keeps a reading transaction from deadlocking with a migration of `meridian schema run`. Example: a client has read `accounts`,
// and its next read needs a current copy of other regions' rows. No copy counts as current while the migration pauses the
// writes, so the proxy holds that read. Meanwhile `ALTER TABLE accounts` waits for the client's lock. PostgreSQL cannot see this
// circle, and the pause would last until its limit fails the migration.

import { READ_LEASE } from '../../../stored/fence/read-lease.ts'
import { holdersSql, LOGIN_LOCKS } from '../record.ts'
import type { Databases } from './databases.ts'

/** Readers get as long to finish as writers do at the start of a pause. */
const GRACE_MS = 2_000
const AGAIN_MS = 500

/**
 * Asks the proxies to roll back each transaction for whose lock the migration waits. Its client gets SQLSTATE 40001. The
 * migration's backends are those that hold the advisory lock `record`. Sessions without a proxy are not affected.
 */
const ABORT_BLOCKERS = `select count(pg_notify('${READ_LEASE.channel}', 'abort ' || blocker))
  from (${holdersSql(LOGIN_LOCKS.record)}) migration, unnest(pg_blocking_pids(migration.pid)) blocker`

/** After the grace period, aborts the migration's blockers in all databases for as long as `mayWait` holds. */
export async function abortBlockers(databases: Databases, mayWait: () => boolean, signal: AbortSignal): Promise<void> {
  const { clock } = databases
  for (await clock.sleep(GRACE_MS, signal); mayWait(); await clock.sleep(AGAIN_MS, signal))
    await databases.each((db) => db.query(ABORT_BLOCKERS), signal)
}
