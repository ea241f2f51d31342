import type { ActionOf } from '../../../src/streams/plan/step.ts'
import { StepFailure } from './context.ts'
import type { Context, Work } from './context.ts'

// The simulated steps that record in the control plane whether commits wait for the synchronous standby (`in-step`) or
// not (`alone`). Before `in-step`, the standby must confirm all WAL written so far.

const TRIAL_MS_MAX = 5_000

/** Writes the record. The agent may be killed between the commit and its response. */
export function* write({ world, db, record }: Context, ...wanted: Parameters<Context['record']['asks']>): Work {
  const answer = world.synchronous.set(db, record.asks(...wanted))
  yield
  if (answer === undefined) throw new StepFailure('the global tier does not answer')
  record.noteResponse(answer, 'written')
}

export function* recordInStep(context: Context, { standby, stream, names }: ActionOf<'record-in-step'>): Work {
  const { world, db } = context
  db.disk.synchronousNames = names
  const [lsn, untilMs] = [db.disk.wal.length, db.clock.nowMs + TRIAL_MS_MAX]
  while (world.mutant.flaw !== 'no trial commit' && (db.disk.slots.get(stream) ?? -1) < lsn) {
    if (db.clock.nowMs > untilMs) throw new StepFailure('the synchronous standby confirms nothing')
    yield
  }
  yield* write(context, 'in-step', standby)
}
