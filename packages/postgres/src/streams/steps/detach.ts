import { isLockTimeout, rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { durably } from '../../stored/durably.ts'
import { readOverview } from '../../stored/observe.ts'
import { originProgressSql } from '../../stored/own-writes.ts'
import { stopSubscription } from '../../stored/remove-streams.ts'
import { streamLock } from '../../stored/sql/guard-sql.ts'
import { hasStream, isDoubted, markOf, positionOf, streamOf } from '../../stored/state-queries.ts'
import type {
  Copy,
  DatabaseState,
  Overview,
  Ownership,
  Position,
  StillCopy,
  StreamCopy,
  WorkerRestart,
} from '../../stored/state.ts'
import { storeCopies, voided } from './copies.ts'

// Stops the replication of some key ranges at an exact LSN, while their stream (subscription) goes on for the others.
// The agent does this for a failover, after a row that cannot be applied, and when a range leaves this standby.
//
// A copy is the record of this database's rows of a range. A replica trigger skips incoming rows unless their copy
// names that stream, so changing the record is enough. A complete copy becomes `sealed`, and an incomplete one `void`,
// or given up.

/** An apply worker that stays in one transaction for longer than this is stopped. */
const LOCK_TIMEOUT = '1s'

/** The LSN of the source up to which the stream has applied. The first copy of a table may have gone further than the worker. */
export async function appliedLsn(db: Database, stream: string): Promise<number | undefined> {
  return value<number>(
    db,
    `select (greatest(${await originProgressSql(db, 's.oid')}, (select max(srsublsn) from pg_subscription_rel where srsubid = s.oid)) - '0/0')::float8
     from pg_subscription s where subname = $1 and subdbid = (select oid from pg_database where datname = current_database())`,
    [stream],
  )
}

/** How much of its source's WAL a stream has applied. */
export interface Progress {
  readonly lsn: number | undefined
  /** The restarts of the apply worker since the last mark, in the order of their LSNs. */
  readonly restarts: readonly WorkerRestart[]
}

/** Reads the progress of a stream. Call it while the apply worker is stopped, or waits for the stream's lock. */
export async function progressOf(db: Database, stream: string): Promise<Progress> {
  const lsn = await appliedLsn(db, stream)
  const restarts = await rows<WorkerRestart>(
    db,
    `select from_lsn::float8 as "fromLsn", coalesce(to_lsn, $2)::float8 as "toLsn" from meridian.worker_restart
     where stream = $1 and from_lsn < $2 order by from_lsn`,
    [stream, lsn ?? 0],
  )
  return { lsn, restarts }
}

/**
 * The exact position of a copy whose stream has made this progress. It is `doubted` if the rows may lack earlier commits,
 * and `differs` if they were found to differ from the owner's.
 */
export const reachedBy = (state: Overview, copy: StreamCopy, { lsn, restarts }: Progress): Position => ({
  ...positionOf(state, copy),
  ...(lsn !== undefined && { lsn }),
  ...(restarts.length > 0 && { restarts }),
  ...((lsn === undefined || isDoubted(state, copy) || isUnmarkedSinceRestore(state, copy)) && { doubted: true }),
  ...(copy.unproven?.difference !== undefined && { differs: true }),
})

export function sealed({ stream: _stream, source: _source, ...copy }: StreamCopy, position: Position): StillCopy {
  return { ...copy, state: 'sealed', position }
}

/**
 * Gives up a copy that has a stream, and records its position: even unfinished rows may be the last copy, if their source
 * is restored. A `fetching` copy is a new owner's initial copy. Its source may have taken writes again, so `differs` has
 * its rows compared before they are deleted.
 */
export const givenUp = (copy: StreamCopy, at: Position): Copy =>
  voided(copy, copy.state === 'fetching' ? { ...copy.position, differs: true } : at)

/** Gives up a copy that has no stream. Its writes that the quarantine lists need not exist anywhere else. */
export const stillGivenUp = (copy: StillCopy | Ownership): Copy =>
  voided(copy, ('listedAfter' in copy && copy.listedAfter) || copy.position)

/** What a copy is without its stream. */
export const detached = (copy: StreamCopy, at: Position): Copy =>
  copy.state === 'following' ? sealed(copy, at) : givenUp(copy, at)

/**
 * The result of the step `seal-copy`. That step is also planned for a finished initial copy that may be the last one. The
 * source has never confirmed that such a copy is complete, so its position is doubted.
 */
export const sealedAsPlanned = (copy: StreamCopy, at: Position): Copy =>
  copy.state === 'copying' ? sealed(copy, { ...at, doubted: true }) : detached(copy, at)

/** Replaces copies between two transactions of their apply workers. The commit also flushes what the workers have applied. */
export async function detach(
  db: Database,
  seen: DatabaseState,
  copies: readonly StreamCopy[],
  next: (copy: StreamCopy, at: Position) => Copy = detached,
): Promise<void> {
  for (const [stream, some] of Map.groupBy(copies, (copy) => copy.stream)) {
    const replace = async (): Promise<void> => {
      await db.query(`select pg_advisory_xact_lock(${streamLock('$1')}), set_config('lock_timeout', '0', true)`, [
        stream,
      ])
      const [state, progress] = [await readOverview(db), await progressOf(db, stream)]
      const tables = streamOf(state, stream)?.tables ?? ''
      await storeCopies(
        db,
        seen,
        some.map((copy) => next({ ...copy, tables }, reachedBy(state, copy, progress))),
      )
    }
    try {
      await durably(db, replace, { lock_timeout: LOCK_TIMEOUT })
    } catch (error) {
      if (!isLockTimeout(error)) throw error
      await stopSubscription(db, stream)
      await durably(db, replace)
    }
  }
}

/** Detaches copies for a failover, and disables their subscriptions until it is safe for them to confirm more WAL. */
export async function seal(db: Database, seen: DatabaseState, copies: readonly StreamCopy[]): Promise<void> {
  for (const stream of new Set(copies.map((copy) => copy.stream))) await stopSubscription(db, stream)
  await detach(db, seen, copies, sealedAsPlanned)
}

/** Gives copies up, with or without a stream, so that their rows may be deleted. */
export async function abandon(db: Database, seen: DatabaseState, copies: readonly Copy[]): Promise<void> {
  await detach(db, seen, copies.filter(hasStream), givenUp)
  const still = copies.flatMap((copy) => (copy.state === 'void' || hasStream(copy) ? [] : [stillGivenUp(copy)]))
  if (still.length > 0) await durably(db, () => storeCopies(db, seen, still))
}

/**
 * The allowance for clock skew between the source's last mark (heartbeat row) and the end of a boot, one run of this
 * server.
 */
const BOOT_END_MARGIN_MS = 2_000

/**
 * Whether this database was restored from a backup, and the copy's stream has delivered no mark since. The stream may have
 * skipped transactions and applied later ones, and only its next mark would show that.
 */
function isUnmarkedSinceRestore(state: Overview, { stream }: StreamCopy): boolean {
  const markedMs = markOf(state, stream)?.wallMs ?? Infinity
  return state.boots.some(
    ({ endedMs, endedLsn }) => endedLsn !== null && markedMs <= (endedMs ?? 0) + BOOT_END_MARGIN_MS,
  )
}
