import { ALL_HOLDS, holdSql } from '../mixed/hold-sql.ts'
import { DRAINED_LOCKS, PROXY_LOCKS } from './locks.ts'
import { PROXY_SESSION_SQL } from './proxy-sessions.ts'

// Prevents stale reads after a move. Example: a shard (a range of tenants) moves to another region and is written there,
// while a proxy that has not heard of the move still sends SELECTs here. The fence, the triggers that enforce the list of
// shards that this database owns, cannot refuse them, because triggers see only writes.

const CHANNEL = 'meridian_read_lease'

/** The function that proxies poll. It returns what has changed in the fence since this session's last call. */
export const WATCH_SQL = `${PROXY_SESSION_SQL}${holdSql(CHANNEL)}
create or replace function meridian.watch_fence() returns jsonb language plpgsql as $$
declare
  seen integer := coalesce(nullif(current_setting('meridian.seen', true), ''), '0');
  changes jsonb;
begin
  changes := meridian.fence_changes(seen);
  perform set_config('meridian.seen', changes->>'version', false);
  return changes || jsonb_build_object('holds', ${ALL_HOLDS});
end $$;`

/**
 * The protocol of the read lease, without which a proxy forwards no statement and no response. The proxy listens on
 * `channel`, takes an advisory lock to make itself known, and polls the fence. Each poll grants or renews a lease on every
 * open shard. The lease counts from before the poll was sent, for `ms` or for the rest of the shard's write lease,
 * whichever is shorter.
 *
 * A freeze, which stops a shard before a move, notifies `release OPENING` with the shard's number, and then `confirm N`. It
 * waits until each proxy has confirmed, or until the read leases have expired. A poll that is sent after the notification
 * is answered after it, so it extends nothing. A proxy that has reported the shard as drained (no longer in use) is not
 * waited for. `abort PID` asks a proxy to roll back the transaction of that backend, and `changed` asks it to poll.
 * `hold` and `free` concern mixed transactions (`mixed/hold-sql.ts`).
 * `admit` asks it to begin the transactions that it holds now, because a running transaction may wait for one of them.
 */
export const READ_LEASE = {
  ms: 2000,
  channel: CHANNEL,
  /** Registers the proxy. Its LISTEN must have committed first. */
  joinSql: `select pg_advisory_lock_shared(${PROXY_LOCKS}, 0)`,
  /** A `confirm` that follows is answered when the held transactions have been sent. */
  admitSql: `notify ${CHANNEL}, 'admit'`,
  pollSql: 'select meridian.watch_fence()',
  confirmSql: (recall: number, last: number): string =>
    `select pg_advisory_lock_shared(${PROXY_LOCKS}, ${recall}); select pg_advisory_unlock_shared(${PROXY_LOCKS}, ${last})`,
  drainedSql: (opening: number): string => `select pg_advisory_lock_shared(${DRAINED_LOCKS}, ${opening})`,
  /** Withdraws the report that a shard is drained. Only a later poll grants a lease again. */
  resumeSql: (opening: number): string => `select pg_advisory_unlock_shared(${DRAINED_LOCKS}, ${opening})`,
} as const
