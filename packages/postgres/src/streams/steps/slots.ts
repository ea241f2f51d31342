import { MeridianError } from '@meridian/topology'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { APPLIED_MARKS, RETENTION_SLOT_SQL } from '../../stored/names.ts'
import { dropSlot } from '../../stored/remove-streams.ts'
import type { LostFrom } from '../plan/step.ts'

// The SQL with which the agent, the process that manages a database, creates, advances and copies logical replication slots. Its
// planner decides when.
//
// Replication is asynchronous, so a failover can lose transactions, and Meridian lists them for the operator. It decodes that
// list from WAL, which the retention slot, a slot without a subscriber, keeps for two cases:
// - This database owned a tenant, and another region has taken it over. The list has the commits here that never arrived there.
// - This database replicates a tenant whose owner has lost commits in the promotion of its physical standby. The list has those
//   of them that were already applied here.

/** SQL that turns a parameter with an LSN as a count of bytes into a `pg_lsn`. */
const lsnOf = (parameter: string): string => `'0/0'::pg_lsn + ${parameter}::numeric`

/**
 * Creates a slot, which waits for every open write transaction of the server. Returns the server's time afterwards, in ms, so
 * that the planner does not conclude from an older poll that the slot has been lost.
 */
export async function createSlot(db: Database, name: string): Promise<number> {
  return Number(
    await value(db, `select meridian.now_ms() from pg_create_logical_replication_slot($1, 'pgoutput')`, [name]),
  )
}

/**
 * Creates the publication for the second case above. Decoding with it shows the owner's heartbeat rows (marks), which tell how
 * far this database had replicated at each point of its WAL. It also shows the ids of mixed transactions, which commit in two
 * phases: the owner can commit such a one again, and it must then not be listed as lost. A slot can use a publication only from
 * the point of its creation on, so this comes before the retention slot.
 */
async function publishAppliedMarks(db: Database): Promise<void> {
  if (await value(db, 'select true from pg_publication where pubname = $1', [APPLIED_MARKS])) return
  await db.query(
    `create publication ${APPLIED_MARKS} for table meridian.mark, meridian.applied_mixed with (publish = 'insert, update')`,
  )
}

export async function createRetentionSlot(db: Database): Promise<void> {
  await publishAppliedMarks(db)
  await db.query(`select pg_create_logical_replication_slot(${RETENTION_SLOT_SQL}, 'pgoutput')`)
}

/** Frees the WAL before `lsn`. The planner chooses the oldest position from which another database could still take over. */
export async function advanceRetentionSlot(db: Database, lsn: number): Promise<void> {
  // A slot that a release before 0.8.0 has created has no such publication yet.
  await publishAppliedMarks(db)
  await db.query(`select pg_replication_slot_advance(${RETENTION_SLOT_SQL}, ${lsnOf('$1')})`, [lsn])
}

/**
 * Makes a temporary copy of `slot` that begins at `lsn`, from which lost transactions can be decoded.
 *
 * @throws MeridianError UNAVAILABLE if `slot` has passed that LSN
 */
export async function copySlot(db: Database, name: string, { slot, lsn }: LostFrom): Promise<void> {
  await db.query('select pg_copy_logical_replication_slot($2, $1, true)', [name, slot])
  const advanced = await value(
    db,
    `select pg_replication_slot_advance(slot_name, ${lsnOf('$2')}) from pg_replication_slots
     where slot_name = $1 and confirmed_flush_lsn <= ${lsnOf('$2')}`,
    [name, lsn],
  )
  if (advanced !== undefined) return
  await dropSlot(db, name)
  throw new MeridianError('UNAVAILABLE', `the slot ${slot} has passed the start of the list`)
}
