import type { Database } from '../../db/connection.ts'
import { CALM_STEP_MS } from './admit-sql.ts'
import { END_CALM, openingsSql, versionSql } from './change.ts'
import type { Loss } from './change.ts'
import { ENDLESS_MS, ENDLESS_TAG } from './endless.ts'
import { EARLIEST, groupLeases } from './lease-groups.ts'
import type { Leased } from './lease-groups.ts'
import type { FenceMirror, ShardRow } from './mirror.ts'
import { mayHaveWriters } from './writers.ts'

// Stores until when each shard (a range of tenants) may be written: its lease. This runs at each renewal, and when shards
// open. The fence, the triggers that check each write, reads these times from the sequences `meridian.lease_N`. Shards with
// similar ends share a sequence, and are called a group. The sequence `meridian.calm` combines the earliest end with the
// fence's version, for the fast path of the triggers.

/** A shard, and the lease that it is to have. */
export interface Wanted extends Leased {
  /** The rows of `meridian.shard` that have the shard's keys now, and are not closed. */
  readonly from: readonly ShardRow[]
}

/** The lease that ends `leftMs` from now. Undefined keeps the present end, and Infinity makes the lease endless. */
export const wantedFor = (fence: FenceMirror, from: readonly ShardRow[], leftMs: number | undefined): Wanted => ({
  from,
  lease: from[0]?.lease,
  untilMs:
    leftMs === undefined
      ? (fence.leases[from[0]?.lease ?? 0] ?? 0)
      : Math.min(ENDLESS_MS, fence.nowMs + Math.floor(Math.max(0, leftMs))),
})

/**
 * Sets the leases of all shards that are not closed.
 *
 * @param moreSql changes rows in the same transaction, with the next version
 */
export async function writeLeases(
  db: Database,
  fence: FenceMirror,
  wanted: readonly Wanted[],
  moreSql?: (leaseOf: (shard: Wanted) => number) => string,
): Promise<void> {
  const { ends, moved } = groupLeases(wanted, fence.nowMs)
  const earliest = [EARLIEST, ends.size === 0 ? 0 : Math.min(...ends.values())] as const
  const setSql = (which: (lease: number, untilMs: number) => boolean): string =>
    [earliest, ...ends]
      .map(([lease, ms]) =>
        which(lease, ms) ? `select setval('meridian.lease_${lease}', ${ms < ENDLESS_MS ? ms : ENDLESS_TAG});` : '',
      )
      .join('')
  // The usual renewal: no row changes, so only sequences are set, and the fence keeps its version.
  if (moved.size === 0 && moreSql === undefined) {
    const calm = Math.min(fence.nowMs + CALM_STEP_MS / 10, ...ends.values()) - fence.version * CALM_STEP_MS
    await db.query((fence.isCompiled ? `select setval('meridian.calm', ${calm});` : END_CALM) + setSql(() => true))
    return
  }
  const version = fence.version + 1
  const leaseOf = (shard: Wanted): number => moved.get(shard) ?? shard.lease ?? 0
  const leaving = wanted.flatMap((shard) =>
    shard.from.filter(({ lease }) => lease !== leaseOf(shard)).map((row) => ({ ...row, to: leaseOf(shard) })),
  )
  // `regrouped` warns running writers that the sequence that they have noted may no longer be their shard's.
  const losses: Loss[] = (await mayHaveWriters(db, fence, leaving)) ? ['regrouped'] : []
  const moves = [...Map.groupBy(leaving, ({ to }) => to)].map(
    ([to, rows]) =>
      `update meridian.shard set lease = ${to}, version = ${version} where opening = any(${openingsSql(rows)});`,
  )
  // setval takes effect before the commit. So a group that loses members is extended only afterwards, or they would gain
  // time.
  const shrinkingGroups = new Set(leaving.map(({ lease }) => lease))
  const maySetBeforeCommit = (lease: number, untilMs: number): boolean =>
    !shrinkingGroups.has(lease) || untilMs <= (fence.leases[lease] ?? 0)
  await db.query(versionSql(version, losses) + setSql(maySetBeforeCommit) + moves.join('') + (moreSql?.(leaseOf) ?? ''))
  if (shrinkingGroups.size > 0) await db.query(setSql(() => true))
}
