import { setTimeout as delay } from 'node:timers/promises'
import { MeridianError } from '@meridian/topology'
import { isLockTimeout, rows, transaction } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { awaitVacuumSql } from '../../stored/table-locks.ts'

// Runs the DDL of `meridian postgres install` and `uninstall` without stalling the application. An ALTER TABLE that waits
// behind a long transaction would block all later writers. So each step waits only briefly for its locks, and is retried
// until a deadline.

/** One transaction of `install` or `uninstall`, unless it says otherwise. */
export interface Step {
  readonly title: string
  readonly sql: string
  /** The quoted name of the application's table that the step locks. */
  readonly locks?: string
  /** The step runs outside a transaction, and its waits block no writes, as with CREATE INDEX CONCURRENTLY. */
  readonly isConcurrent?: boolean
  /** Generates smaller steps that run instead of this one. `sql` then only shows the user what they do. */
  readonly parts?: (db: Database) => AsyncIterable<Step>
}

export interface StepOptions {
  /** How long one step tries to get its locks. Default 60 s. */
  readonly timeoutMs?: number
  readonly onStep?: (step: Step) => void
}

const TIMEOUT_MS = 60_000
/** Writers queue behind a lock that we wait for, so this is their longest delay. It is far below `deadlock_timeout`. */
const LOCK_TIMEOUT = '100ms'
/**
 * How long a step first waits for the lock that autovacuum holds. This is longer than `deadlock_timeout`, after which
 * autovacuum gives way. Reads and writes do not queue behind this lock mode.
 */
const VACUUM_WAIT_MS = 3_000
const PAUSE_MS = 200

/**
 * Runs the steps in order.
 *
 * @throws MeridianError UNAVAILABLE if a table stays locked. The earlier steps stay committed
 */
export async function runSteps(db: Database, steps: readonly Step[], options: StepOptions = {}): Promise<void> {
  const { timeoutMs = TIMEOUT_MS, onStep } = options
  for (const step of steps) {
    let last = ''
    for await (const part of step.parts?.(db) ?? [step]) {
      await (part.isConcurrent === true ? runConcurrently : runBriefly)(db, part, Math.max(1, Math.ceil(timeoutMs)))
      if (part.title !== last) onStep?.(part)
      last = part.title
    }
  }
}

async function runBriefly(db: Database, step: Step, timeoutMs: number): Promise<void> {
  const deadline = performance.now() + timeoutMs
  const run = async (): Promise<void> => {
    if (step.locks !== undefined) {
      await db.query(`set local lock_timeout = ${Math.min(VACUUM_WAIT_MS, timeoutMs)};
        ${awaitVacuumSql(step.locks)} set local lock_timeout = '${LOCK_TIMEOUT}'`)
    }
    await db.query(step.sql)
  }
  for (;;) {
    try {
      return await transaction(db, run, { lock_timeout: LOCK_TIMEOUT })
    } catch (error) {
      if (!isLockTimeout(error)) throw error
    }
    if (performance.now() >= deadline) throw await stillLocked(db, step)
    await delay(PAUSE_MS)
  }
}

async function runConcurrently(db: Database, step: Step, timeoutMs: number): Promise<void> {
  await db.query(`set lock_timeout = ${Math.min(timeoutMs, 2 ** 31 - 1)}`)
  try {
    await db.query(step.sql)
  } catch (error) {
    throw isLockTimeout(error) ? await stillLocked(db, step) : error
  } finally {
    // On a broken connection the first error is the one to report.
    await db.query('reset lock_timeout').catch(() => {})
  }
}

async function stillLocked(db: Database, step: Step): Promise<MeridianError> {
  const holders = await rows<{ pid: number }>(
    db,
    `select distinct pid from pg_locks where granted and pid is not null
       and (relation = to_regclass($1) or relation in (select relid from pg_partition_tree(to_regclass($1))))
       and database = (select oid from pg_database where datname = current_database()) order by 1 limit 10`,
    [step.locks],
  )
  const who = holders.length === 0 ? 'another transaction' : `process ${holders.map(({ pid }) => pid).join(', ')}`
  return new MeridianError(
    'UNAVAILABLE',
    `cannot ${step.title}: ${who} holds a lock. End long transactions (see pg_stat_activity), and run the command again`,
  )
}
