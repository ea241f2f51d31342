import { MeridianError } from '@meridian/topology'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { HAS_OUTLASTED_SQL } from '../../stored/sql/writer-sql.ts'
import type { StepContext } from './context.ts'

// Waits that the agent makes before it relies on a changed row filter, or deletes a standby's outdated rows to copy
// them anew. Those rows could still serve a failover, so they should not be deleted while the new copy cannot start.

const PAUSE_MS = { first: 2, most: 200 }

/** Waits until the write transactions that are open now have ended. It polls, and holds no lock or snapshot meanwhile. */
export async function outlast(
  { clock, signal, calledOff }: StepContext,
  db: Database,
  scope: 'server' | 'database',
): Promise<void> {
  const values = [await value<string>(db, 'select pg_current_xact_id()'), scope === 'database']
  for (let ms = PAUSE_MS.first; !(await value(db, HAS_OUTLASTED_SQL, values)); ms = Math.min(2 * ms, PAUSE_MS.most)) {
    await clock.sleep(ms, signal)
    calledOff?.throwIfAborted()
  }
}

/** Throws unless two more slots, WAL senders or workers are free: one for the subscription, and one to synchronize a table. */
async function assertRoom(db: Database, whose: string, setting: string, used: string): Promise<void> {
  if (await value(db, `select count(*) + 2 <= current_setting($1)::int from ${used}`, [setting])) return
  throw new MeridianError('UNAVAILABLE', `a new copy needs two more of ${setting} at ${whose}. Raise that setting`)
}

/**
 * Returns when a first copy from `source` can begin. Until then, the rows that it is to replace are left alone. A new slot
 * waits for every write transaction of its server, also for one that was forgotten in another database.
 */
export async function awaitCopyStart(context: StepContext, source: Database): Promise<void> {
  await outlast(context, source, 'server')
  await assertRoom(source, 'the source', 'max_replication_slots', 'pg_replication_slots')
  await assertRoom(source, 'the source', 'max_wal_senders', 'pg_stat_replication')
  await assertRoom(context.db, 'this server', 'max_logical_replication_workers', 'pg_stat_get_subscription(null)')
}
