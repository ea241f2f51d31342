import { setTimeout as delay } from 'node:timers/promises'
import { MeridianError, waitMsOf } from '@meridian/topology'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { GID_PREFIX } from '../mixed/protocol.ts'
import { waitSql } from '../wait-sql.ts'
import { DRAINED_LOCKS, PROXY_LOCKS, SHARED_LOCKS } from './locks.ts'
import type { FenceMirror, ShardRow } from './mirror.ts'
import { READ_LEASE } from './read-lease.ts'
import { heldLocks, writersOf } from './writers.ts'
import type { HeldLock } from './writers.ts'
import { overdue } from './writing-ms.ts'

// Waits until nobody uses a frozen shard: a range of tenants that admits no new writers, as before a move to another
// region. Otherwise a running transaction could commit rows that the new owner never gets, or a proxy could return stale
// rows.
//
// The agent (the process that manages the database) runs these steps through `fence.ts`:
//
// 1. Before the freeze, `giveNotice` lets the transactions finish that proxies are running.
// 2. After it, `drain` waits for the remaining writers, which hold shared advisory locks. They get a grace period, then their proxies
//    are asked to roll them back, and then their backends are terminated.
// 3. `drain` then recalls the read leases, by NOTIFY. A read lease is a proxy's short permission to answer reads from a shard.
//
// Locks and notifications identify a shard by a number, its opening. A proxy shows by advisory locks of its own which notification it
// has confirmed last (`PROXY_LOCKS`), and which shards it has stopped reading (`DRAINED_LOCKS`). A `HeldLock` is a row of
// `pg_locks`: `kind` is its first key, such as these constants, and `key` its second, here the number of the notification or the
// opening. `pid` is null for a prepared transaction. A `FenceMirror` is the agent's cache of this database's shards.

export interface DrainOptions {
  /** How long running transactions may go on before their sessions are ended. Default 2 s. */
  readonly graceMs?: number | undefined
  /** Proxies keep their read leases. Only for a freeze after which no other database may open the shard. */
  readonly keepsReaders?: boolean
  /** Aborts the wait with an error. The shards may then be frozen, although they still have writers. */
  readonly signal?: AbortSignal
  /** Writers that have used up their grace period before the freeze. */
  readonly spent?: readonly HeldLock[]
}

/**
 * Proxies hold new transactions back once the cluster announces a freeze. A running one shows in `pg_locks` as a writer only from
 * its first write on, so it gets this long to make that write.
 */
const NOTICE_MS = 100
const GRACE_MS = 2_000
/** Before a freeze: each time a writer has been awaited for this long, the proxies let their waiting transactions start. */
const ROUND_MS = 400
/** After the grace: how long a proxy gets to roll a transaction back. */
const ABORT_MS = 1_000
/** How long terminated backends get to release their locks, in each of at most `TERMINATIONS_MAX` rounds. */
const TERMINATION_MS = 500
const TERMINATIONS_MAX = 20
const POLL_EVERY_MS_MAX = 25

/**
 * Before a freeze, lets the transactions finish that proxies run in these open shards. The proxies make new transactions wait, which
 * can cause a deadlock. Example: a job updates a row, and writes an audit record on a second connection before it commits. So while
 * a writer stays open, the proxies are asked now and then to let the waiting transactions start.
 *
 * @returns the writers that have been open for the whole grace period
 */
export async function giveNotice(
  db: Database,
  fence: FenceMirror,
  shards: readonly ShardRow[],
  { graceMs = GRACE_MS, signal }: DrainOptions,
): Promise<HeldLock[]> {
  // A prepared transaction needs no further connection.
  const readWriters = async (): Promise<HeldLock[]> =>
    [...(await writersOf(db, fence, shards)).keys()].filter(({ pid }) => pid !== null)
  // There is nothing to wait for if every proxy reports within `NOTICE_MS` that it has stopped using the shards.
  if (shards.length === 0 || (await awaitLocks(db, readersOf(shards), NOTICE_MS, signal)).length === 0) return []
  const endMs = performance.now() + graceMs
  const first = await readWriters()
  // An overdue writer is abandoned or very old, and `drain` ends it at once. Waiting for it here would use up the caller's time, so
  // that the caller would abort every freeze.
  if (signal !== undefined && (await overdue(db, first)).length > 0) return []
  let isLastRound = false
  for (let writers = first; writers.length > 0; writers = await readWriters()) {
    const left = await awaitLocks(db, locksOf(writers), ROUND_MS, signal)
    if (left.length === 0 && isLastRound) break
    // Another running transaction may have made its first write during this round. Only one more round looks for such writers,
    // because sessions that bypass the proxies bring new ones all the time.
    isLastRound = left.length === 0
    if (isLastRound) continue
    // Only the writers that were there from the start have had the whole grace period.
    if (performance.now() >= endMs) return locksOf(first)(left)
    // Asks the proxies to start their waiting transactions.
    await db.query(READ_LEASE.admitSql)
    await awaitProxies(db, ROUND_MS)
    signal?.throwIfAborted()
    await delay(NOTICE_MS)
  }
  return []
}

/**
 * SQL to follow SELECT or PERFORM, which asks the proxies to confirm a new number `n`. Notifications arrive in order, so a proxy that
 * confirms this number or a higher one has received all earlier notifications.
 */
const ASK_TO_CONFIRM = `n::integer, pg_notify('${READ_LEASE.channel}', 'confirm ' || n) from nextval('meridian.recalls') n`

/**
 * Waits until all proxies have received the earlier notifications, or `waitMs` has passed. It takes one round trip, and must
 * run outside a transaction.
 */
export async function awaitProxies(db: Database, waitMs: number): Promise<void> {
  // `late` finds the proxies that have not confirmed the new number. `waitSql` runs its last argument, and then polls in the
  // server.
  const late = `select from pg_locks where ${SHARED_LOCKS} and classid = ${PROXY_LOCKS} and objid::int8 < currval('meridian.recalls')`
  await db.query(waitSql(`not exists (${late})`, waitMs, `perform ${ASK_TO_CONFIRM}; commit;`))
}

/** Whether all prepared transactions of this database are Meridian's own. */
const ONLY_MIXED_PREPARED = `select every(starts_with(gid, '${GID_PREFIX}')) from pg_prepared_xacts where database = current_database()`

/**
 * Waits for the writers of shards that admit no new ones, and ends the read leases.
 *
 * @param staysOwner the shards reopen in this database, as after a restart. Meridian's own prepared transactions, which write global
 *   rows (rows without a tenant) for another region, are then not awaited. So the shards reopen even if that region is unreachable.
 * @returns how many sessions it had to end
 */
export async function drain(
  db: Database,
  fence: FenceMirror,
  shards: readonly ShardRow[],
  options: DrainOptions,
  staysOwner = false,
): Promise<number> {
  if (shards.length === 0) return 0
  let writers = [...(await writersOf(db, fence, shards)).keys()]
  if (staysOwner && writers.length > 0 && (await value<boolean>(db, ONLY_MIXED_PREPARED)) === true)
    writers = writers.filter(({ pid }) => pid !== null)
  // A caller with a signal may abort before the grace period ends. So writers that are abandoned or very old (overdue) are
  // ended first, without a grace period.
  const late = [...(options.spent ?? []), ...(options.signal ? await overdue(db, writers) : [])]
  let ended = await endWriters(db, late, { graceMs: 0 })
  ended += await endWriters(db, writers, options)
  if (options.keepsReaders !== true) await recall(db, shards, options)
  return ended
}

type LockFilter = (locks: readonly HeldLock[]) => HeldLock[]

/**
 * Polls `pg_locks` until the chosen locks are released or `waitMs` has passed. Requesting the locks would block other
 * tenants.
 * @returns the locks that are still held
 */
async function awaitLocks(db: Database, choose: LockFilter, waitMs: number, signal?: AbortSignal): Promise<HeldLock[]> {
  for (const startMs = performance.now(); ;) {
    const waitedMs = performance.now() - startMs
    const held = choose(await heldLocks(db))
    signal?.throwIfAborted()
    if (held.length === 0 || waitedMs >= waitMs) return held
    await delay(Math.min(1 + waitedMs / 10, POLL_EVERY_MS_MAX))
  }
}

/** The locks that these writers still hold. */
function locksOf(writers: readonly HeldLock[]): LockFilter {
  // A transaction that is prepared meanwhile keeps its locks, but loses its process ID and virtual transaction ID.
  const nameOf = ({ kind, key, pid, transaction }: HeldLock): string => `${kind} ${key} ${pid && transaction}`
  const names = new Set(writers.flatMap((lock) => [nameOf(lock), nameOf({ ...lock, pid: null })]))
  return (locks) => locks.filter((lock) => names.has(nameOf(lock)))
}

/** Waits for the writers, then has their proxies roll them back, then terminates the rest. Returns the number of terminated ones. */
async function endWriters(
  db: Database,
  writers: readonly HeldLock[],
  { graceMs = GRACE_MS, signal }: DrainOptions,
): Promise<number> {
  if (writers.length === 0) return 0
  const choose = locksOf(writers)
  const pidsLeftAfter = async (waitMs: number): Promise<(number | null)[]> => {
    const held = await awaitLocks(db, choose, waitMs, signal)
    return [...new Set(held.map(({ pid }) => pid))]
  }
  let pids = await pidsLeftAfter(graceMs)
  if (pids.length > 0 && (await heldLocks(db)).some(({ kind }) => kind === PROXY_LOCKS)) {
    // If a proxy rolls the transaction back, its client gets the retryable SQLSTATE 40001.
    await notify(
      db,
      'abort',
      pids.filter((pid) => pid !== null),
    )
    pids = await pidsLeftAfter(ABORT_MS)
  }
  const ended = new Set<number>()
  for (let round = 0; pids.length > 0; round++) {
    // Only a superuser may end the session of a superuser.
    const holders = await rows<{ pid: number; ended: boolean | null }>(
      db,
      `select pid, case when not rolsuper or current_setting('is_superuser')::boolean then pg_terminate_backend(pid) end as ended
       from pg_stat_activity left join pg_roles on pg_roles.oid = usesysid where pid = any($1)`,
      [pids],
    )
    for (const holder of holders) if (holder.ended === true) ended.add(holder.pid)
    // A null pid is a prepared transaction, and a null `ended` is a superuser's session. This role can end neither.
    const isStuck = pids.includes(null) || holders.some((holder) => holder.ended === null)
    if (round === TERMINATIONS_MAX || (round > 0 && isStuck)) {
      const who = pids.map((pid) => (pid === null ? 'a prepared transaction' : `process ${pid}`))
      throw new MeridianError(
        'RANGE_BUSY',
        `the freeze waits for ${who.join(', ')}, which it cannot end. End it by hand`,
      )
    }
    pids = await pidsLeftAfter(TERMINATION_MS)
  }
  return ended.size
}

/**
 * The locks of proxies that may have a read lease on one of the shards, because they have not reported all of them as drained.
 */
function readersOf(shards: readonly ShardRow[]): LockFilter {
  const openings = new Set(shards.map(({ opening }) => opening))
  return (locks) => {
    const reports = locks.filter(({ kind, key }) => kind === DRAINED_LOCKS && openings.has(key))
    return locks.filter(
      ({ kind, pid }) => kind === PROXY_LOCKS && reports.filter((report) => report.pid === pid).length < openings.size,
    )
  }
}

/**
 * Asks the proxies to give up their read leases on the shards, and waits until all have confirmed or the leases have
 * expired.
 */
async function recall(db: Database, shards: readonly ShardRow[], { signal }: DrainOptions): Promise<void> {
  const choose = readersOf(shards)
  const readers = choose(await heldLocks(db))
  if (readers.length === 0) return
  await notify(
    db,
    'release',
    shards.map(({ opening }) => opening),
  )
  // Unlike in `awaitProxies`, a proxy's report that the shards are drained also ends the wait, and so does the signal.
  const number = (await value<number>(db, `select ${ASK_TO_CONFIRM}`)) ?? Infinity
  const unconfirmed: LockFilter = (locks) =>
    choose(locks).filter(({ pid, key }) => key < number && readers.some((reader) => reader.pid === pid))
  // `waitMsOf` adds a margin for clock drift to the length of a read lease.
  await awaitLocks(db, unconfirmed, waitMsOf(READ_LEASE.ms), signal)
}

async function notify(db: Database, order: string, numbers: readonly number[]): Promise<void> {
  await db.query(`select count(pg_notify($1, $2::text || ' ' || n)) from unnest($3::bigint[]) n`, [
    READ_LEASE.channel,
    order,
    numbers,
  ])
}
