import { newId } from './names.ts'

// Some schema changes must run at the same point of replication in every region, so all writes are paused for them. The
// sequence `meridian.paused_until` holds the end of the pause, and the database's agent keeps its shards (the ranges of tenants
// that it owns) frozen until then: they admit no new writers.

/** The channel that announces a pause. Proxies then hold transactions back until the database accepts writes again. */
export const PAUSE_CHANNEL = 'meridian_pause'

/**
 * Generates the id of a barrier: a replicated heartbeat row that follows this database's last write before the pause. A
 * subscriber that has received it has all earlier rows. Unlike after the barrier of a move to another region, writes can resume
 * under the same fencing token.
 */
export const newPauseBarrier = (): string => `pause-${newId()}`

/** Begins or extends a pause. The pause ends by itself after `ms`. */
export const pauseSql = (ms: number): string =>
  `select setval('meridian.paused_until', meridian.now_ms() + ${Math.ceil(ms)}); notify ${PAUSE_CHANNEL}`

/**
 * Ends the pause, and clears `meridian.willing_until`. That sequence holds the time until which this database offers to pause.
 * The other agents poll it, so that none stops its writes before all are ready.
 */
export const END_PAUSE = `select setval('meridian.paused_until', 0), setval('meridian.willing_until', 0)`

/**
 * Extends a pause that {@link END_PAUSE} has not reset to 0, even an expired one, when an agent reconnects. The other databases
 * may have committed the change meanwhile, so this one needs time to follow before it accepts writes.
 */
export const resumePauseSql = (ms: number): string =>
  `select setval('meridian.paused_until', meridian.now_ms() + ${Math.ceil(ms)}) where pg_sequence_last_value('meridian.paused_until') > 0`
