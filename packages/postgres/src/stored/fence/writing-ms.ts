import type { ShardId } from '@meridian/topology'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { readFence } from './change.ts'
import { writersOf } from './writers.ts'
import type { HeldLock } from './writers.ts'

// Measures how long running transactions have been writing to each shard (a range of tenants). A move freezes a shard: it
// refuses new writers, and soon terminates running ones. With these ages, a move can wait for a long transaction first.

/** A transaction that has been idle for this long is not about to end. */
const ABANDONED_MS = 5_000
/**
 * The age from which a writer is overdue. An estimated age ends here, because a role without `pg_read_all_stats` cannot
 * distinguish an idle transaction with a snapshot from a busy one.
 */
const GUESSED_MS_MAX = 30_000

/** When each transaction was seen first, last busy, and last. Ages are estimated from this if PostgreSQL hides `xact_start`. */
const sightings = new Map<string, { firstMs: number; busyMs: number; lastMs: number }>()

/** For shards whose freeze would have to wait: the age of the oldest transaction that is still at work. */
export async function writingMs(db: Database): Promise<Map<ShardId, number>> {
  const fence = await readFence(db)
  const writers = Map.groupBy(await writersOf(db, fence, fence.shards), ([{ pid }]) => pid)
  const ages = new Map<ShardId, number>()
  // A prepared transaction has no process, and no freeze can end it. It would hold up all shards of a shared freeze.
  for (const [pid, ageMs] of (await agesOf(db, [...writers.keys()])).set(null, GUESSED_MS_MAX)) {
    if (ageMs === undefined) continue
    for (const [, shards] of writers.get(pid) ?? [])
      for (const { id } of shards) ages.set(id, Math.max(ageMs, ages.get(id) ?? 0))
  }
  return ages
}

/** The writers that a move no longer waits for, because they are abandoned or too old. */
export async function overdue(db: Database, writers: readonly HeldLock[]): Promise<HeldLock[]> {
  const ages = await agesOf(
    db,
    writers.map(({ pid }) => pid),
  )
  return writers.filter(({ pid }) => ages.has(pid) && (ages.get(pid) ?? Infinity) >= GUESSED_MS_MAX)
}

/** The age of each backend's transaction in ms, by process ID. The age is undefined if the transaction is abandoned. */
async function agesOf(
  db: Database,
  pids: readonly HeldLock['pid'][],
): Promise<Map<HeldLock['pid'], number | undefined>> {
  if (pids.length === 0) return new Map()
  const running = await rows<{ pid: number; name: string; ms: number | null; isBusy: boolean }>(
    db,
    `select pid, pid || ' ' || backend_xid as name, date_part('epoch', clock_timestamp() - xact_start) * 1000 as ms,
       coalesce(state = 'active' or state_change > now() - interval '${ABANDONED_MS} ms', backend_xmin is not null) as "isBusy"
     from pg_stat_activity where pid = any($1) and backend_xid is not null`,
    [pids],
  )
  const nowMs = performance.now()
  for (const [name, { lastMs }] of sightings) if (nowMs - lastMs > GUESSED_MS_MAX) sightings.delete(name)
  return new Map(
    running.map(({ pid, name, ms, isBusy }) => [
      pid,
      ms === null ? guessAge(name, isBusy, nowMs) : isBusy ? ms : undefined,
    ]),
  )
}

function guessAge(name: string, isBusy: boolean, nowMs: number): number | undefined {
  const before = sightings.get(name) ?? { firstMs: nowMs, busyMs: nowMs }
  const { firstMs } = before
  const busyMs = isBusy ? nowMs : before.busyMs
  sightings.set(name, { firstMs, busyMs, lastMs: nowMs })
  return nowMs - busyMs < ABANDONED_MS && nowMs - firstMs < GUESSED_MS_MAX ? nowMs - firstMs : undefined
}
