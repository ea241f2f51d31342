import { newId } from './names.ts'

// Some schema changes must run at the same point of replication in every region, so all writes are paused for them. The
// sequence `meridian.paused_until` holds the end of the pause, and the database's agent keeps its shards (the ranges of
// tenants that it owns) frozen until then.

/** The channel that announces a pause. Proxies then hold transactions back until the database accepts writes again. */
export const PAUSE_CHANNEL = 'meridian_pause'

/**
 * Generates the id of the position at which writes stopped. Unlike the barrier of a move, it is withdrawn without a new
 * epoch.
 */
export const newPauseBarrier = (): string => `pause-${newId()}`

/** Begins or extends a pause. The pause ends by itself after `ms`. */
export const pauseSql = (ms: number): string =>
  `select setval('meridian.paused_until', meridian.now_ms() + ${Math.ceil(ms)}); notify ${PAUSE_CHANNEL}`

/** Ends the pause, and withdraws the database's readiness to begin one. */
export const END_PAUSE = `select setval('meridian.paused_until', 0), setval('meridian.willing_until', 0)`

/**
 * Extends a pause that was never ended, when an agent reconnects. The other databases may have committed the change
 * meanwhile, so this one needs time to follow before it accepts writes.
 */
export const resumePauseSql = (ms: number): string =>
  `select setval('meridian.paused_until', meridian.now_ms() + ${Math.ceil(ms)}) where pg_sequence_last_value('meridian.paused_until') > 0`
