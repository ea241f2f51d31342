import { MeridianError } from '@meridian/topology'
import { value } from '../../../db/connection.ts'
import { digestOfTables, tableDigests } from '../../drift.ts'
import { holdersSql, isUndecided, LOGIN_LOCKS, readRecord } from '../../run/record.ts'
import type { SchemaContext, Version } from './context.ts'

// Keeps the two ways of changing a schema from interfering. `meridian schema run` gives a migration tool an endpoint, the
// migration login, which runs the tool's transactions directly in all databases. A rollout has each database's agent (its
// managing process) check and record a numbered schema version. A run ends with such a rollout, of a version without steps.
//
// The agent calls these functions before it checks or records a version.

const POLL_EVERY_MS = 100

/**
 * Waits until no migration login changes this database, and its last transaction has ended here. A login holds the advisory
 * lock `changes` from its first change on. Its record in `meridian.migration` is undecided until it is committed or undone.
 */
export async function awaitLogin({ db, clock, signal, note }: SchemaContext): Promise<void> {
  for (; ; await clock.sleep(POLL_EVERY_MS, signal)) {
    if ((await value(db, holdersSql(LOGIN_LOCKS.changes))) !== undefined) note('is being changed by `schema run`')
    else if (isUndecided(await readRecord(db))) note('waits for the outcome of a migration of `schema run`')
    else return
  }
}

/**
 * Whether the agent may skip the check of a version that has no steps. That check compares this database's tables with those of
 * all others, which takes eight round trips.
 *
 * @param hints what `schema run` has attached to its rollout. `run` is `hold` if the rollout only keeps other changes away, and
 *   never becomes a version. `tables` is the digest of the table definitions that the login has found in every database.
 */
export async function needsNoCheck(
  { db }: SchemaContext,
  { plan }: Version,
  hints: Readonly<Partial<Record<string, string>>>,
): Promise<boolean> {
  if (plan.steps.length > 0 || hints['run'] === undefined) return false
  return hints['run'] === 'hold' || hints['tables'] === digestOfTables(await tableDigests(db))
}

/**
 * Checks that this database has committed every transaction of a version that `schema run` has made. Such a version has no
 * steps to apply. Each transaction raises the database's counter `freezes`, and the plan has the value that it must have reached.
 * Waits while the agent can still replay a missed transaction: a record in the state `prepared` has its statements.
 *
 * @throws MeridianError VERSION_MISMATCH if the database lacks a transaction for good, as after a restore
 */
export async function assertHasRun(context: SchemaContext, { plan }: Version): Promise<void> {
  const { db, clock, signal, note } = context
  if (plan.freezes === undefined) return
  while (((await value<number>(db, 'select freezes from meridian.schema')) ?? 0) < plan.freezes) {
    // The counter is tested again, because the replay may have committed since the last query.
    const isDue = await value(
      db,
      `select true from meridian.schema where freezes >= $1 or exists (select from meridian.migration where state = 'prepared')`,
      [plan.freezes],
    )
    if (isDue === undefined)
      throw new MeridianError(
        'VERSION_MISMATCH',
        `it lacks the migrations of ${plan.label}, which no agent can repeat. Restore a later backup, or make it anew from the schema of another database`,
      )
    note('repeats a migration of `schema run`')
    await clock.sleep(POLL_EVERY_MS, signal)
  }
}
