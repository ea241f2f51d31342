import { newId } from './names.ts'

/** Proxies listen here, and then hold transactions until they see the fence open. */
export const PAUSE_CHANNEL = 'meridian_pause'

/** The barrier of a freeze for a schema. Unlike that of a transfer, it is taken back without a new epoch. */
export const newPauseBarrier = (): string => `pause-${newId()}`

/** While it lasts, the reconciler keeps all shards of this database frozen. It ends by itself. */
export const pauseSql = (ms: number): string =>
  `select setval('meridian.paused_until', meridian.now_ms() + ${Math.ceil(ms)}); notify ${PAUSE_CHANNEL}`

export const END_PAUSE = `select setval('meridian.paused_until', 0), setval('meridian.willing_until', 0)`

/** The others may have committed the change while the agent was gone. It gets the time to follow before it opens. */
export const resumePauseSql = (ms: number): string =>
  `select setval('meridian.paused_until', meridian.now_ms() + ${Math.ceil(ms)}) where pg_sequence_last_value('meridian.paused_until') > 0`
