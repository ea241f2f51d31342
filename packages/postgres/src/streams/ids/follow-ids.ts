import type { Clock } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import { transaction, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import type { Connections } from '../../db/connections.ts'
import type { Watch } from '../../pulse/watch.ts'
import { MIGRATION_PAUSES } from '../../stored/sql/migration-sql.ts'
import { isLockFailure, LOCK_TIMEOUT } from '../../stored/table-locks.ts'
import { skipValues, jump, readIdSequences, stepsTo, whyStuck } from './id-sequences.ts'

const POLL_EVERY_MS = 1_000
/** Unchanged values are reported again after this many ms, so that new subscribers get them. */
const REPORT_AGAIN_MS = 10_000
/** A sequence that lags by fewer steps is advanced only when this database opens a range. */
const STEPS_MIN = 1_000n
/** The most calls of `nextval` for one sequence in one poll. */
const STEPS_MAX = 200_000n

/**
 * Publishes the sequence values, if this database owns a range and has passed the check for a restore (`resumed`). After a loss of
 * commits it first skips their ids, because its report replaces the one from which it learns of them.
 */
const REPORT_IDS = `select meridian.tell_ids(), meridian.durable() from meridian.boot where ended_ms is null and standing = 'resumed'
  and exists (select from meridian.copy where document ->> 'state' = 'leading') and (select ids_unseen_ms is null from meridian.restore)`

/**
 * Keeps this database's sequences close to those of the other regions. Before it takes a tenant over, a database must
 * advance its sequences past the former owner's, so that the tenant's ids keep rising. Writes are paused then, so the
 * agent does most of that work here, in the background. About once a second it publishes its own values through
 * replication, and catches up with the values that others have reported.
 */
export class IdFollower {
  /** A message with a remedy for each sequence that cannot be advanced. */
  notes: readonly string[] = []
  readonly #clock: Clock
  #isPaused = false
  #lastReport = { atMs: -Infinity, values: '' }

  constructor(clock: Clock) {
    this.#clock = clock
  }

  watchOf(connections: Connections): Watch {
    return {
      name: 'the ids of other regions',
      inputs: ['catalog', 'sequences', 'reportedIds', 'migration'],
      startsLater: true,
      pauseMs: () => POLL_EVERY_MS,
      recheckMs: REPORT_AGAIN_MS,
      poll: async (signal) => {
        try {
          await connections.use((db) => this.poll(db))
          return this.#isPaused ? 'unfinished' : 'settled'
        } catch (error) {
          signal.throwIfAborted()
          if (!isLockFailure(error)) this.notes = [`the sequences cannot follow other regions: ${messageOf(error)}`]
          return 'unfinished'
        }
      },
    }
  }

  /** Runs one round. @returns the notes */
  async poll(db: Database): Promise<readonly string[]> {
    const atMs = this.#clock.nowMs()
    this.#isPaused = (await value(db, `select ${MIGRATION_PAUSES}`)) === true
    if (this.#isPaused) return this.notes
    const withLockTimeout = <T>(work: () => Promise<T>): Promise<T> =>
      transaction(db, work, { lock_timeout: LOCK_TIMEOUT })
    const sequences = await withLockTimeout(() => readIdSequences(db))
    const values = sequences.map(({ next }) => next).join()
    const isDue = values !== this.#lastReport.values || atMs > this.#lastReport.atMs + REPORT_AGAIN_MS
    if (isDue && sequences.length > 0) {
      await db.query(REPORT_IDS)
      this.#lastReport = { atMs, values }
    }
    const notes: string[] = []
    for (const sequence of sequences) {
      const { reported, cache } = sequence
      if (reported === undefined) continue
      const [steps, why] = [stepsTo(sequence, reported), whyStuck(sequence, reported)]
      if (why !== undefined) notes.push(why)
      // `nextval` fills a whole cache, and so overshoots its goal. The databases would chase each other if they followed that.
      if (why !== undefined || steps < STEPS_MIN + cache) continue
      // Close a large gap by `setval` (`jump`), which needs a lock. Otherwise, or if that fails, call `nextval`.
      if (steps <= STEPS_MAX || !(await jump(db, sequence, reported)))
        await withLockTimeout(() => skipValues(db, sequence, reported, STEPS_MAX))
    }
    this.notes = notes
    return notes
  }
}
