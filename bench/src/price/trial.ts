// A trial is the run of `meridian bench price` for one release. Each part (one measurement, in parts/) gets its settings.
import { setTimeout as sleep } from 'node:timers/promises'
import { pollUntil, systemClock } from '@meridian/loop'
import { MeridianError } from '@meridian/topology'

/** How long and how often the parts measure. `--quick` chooses `QUICK` instead of `FULL`. */
export interface Sizes {
  readonly idleSeconds: number
  /** The length of one run of pgbench. */
  readonly loadSeconds: number
  /** How often Meridian and plain PostgreSQL take turns. */
  readonly turns: number
  /** The samples of each kind of write that crosses the WAN: to another region's tenant, to a global row, of a unique value. */
  readonly writes: number
  /** The moves in each direction. */
  readonly moves: number
  /** The samples of a commit in the global tier. */
  readonly commits: number
  /** How often a whole table is updated, with and without the triggers that keep values unique in all regions. */
  readonly updates: number
  readonly migrations: number
}

export const FULL: Sizes = {
  idleSeconds: 30,
  loadSeconds: 3,
  turns: 3,
  writes: 15,
  moves: 4,
  commits: 100,
  updates: 9,
  migrations: 2,
}
export const QUICK: Sizes = {
  idleSeconds: 10,
  loadSeconds: 2,
  turns: 1,
  writes: 5,
  moves: 1,
  commits: 10,
  updates: 1,
  migrations: 1,
}

/** What a part needs to measure one release. */
export interface Trial extends Sizes {
  /** The folder with the sources of the release. */
  readonly home: string
  /** A folder for databases and logs. */
  readonly folder: string
  readonly basePort: number
  readonly signal: AbortSignal
  readonly progress: (text: string) => void
}

/** A period in milliseconds since 1970, which the logs of other processes can be compared with. */
export interface Period {
  readonly fromMs: number
  readonly toMs: number
}

export const lengthMs = ({ fromMs, toMs }: Period): number => toMs - fromMs

export const within = <Event extends { readonly atMs: number }>(
  events: readonly Event[],
  { fromMs, toMs }: Period,
): Event[] => events.filter(({ atMs }) => fromMs <= atMs && atMs < toMs)

/** Does nothing for a while, and returns that period. */
export async function rest({ signal }: Trial, seconds: number): Promise<Period> {
  const fromMs = Date.now()
  await sleep(1000 * seconds, undefined, { signal })
  return { fromMs, toMs: Date.now() }
}

/** @throws MeridianError UNAVAILABLE if the condition is still false after two minutes */
export async function until(
  { signal }: Trial,
  what: string,
  holds: () => Promise<boolean>,
  everyMs = 200,
): Promise<void> {
  if (!(await pollUntil(holds, Boolean, { clock: systemClock, signal, everyMs, limitMs: 120_000 })))
    throw new MeridianError('UNAVAILABLE', `gave up waiting for ${what}`)
}
