import { MeridianError } from '@meridian/topology'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { HAS_OUTLASTED_SQL } from '../../stored/sql/writer-sql.ts'
import type { StepContext } from './context.ts'

const PAUSE_MS = { first: 2, most: 200 }

/** Waits until the write transactions have ended that are open now. It holds nothing meanwhile. */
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

/** A first copy takes two of each: one for its stream, and one for a table. */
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
