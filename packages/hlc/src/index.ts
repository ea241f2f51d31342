export { procUptimeClock } from './boot-clock.ts'
export type { BootClock } from './boot-clock.ts'
export type { CeilingStore } from './ceiling.ts'
export { keepCeiling } from './ceiling-keeper.ts'
export { CLOCK_SAMPLE_MS, ClockGuardLoop } from './clock-guard-loop.ts'
export {
  CeilingError,
  ClockBehindError,
  ClockSuspectError,
  MalformedTimestampError,
  StampRefusedError,
} from './errors.ts'
export { fileCeiling } from './file-ceiling.ts'
export { HybridClock, MAX_OFFSET_MS_DEFAULT } from './hybrid-clock.ts'
export type { ClockTap, MessageClock } from './hybrid-clock.ts'
export { systemPhysicalClock } from './physical-clock.ts'
export type { PhysicalClock } from './physical-clock.ts'
export { WALL_MS_MAX, ZERO_TIMESTAMP, compareTimestamps } from './timestamp.ts'
export type { Timestamp } from './timestamp.ts'
export { formatTimestamp, parseTimestamp } from './timestamp-text.ts'
