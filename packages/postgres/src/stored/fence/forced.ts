import type { ShardId } from '@meridian/topology'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { changing, END_CALM, openingsSql } from './change.ts'
import { IS_RUNNING } from './forced-sql.ts'
import { EARLIEST } from './lease-groups.ts'
import { wantedFor, writeLeases } from './leases.ts'
import type { FenceMirror, ShardRow } from './mirror.ts'

// Reads, honours and ends the orders of `meridian postgres force-open`. A shard (a range of tenants) accepts writes only
// under a lease, which the database's agent normally renews. With an order, an operator grants that lease while Meridian is
// down. An order lists its shards by their openings, the unique numbers of their rows in `meridian.shard`.

/** A use of `force-open`. Times are by the database's clock. */
export interface ForcedOrder {
  readonly sinceMs: number
  readonly untilMs: number
  /** When the order ended. Null while it runs. */
  readonly endedMs: number | null
  readonly reason: string
  /** The role, and the account that ran the command. */
  readonly who: string
}

/** Reads the recent orders, oldest first. */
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
 * Takes shards out of the running order, which ends with its last shard. Their leases are shortened first, so that no
 * forced lease outlasts its record.
 * @param leaseLeft the lease that a shard continues with, in ms, or undefined if it stays forced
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
    const stillForced = [...leftMs.keys()].filter((row) => leftMs.get(row) === undefined)
    await db.query(`update meridian.forced set openings = ${openingsSql(stillForced)},
      ended_ms = ${stillForced.length === 0 ? 'meridian.now_ms()' : 'null'} where ${IS_RUNNING}`)
  })
}

/**
 * Zeroes the sequence with the earliest end of all leases. For callers that may shorten one lease without knowing the
 * others.
 */
export const END_EARLIEST = `select setval('meridian.lease_${EARLIEST}', 0);`

/** Ends the running order, and the leases that it has given. An agent that has its own writes them again within a second. */
export const END_FORCED = `${END_CALM} ${END_EARLIEST}
  select setval('meridian.lease_' || lease, 0) from (select distinct lease from meridian.shard, meridian.forced
    where ${IS_RUNNING} and opening = any(openings) and meridian.lease_end(lease) <= until_ms) groups;
  update meridian.forced set ended_ms = meridian.now_ms() where ${IS_RUNNING};`
