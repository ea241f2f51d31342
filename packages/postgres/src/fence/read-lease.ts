import { keyBytes } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { READ_LOCKS } from './fence-sql.ts'

const FIELDS = `opening, token, encode(start_key, 'hex'), encode(end_key, 'hex'),
  case meridian.gauge('meridian.open_', gate) when opening then 'open' when -opening then 'frozen' else 'closed' end,
  nullif(meridian.gauge('meridian.until_', gate), 0) - meridian.now_ms(),
  pg_sequence_last_value('meridian.paused_until') > meridian.now_ms()`

/**
 * Triggers see only writes. So a proxy passes statements and answers only under a read lease: a shared advisory lock on
 * the opening of a shard, taken while it is open. The proxy counts the lease from before it sent the statement that took
 * or renewed it, for `ms` or for the rest of the shard's lease, whichever is shorter.
 *
 * A freeze notifies `release OPENING`, and waits for the lock, or until the read leases have run out. A renewal that is
 * sent after this notification is answered after it, so it extends nothing. `abort PID` asks a proxy to roll back the
 * transaction of that process, which holds up a freeze.
 *
 * Rows have: opening, token, both keys in hex, state, the rest of the shard's lease in ms (NULL if it was given up),
 * whether a change of the schema pauses it, and whether the statement took the lock.
 * A session must release a lock as often as it took it.
 */
export const READ_LEASE = {
  ms: 2000,
  channel: 'meridian_read_lease',
  /** Locks first, then reads. A freeze writes first, then waits for the lock. */
  takeSql: (key: Key): string => `
    with found as materialized (
      select *, case when meridian.gauge('meridian.open_', gate) = opening
                      and meridian.gauge('meridian.until_', gate) > meridian.now_ms()
                     then pg_try_advisory_lock_shared(${READ_LOCKS}, opening::integer) end as locked
      from meridian.shard, decode('${Buffer.from(keyBytes(key)).toString('hex')}', 'hex') as key
      where gate is not null and start_key <= key and (end_key = '' or key < end_key))
    select ${FIELDS}, locked from found`,
  renewSql: (openings: readonly number[]): string =>
    `select ${FIELDS}, false from meridian.shard where opening = any('{${openings.join(',')}}')`,
  releaseSql: (opening: number): string => `select pg_advisory_unlock_shared(${READ_LOCKS}, ${opening})`,
} as const
