import type { Database } from '../../db/connection.ts'
import { readFenceRows, unclaimedRanges } from '../../stored/fence/fence.ts'
import { heldLocks } from '../../stored/fence/writers.ts'
import type { DatabaseState } from '../../stored/state.ts'
import { readIdSequences } from '../ids/id-sequences.ts'
import type { Step } from '../plan/step.ts'
import { storeCopies } from './copies.ts'
import { sendHeartbeat } from './marks.ts'

/** The agent's steps during which a moving tenant's writes are paused. They run on reserved connections, which stay warm. */
export const PAUSING: ReadonlySet<Step['kind']> = new Set(['freeze-fence', 'begin-ownership', 'open-fence'])

/**
 * Shortens the pause of writes in a move. It lets a backend load and plan the statements of the {@link PAUSING} steps,
 * whose first run takes several times as long. It changes no range, and only sends a heartbeat to the subscribers.
 */
export async function warmUp(db: Database, local: DatabaseState): Promise<void> {
  await readFenceRows(db)
  await unclaimedRanges(db)
  await heldLocks(db)
  await readIdSequences(db)
  await storeCopies(db, local, [])
  // No heartbeat may be sent until the check for a restore from a backup has passed (`resumed`).
  if (local.standing !== 'resumed') return
  await sendHeartbeat(db)
  try {
    await db.query('begin; select meridian.tell_ids(), meridian.durable(); select from meridian.drawn')
  } finally {
    await db.query('rollback')
  }
}
