import { value } from '../../db/connection.ts'
import { durably } from '../../stored/durably.ts'
import { newId, RETENTION_SLOT_SQL, streamName } from '../../stored/names.ts'
import { dropSlot, stopSubscription } from '../../stored/remove-streams.ts'
import type { Stream } from '../../stored/state.ts'
import type { StepContext } from './context.ts'
import { appliedLsn } from './detach.ts'
import { storeStream, unsubscribe } from './streams.ts'

// Lets a subscriber go on replicating after its physical standby was promoted, without copying all rows again. The agent that
// manages the promoted database runs this step for its subscriptions. The time saved matters most at the home, the database that
// writes global rows, because no other region can write those until the home has caught up.
//
// Example: the former primary of eu-west has confirmed LSN 900 of us-east, and the promoted server has applied up to 700. The
// slot of its stream (subscription) would skip 700 to 900, so the SQL function `meridian.own_stream` has kept the apply worker
// from applying anything. But us-east also has a retention slot, which has no subscriber and lags on purpose, here at 400. A copy
// of it replaces the stream's slot, and PostgreSQL continues at the subscriber's own position.

/** An SQL condition on `pg_replication_slots`: the slot can still send all changes after the LSN `$1`. */
const REACHES = `confirmed_flush_lsn <= '0/0'::pg_lsn + $1::numeric and wal_status <> 'lost'`

/** Gives the stream a slot that has all changes that this database lacks. Drops the stream if the source has none. */
export async function rewindStream({ db, self, local, connectTo }: StepContext, stream: Stream): Promise<void> {
  const { name } = stream
  const [source] = await Promise.all([connectTo(stream.source), stopSubscription(db, name)])
  // The last LSN of the source that this database has applied. Undefined if that is unknown: the stream is then dropped.
  const lsn = await appliedLsn(db, name)
  const rewind = async (): Promise<number | undefined> => {
    // The source must have a slot for this database at every moment. If this database is the home, the source waits on that slot
    // before a write of global rows, until the home has the source's latest rows. Without a slot it would not wait. So a
    // temporary slot, named like a stream of this database, bridges the replacement. It ends with the connection.
    const interim = streamName(newId(), self)
    await source.query(
      `select pg_copy_logical_replication_slot(slot_name, $2, true) from pg_replication_slots where slot_name = ${RETENTION_SLOT_SQL} and ${REACHES}`,
      [lsn, interim],
    )
    // The retention slot may have advanced while it was copied.
    const reaches = `select true from pg_replication_slots where slot_name = $2 and ${REACHES}`
    if (!(await value(source, reaches, [lsn, interim]))) return undefined
    // Without a slot, the next plan drops the stream. So an interruption does no harm.
    await dropSlot(source, name)
    const copy = 'select meridian.now_ms()::float8 from pg_copy_logical_replication_slot($1, $2, false)'
    return value<number>(source, copy, [interim, name])
  }
  // `madeMs` is when the source made the new slot. Storing the present timeline records that the slot fits the promoted server.
  const madeMs = lsn === undefined ? undefined : await rewind()
  if (madeMs === undefined) return unsubscribe(db, stream)
  await durably(db, () => storeStream(db, { ...stream, timeline: local.timeline, madeMs }))
}
