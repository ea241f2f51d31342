import type { Clock } from '@meridian/loop'
import { transaction, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { MIGRATION_PAUSES } from '../../stored/sql/migration-sql.ts'
import { LOCK_TIMEOUT } from '../../stored/table-locks.ts'
import { draw, jump, readIdSequences, stepsTo, whyStuck } from './id-sequences.ts'

const LOOK_EVERY_MS = 1_000
/** Unchanged values are reported again after this many ms, so that new subscribers get them. */
const AGAIN_MS = 10_000
/** A sequence that lags by fewer steps is advanced only when this database opens a range. */
const STEPS_MIN = 1_000n
/** The most calls of `nextval` for one sequence in one poll. */
const STEPS_MAX = 200_000n

const TELL = `select meridian.tell_ids(), meridian.durable() from meridian.boot where ended_ms is null and standing = 'resumed'
  and exists (select from meridian.copy where document ->> 'state' = 'leading')`

/** Keeps the sequences near those of all other owners, so that little is left to do while a range is closed. */
export class IdFollower {
  readonly #clock: Clock
  #looked = { atMs: -Infinity, notes: [] as readonly string[] }
  #told = { atMs: -Infinity, values: '' }

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** @returns the sequences that cannot follow, with the remedy */
  async look(db: Database): Promise<readonly string[]> {
    const atMs = this.#clock.nowMs()
    if (atMs < this.#looked.atMs + LOOK_EVERY_MS || (await value(db, `select ${MIGRATION_PAUSES}`)) === true)
      return this.#looked.notes
    const briefly = <T>(work: () => Promise<T>): Promise<T> => transaction(db, work, { lock_timeout: LOCK_TIMEOUT })
    const sequences = await briefly(() => readIdSequences(db))
    const values = sequences.map(({ next }) => next).join()
    const isDue = values !== this.#told.values || atMs > this.#told.atMs + AGAIN_MS
    if (isDue && sequences.length > 0) {
      await db.query(TELL)
      this.#told = { atMs, values }
    }
    const notes: string[] = []
    for (const sequence of sequences) {
      const { told, cache } = sequence
      if (told === undefined) continue
      const [steps, why] = [stepsTo(sequence, told), whyStuck(sequence, told)]
      if (why !== undefined) notes.push(why)
      // `nextval` fills a whole cache, and so overshoots its goal. The databases would chase each other if they followed that.
      if (why !== undefined || steps < STEPS_MIN + cache) continue
      if (steps <= STEPS_MAX || !(await jump(db, sequence, told)))
        await briefly(() => draw(db, sequence, told, STEPS_MAX))
    }
    this.#looked = { atMs, notes }
    return notes
  }
}
