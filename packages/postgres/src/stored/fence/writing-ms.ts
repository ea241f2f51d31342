import type { ShardId } from '@meridian/topology'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { readFence } from './change.ts'
import { writersOf } from './writers.ts'
import type { HeldLock } from './writers.ts'

/** A transaction that has been idle for this long is not about to end. */
const ABANDONED_MS = 5_000
/** An idle transaction with a snapshot looks like a busy one, to a role without `pg_read_all_stats`. */
const GUESSED_MS_MAX = 30_000

/** PostgreSQL hides the times of other roles' sessions from such a role. So they count from the first look. */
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

/** Those of these writers that a transfer has stopped waiting for. */
export async function overdue(db: Database, writers: readonly HeldLock[]): Promise<HeldLock[]> {
  const ages = await agesOf(
    db,
    writers.map(({ pid }) => pid),
  )
  return writers.filter(({ pid }) => ages.has(pid) && (ages.get(pid) ?? Infinity) >= GUESSED_MS_MAX)
}

/** By process. Undefined: its transaction is abandoned. */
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
