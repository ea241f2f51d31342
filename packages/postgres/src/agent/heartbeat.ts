import type { Clock } from '@meridian/loop'
import type { NodeId } from '@meridian/topology'
import type { Database } from '../db/connection.ts'
import type { Connections } from '../db/connections.ts'
import { PULSE_EVERY_MS, readInputs } from '../pulse/pulse.ts'
import type { Pulse, Reading } from '../pulse/pulse.ts'
import { endLeases } from '../stored/fence/fence.ts'
import type { InputName } from '../stored/sql/pulse-sql.ts'
import { isSynchronous } from '../streams/plan/synchronous.ts'
import type { Session } from '../streams/session.ts'
import { sendHeartbeat } from '../streams/steps/marks.ts'
import type { MarkChanges } from '../streams/steps/marks.ts'

// Writes marks: numbered, timestamped heartbeat rows that logical replication carries to the other regions in commit
// order. The last mark that a standby has applied shows which commits it has, and how far it lags.

/**
 * The pause between marks varies by this much in each direction. Each mark also samples the apply workers, and fixed
 * times would meet the marks of another database always or never.
 */
const JITTER_MS = 20
/** If a mark takes longer, as when a migration has locked it, the inputs of the watches are read without it. */
const LATE_MS = 500

const MARK_WITH_PULSE = 'select meridian.send_mark(null), meridian.pulse($2) from meridian.next_mark($1)'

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
  pulse: Pulse,
  synchronousStandby: NodeId | undefined,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  // With a connection of their own, the digests are planned only once.
  const connections = session.connections.separatePool()
  for (;;) {
    await clock.sleep(PULSE_EVERY_MS + JITTER_MS * (2 * Math.random() - 1), signal)
    const { state } = session
    if (state.standing !== 'resumed' || state.copies.length + state.slots.length === 0) {
      await pulseWithoutMark(connections, pulse)
      continue
    }
    const { tables, columns, schema } = state
    const synchronous = isSynchronous(state) ? (synchronousStandby ?? null) : null
    const changes = { tables, columns, level: schema.level, synchronous }
    await pulse.read((names) => connections.use((db) => markAndRead(db, changes, names)))
  }
}

/** Keeps the watches running while a mark waits for a lock. */
export async function pulseWhileLate(session: Session, pulse: Pulse, clock: Clock, signal: AbortSignal): Promise<void> {
  for (;;) {
    await clock.sleep(Math.max(PULSE_EVERY_MS, pulse.readAtMs + LATE_MS - clock.nowMs()), signal)
    if (clock.nowMs() >= pulse.readAtMs + LATE_MS) await pulseWithoutMark(session.forSteps, pulse)
  }
}

/** After a failure, all watches run, and each reports its own error. */
const pulseWithoutMark = (connections: Connections, pulse: Pulse): Promise<void> =>
  pulse.read((names) => connections.use((db) => readInputs(db, names)).catch(() => ({})))

async function markAndRead(db: Database, changes: MarkChanges, names: readonly InputName[]): Promise<Reading> {
  try {
    const query = { name: 'meridian beat and pulse', text: MARK_WITH_PULSE, values: [changes, names] }
    return (await db.query<{ pulse: Reading }>(query)).rows[0]?.pulse ?? {}
  } catch {
    // Marks must not depend on the digests. If the mark itself has failed, it fails again here.
    await sendHeartbeat(db, changes)
    return {}
  }
}
