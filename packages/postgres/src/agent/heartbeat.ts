import type { Clock } from '@meridian/loop'
import type { NodeId } from '@meridian/topology'
import { endLeases } from '../stored/fence/fence.ts'
import { announceAgent } from '../stored/read-checks.ts'
import { isSynchronous } from '../streams/plan/synchronous.ts'
import type { Session } from '../streams/session.ts'
import { sendHeartbeat } from '../streams/steps/marks.ts'

// Writes marks: numbered, timestamped heartbeat rows that logical replication carries to the other regions in commit
// order. The last mark that a standby has applied shows which commits it has, and how far it lags.

const MARK_EVERY_MS = 200

/**
 * Ends the database's leases, so that it refuses writes. Then writes a mark: a standby that has it has every commit.
 */
export async function stopWrites(session: Session): Promise<void> {
  await session.forSteps.use(async (db) => {
    await endLeases(db)
    await sendHeartbeat(db)
  })
}

/**
 * The agent's heartbeat loop. It writes no mark while nothing is replicated, or until the check for a restore from a
 * backup has passed (the standing `resumed`).
 */
export async function writeMarks(
  session: Session,
  synchronousStandby: NodeId | undefined,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  await session.connections.use(announceAgent)
  for (;;) {
    await clock.sleep(MARK_EVERY_MS, signal)
    const { state } = session
    if (state.standing !== 'resumed' || state.copies.length + state.slots.length === 0) continue
    const { tables, columns, schema } = state
    const synchronous = isSynchronous(state) ? (synchronousStandby ?? null) : null
    await session.connections.use((db) => sendHeartbeat(db, { tables, columns, level: schema.level, synchronous }))
  }
}
