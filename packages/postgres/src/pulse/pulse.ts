import type { Clock } from '@meridian/loop'
import type { Database } from '../db/connection.ts'
import { INPUTS } from '../stored/sql/pulse-sql.ts'
import type { InputName } from '../stored/sql/pulse-sql.ts'

// The agent's one poll for changes in its database. Each heartbeat also returns digests of what the agent's watches
// read (their inputs), and a watch runs only when one of its digests has changed.
//
// Example: `ALTER TABLE orders DISABLE TRIGGER ALL` gives rows of `pg_trigger` a new `xmin`. The next heartbeat returns
// another digest for the input `catalog`, and the watch of the tables runs and enables the triggers again.

/** The average time between two heartbeats. */
export const PULSE_EVERY_MS = 200
/** An expensive input, as with thousands of tables, is read after this many times its duration, up to a limit. */
const SLOW_INPUT = { factor: 50, everyMsMax: 2_000 }
/** The shortest of this many durations counts, because a longer one has only met a busy machine. */
const DURATIONS_KEPT = 5

/** The result of `meridian.pulse`. A null value means that the watches must run. */
export type Reading = Partial<Record<InputName, readonly [value: string | null, tookMs: number]>>

interface Known {
  readonly value: string | null
  /** Counts the changes of the value. */
  readonly version: number
  /** When the statement began that has read the value. */
  readonly atMs: number
  readonly durationsMs: readonly number[]
}

const NAMES = Object.keys(INPUTS) as InputName[]

/** Reads inputs without writing a heartbeat. */
export async function readInputs(db: Database, names: readonly InputName[]): Promise<Reading> {
  const query = { name: 'meridian pulse', text: 'select meridian.pulse($1)', values: [names] }
  return (await db.query<{ pulse: Reading }>(query)).rows[0]?.pulse ?? {}
}

/** Decides which inputs are due, and remembers their values. */
export class Pulse {
  /** When the last reading ended. */
  readAtMs = -Infinity
  readonly #clock: Clock
  readonly #known = new Map<InputName, Known>()
  readonly #listeners: ((reading: Reading) => void)[] = []

  constructor(clock: Clock) {
    this.#clock = clock
  }

  onReading(listener: (reading: Reading) => void): void {
    this.#listeners.push(listener)
  }

  /** A number that rises with each change of one of these inputs. */
  versionOf(names: readonly InputName[]): number {
    return names.reduce((sum, name) => sum + (this.#known.get(name)?.version ?? 0), 0)
  }

  hasReadSince(names: readonly InputName[], sinceMs: number): boolean {
    return names.every((name) => (this.#known.get(name)?.atMs ?? -Infinity) > sinceMs)
  }

  /** Reads the inputs that are due. An input that `query` does not return counts as changed. */
  async read(query: (names: readonly InputName[]) => Promise<Reading>): Promise<void> {
    const atMs = this.#clock.nowMs()
    // An input is read now if the next heartbeat would be too late for it.
    const due = NAMES.filter((name) => this.#dueMs(name) < atMs + PULSE_EVERY_MS)
    const reading = await query(due)
    for (const name of due) {
      const [[value, tookMs], before] = [reading[name] ?? [null, 0], this.#known.get(name)]
      const version = (before?.version ?? 0) + Number(value === null || value !== before?.value)
      const durationsMs = [...(before?.durationsMs ?? [0]), value === null ? 0 : tookMs].slice(-DURATIONS_KEPT)
      this.#known.set(name, { value, version, atMs, durationsMs })
    }
    this.readAtMs = this.#clock.nowMs()
    for (const listener of this.#listeners) listener(reading)
  }

  #dueMs(name: InputName): number {
    const known = this.#known.get(name)
    if (known === undefined) return -Infinity
    const affordableMs = Math.min(SLOW_INPUT.everyMsMax, SLOW_INPUT.factor * Math.min(...known.durationsMs))
    return known.atMs + Math.max(INPUTS[name].everyMs, affordableMs)
  }
}
