import type { Database } from '../../db/connection.ts'
import type { WorkerRestart } from '../../stored/state.ts'
import { peekMessages } from './peek-messages.ts'

// Tells which commits of a former owner the new owner has never applied: all from the LSN at which its subscription
// stopped, and those that the subscription skipped when its apply worker restarted.

/** How much of this database's WAL another database has applied. */
export interface Applied {
  /** No later commit was applied. */
  readonly lsn: number
  readonly restarts?: readonly WorkerRestart[] | undefined
}

/** Whether a commit is missing from what was applied. `commitLsn` is the start of its commit record. */
export type IsLost = (applied: Applied, commitLsn: number) => boolean

/**
 * Builds the test for commits of this slot. A restart names the first applied commit by the end of its record, while a
 * decoded transaction begins with the record's start. So the slot is read once more if there are restarts. Call it in a
 * transaction.
 */
export async function lossTest(db: Database, slot: string, all: readonly Applied[]): Promise<IsLost> {
  const ends = new Set(all.flatMap(({ restarts = [] }) => restarts.map(({ toLsn }) => toLsn)))
  const starts = new Map<number, number>()
  for await (const message of ends.size === 0 ? [] : peekMessages(db, slot, Math.max(...ends)))
    if (message.kind === 'commit' && ends.has(message.endLsn)) starts.set(message.endLsn, message.commitLsn)
  return ({ lsn, restarts = [] }, commitLsn) =>
    commitLsn >= lsn ||
    restarts.some(({ fromLsn, toLsn }) => fromLsn <= commitLsn && commitLsn < (starts.get(toLsn) ?? toLsn))
}
