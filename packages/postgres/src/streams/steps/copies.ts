import { codeOf, keyBytes } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import type { Database } from '../../db/connection.ts'
import { keysOf } from '../../db/key-sets.ts'
import { observe } from '../../stored/observe.ts'
import { OUTDATED_PLAN } from '../../stored/sql/copy-sql.ts'
import type { Copy, DatabaseState, Position, VoidCopy } from '../../stored/state.ts'

// Writes `meridian.copy`. A copy records what this database's rows of a key range are: owned, replicated from
// somewhere, or given up (`void`). Both the agent's steps and the apply workers change copies, so each write checks a
// version number.

/** Whether a step has failed only because the state has changed since its plan. */
export const isOutdatedPlan = (error: unknown): boolean => codeOf(error) === OUTDATED_PLAN

/**
 * Stores copies. Of the existing copies that they overlap, the other keys stay as they are. A bare key range removes
 * its copy. This locks all copies until the commit, so call it last.
 *
 * @throws if one of these keys has changed since `seen` was read: see {@link isOutdatedPlan}
 */
export async function storeCopies(
  db: Database,
  seen: Pick<DatabaseState, 'version'>,
  copies: readonly (Copy | KeyRange)[],
): Promise<void> {
  await db.query('select meridian.put_copies($1, $2, $3, $4)', putCopiesArguments(seen, copies))
}

/** The four arguments of `meridian.put_copies`, of which the last is the version that the caller has seen. */
export const putCopiesArguments = (
  seen: Pick<DatabaseState, 'version'>,
  copies: readonly (Copy | KeyRange)[],
): unknown[] => [
  copies.map(({ start }) => keyBytes(start)),
  copies.map(({ end }) => keyBytes(end)),
  copies.map(({ start: _start, end: _end, ...document }) => ('state' in document ? JSON.stringify(document) : null)),
  seen.version,
]

/** As {@link storeCopies}, for a change that is decided by the present state. It needs a transaction. */
export async function changeCopies(db: Database, change: (state: DatabaseState) => readonly Copy[]): Promise<void> {
  // A connection's first read of the state is slow, so do it before taking the lock. The second reads only the changes.
  await observe(db)
  await db.query('select meridian.next_version()')
  const state = await observe(db)
  await storeCopies(db, state, change(state))
}

/**
 * Gives a copy up, so that its rows may be deleted.
 *
 * @param was the writes that another database must still have at the time of that deletion
 */
export const voided = (
  copy: Pick<Copy, 'start' | 'end' | 'shard' | 'ownerAt'>,
  was: Position | undefined = copy.ownerAt,
): VoidCopy => ({
  ...keysOf(copy),
  state: 'void',
  shard: copy.shard,
  was,
})
