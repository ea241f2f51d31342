import type { ShardId } from '@meridian/topology'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { changing, END_CALM, openingsSql } from './change.ts'
import { IS_RUNNING } from './forced-sql.ts'
import { EARLIEST } from './lease-groups.ts'
import { wantedFor, writeLeases } from './leases.ts'
import type { FenceMirror, ShardRow } from './mirror.ts'

/** A use of `force-open`. Times are by the database's clock. */
export interface ForcedOrder {
  readonly sinceMs: number
  readonly untilMs: number
  /** Null while it runs. */
  readonly endedMs: number | null
  readonly reason: string
  /** The role, and the account that ran the command. */
  readonly who: string
}

/** The last ones, oldest first. */
export const forcedOrders = (db: Database): Promise<ForcedOrder[]> =>
  rows(
    db,
    `select since_ms::float8 as "sinceMs", until_ms::float8 as "untilMs", reason, who,
       case when ${IS_RUNNING} then null else coalesce(ended_ms, until_ms) end::float8 as "endedMs"
     from meridian.forced order by since_ms`,
  )

/** Gives each forced shard the later of two leases: that of the agent, and that of the order. */
export function withForced(
  { forced, nowMs }: FenceMirror,
  leaseLeft: (id: ShardId) => number | undefined,
): (row: ShardRow) => number | undefined {
  const openings = new Set(forced?.openings)
  return (row) => {
    const leftMs = leaseLeft(row.id)
    if (leftMs === undefined || !forced || row.state !== 'open' || !openings.has(row.opening)) return leftMs
    return Math.max(leftMs, forced.untilMs - nowMs)
  }
}

/**
 * Takes shards out of the running order, which ends with its last one. Their leases are shortened first, so none outlasts the
 * record that tells of it.
 *
 * @param leaseLeft what a shard goes on with. Undefined: it stays forced
 */
export function releaseForced(db: Database, leaseLeft: (id: ShardId) => number | undefined): Promise<void> {
  return changing(db, async (fence) => {
    const openings = new Set(fence.forced?.openings)
    const leftMs = new Map(
      fence.shards.filter((row) => openings.has(row.opening)).map((row) => [row, leaseLeft(row.id)]),
    )
    const leased = fence.shards.filter(({ state }) => state !== 'closed')
    await writeLeases(
      db,
      fence,
      leased.map((row) => wantedFor(fence, [row], leftMs.get(row))),
    )
    const kept = [...leftMs.keys()].filter((row) => leftMs.get(row) === undefined)
    await db.query(`update meridian.forced set openings = ${openingsSql(kept)},
      ended_ms = ${kept.length === 0 ? 'meridian.now_ms()' : 'null'} where ${IS_RUNNING}`)
  })
}

/** For those who may shorten the lease of a group, and know nothing of the others. */
export const END_EARLIEST = `select setval('meridian.lease_${EARLIEST}', 0);`

/** Ends the running order, and the leases that it has given. An agent that has its own writes them again within a second. */
export const END_FORCED = `${END_CALM} ${END_EARLIEST}
  select setval('meridian.lease_' || lease, 0) from (select distinct lease from meridian.shard, meridian.forced
    where ${IS_RUNNING} and opening = any(openings) and meridian.lease_end(lease) <= until_ms) groups;
  update meridian.forced set ended_ms = meridian.now_ms() where ${IS_RUNNING};`
