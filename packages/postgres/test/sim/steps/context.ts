import type { KeyRange, NodeId } from '@meridian/topology'
import { common } from '../../../src/db/key-sets.ts'
import type { Copy, DatabaseState } from '../../../src/stored/state.ts'
import type { Assignment } from '../../../src/streams/plan/step.ts'
import type { KnownRecord } from '../../../src/streams/standby-record.ts'
import type { Database } from '../database.ts'
import type { World } from '../world.ts'

/** What the real step would throw. */
export class StepFailure extends Error {}

export const OUTDATED = 'its plan is out of date'

export interface Context {
  readonly world: World
  readonly db: Database
  readonly local: DatabaseState
  readonly leaseEnd: (assignment: Assignment) => number
  readonly record: KnownRecord
  readonly isCalledOff: () => boolean
}

/** It yields between its transactions. There, others act, and its agent may die. */
export type Work = Generator<undefined, void>

export const newId = ({ clock }: Database): string => String(++clock.nowMs).padStart(12, '0')

export function connectTo({ world, db }: Context, node: NodeId): Database {
  if (!db.reaches(world.database(node))) throw new StepFailure('no answer')
  return world.database(node)
}

export function storeCopies({ world, db, local }: Context, copies: readonly (Copy | KeyRange)[]): void {
  const hasChanged = common(db.disk.copies, copies).some(({ version }) => version > local.version)
  if (hasChanged && world.mutant.flaw !== 'no versions') throw new StepFailure(OUTDATED)
  db.put(copies)
}

export function assertFilters({ db, local }: Context): void {
  if (db.disk.narrowed > local.version) throw new StepFailure(OUTDATED)
}

/** Until the transactions that run now have ended. */
export function* outlast({ transactions }: Database): Work {
  const older = [...transactions]
  while (older.some((each) => transactions.has(each))) yield
}

/** As the making of a slot does. @param isCalledOff ends the wait, and its step */
export function* outlastServer(db: Database, isCalledOff = () => false): Work {
  const [{ forgottenMs }, own] = [db, outlast(db)]
  while (!own.next().done || (forgottenMs !== undefined && db.forgottenMs === forgottenMs)) {
    yield
    if (isCalledOff()) throw new StepFailure(OUTDATED)
  }
}

export function* awaitCopyStart(context: Context, source: NodeId): Work {
  if (context.world.mutant.flaw !== 'no wait for the copy')
    yield* outlastServer(connectTo(context, source), context.isCalledOff)
  context.world.ledger.checkReplaceable(context.db, connectTo(context, source), context.local.nowMs)
}
