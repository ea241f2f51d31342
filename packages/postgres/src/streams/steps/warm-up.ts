import type { Database } from '../../db/connection.ts'
import { readFenceRows } from '../../stored/fence/fence.ts'
import { heldLocks } from '../../stored/fence/writers.ts'
import type { DatabaseState } from '../../stored/state.ts'
import { readIdSequences } from '../ids/id-sequences.ts'
import type { Step } from '../plan/step.ts'
import { storeCopies } from './copies.ts'
import { beat } from './marks.ts'

/** Writes wait for these. They have connections of their own, which stay warm. */
export const PAUSING: ReadonlySet<Step['kind']> = new Set(['freeze-fence', 'begin-ownership', 'open-fence'])

/** Lets a connection load and plan what those steps run. The first time takes several times as long. It only sends a mark. */
export async function warmUp(db: Database, local: DatabaseState): Promise<void> {
  await readFenceRows(db)
  await heldLocks(db)
  await readIdSequences(db)
  await storeCopies(db, local, [])
  if (local.standing === 'resumed') await beat(db)
}
