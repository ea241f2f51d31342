import type { KeyRange, NodeId } from '@meridian/topology'
import { common } from '../../../src/db/key-sets.ts'
import type { Copy, DatabaseState } from '../../../src/stored/state.ts'
import type { Assignment, Facts } from '../../../src/streams/plan/step.ts'
import { isSameBoot, vouchers } from '../../../src/streams/proof/still-held.ts'
import type { KnownRecord } from '../../../src/streams/standby-record.ts'
import type { Database } from '../database.ts'
import type { World } from '../world.ts'

// Shared helpers of the simulated steps, which do to an in-memory database what the agent's real steps do to
// PostgreSQL.

/** An error that the real step would throw too. The agent retries after it, whereas any other error fails the test. */
export class StepFailure extends Error {}

export const OUTDATED = 'its plan is out of date'

/**
 * What a running step can use. `local` is the state from which it was planned, and `db` is the database as it is now.
 */
export interface Context {
  readonly world: World
  readonly db: Database
  readonly local: DatabaseState
  /** The states of the other databases from which the step was planned. */
  readonly peers: Facts['peers']
  readonly leaseEnd: (assignment: Assignment) => number
  readonly record: KnownRecord
  readonly isCalledOff: () => boolean
}

/** A running step. It yields between its transactions, where other parts may act and its agent may be killed. */
export type Work = Generator<undefined, void>

export const newId = ({ clock }: Database): string => String(++clock.nowMs).padStart(12, '0')

export function connectTo({ world, db }: Context, node: NodeId): Database {
  if (!db.reaches(world.database(node))) throw new StepFailure('no answer')
  return world.database(node)
}

/** Fails if another database has restarted or stopped answering since the step was planned, as `confirmBoots` does. */
export function confirmPeers({ world, db, peers }: Context): void {
  if (world.mutant.flaw === 'no second poll') return
  for (const node of vouchers(peers)) {
    const peer = world.database(node)
    if (!db.reaches(peer) || !isSameBoot(peers.get(node), peer.observe(true))) throw new StepFailure(OUTDATED)
  }
}

/** Stores the records of some key ranges, and fails if any of them has changed since the step was planned. */
export function storeCopies({ world, db, local }: Context, copies: readonly (Copy | KeyRange)[]): void {
  const hasChanged = common(db.disk.copies, copies).some(({ version }) => version > local.version)
  if (hasChanged && world.mutant.flaw !== 'no versions') throw new StepFailure(OUTDATED)
  db.put(copies)
}

/** Fails if a publication's row filter has lost keys since the step was planned. */
export function assertFilters({ db, local }: Context): void {
  if (db.disk.narrowed > local.version) throw new StepFailure(OUTDATED)
}

/** Waits until the database's currently open transactions have ended. */
export function* awaitOpenTransactions({ transactions }: Database): Work {
  const older = [...transactions]
  while (older.some((each) => transactions.has(each))) yield
}

/**
 * Waits for the open transactions of the whole server, as the creation of a logical slot does.
 *
 * @param isCalledOff cancels the wait, and fails the step
 */
export function* awaitServerTransactions(db: Database, isCalledOff = () => false): Work {
  const [{ openTransactionSinceMs }, own] = [db, awaitOpenTransactions(db)]
  while (
    !own.next().done ||
    (openTransactionSinceMs !== undefined && db.openTransactionSinceMs === openTransactionSinceMs)
  ) {
    yield
    if (isCalledOff()) throw new StepFailure(OUTDATED)
  }
}

export function* awaitCopyStart(context: Context, source: NodeId): Work {
  if (context.world.mutant.flaw !== 'no wait for the copy')
    yield* awaitServerTransactions(connectTo(context, source), context.isCalledOff)
  context.world.ledger.checkReplaceable(context.db, connectTo(context, source), context.local.nowMs)
}
