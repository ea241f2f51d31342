import type { Clock } from '@meridian/loop'
import type { FeedBus } from '../../src/bus.ts'

/** The environment of the suite: one bus system and its clock. */
export interface FeedTestbed extends AsyncDisposable {
  readonly clock: Clock
  /** Random rounds of the property test. Each takes one or two seconds of the environment's time. */
  readonly rounds: number
  /** A connection for the parts of one process. The suite closes it. */
  open(name: string): Promise<FeedBus>
  /** Lets time pass until the probe returns true. Throws with `diagnose()` after a limit. */
  until(what: string, probe: () => boolean, diagnose?: () => string): Promise<void>
}
