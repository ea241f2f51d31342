import { WATCH_OLD } from '../upgrade/old-fence.ts'
import { DRAINED_LOCKS, PROXY_LOCKS } from './locks.ts'

/** What has changed since this session asked last. */
export const WATCH_SQL = `
create or replace function meridian.watch_fence() returns jsonb language plpgsql as $$
declare
  seen integer := coalesce(nullif(current_setting('meridian.seen', true), ''), '0');
  changes jsonb := meridian.fence_changes(seen);
begin
  if not (changes->'isOld')::boolean then
    perform set_config('meridian.seen', changes->>'version', false);
    return changes;
  end if;
  ${WATCH_OLD}
end $$;`

/**
 * Triggers see only writes. So a proxy passes statements and answers only under a read lease. It listens, takes one lock to
 * make itself known, and mirrors the fence. Each look gives it a lease on every open shard, and renews those that it has. It
 * counts from before the look was sent, for `ms` or for the rest of the shard's lease, whichever is shorter.
 *
 * A freeze notifies `release OPENING` and then `confirm N`. It waits until each proxy has confirmed, or until the read
 * leases have run out. A look that is sent after the notification is answered after it, so it extends nothing. A proxy that
 * has reported the shard as drained is not waited for. `abort PID` asks a proxy to roll back the transaction of that process,
 * and `changed` to look.
 */
export const READ_LEASE = {
  ms: 2000,
  channel: 'meridian_read_lease',
  /** `listen` must have committed. */
  joinSql: `select pg_advisory_lock_shared(${PROXY_LOCKS}, 0)`,
  lookSql: 'select meridian.watch_fence()',
  confirmSql: (recall: number, last: number): string =>
    `select pg_advisory_lock_shared(${PROXY_LOCKS}, ${recall}); select pg_advisory_unlock_shared(${PROXY_LOCKS}, ${last})`,
  drainedSql: (opening: number): string => `select pg_advisory_lock_shared(${DRAINED_LOCKS}, ${opening})`,
  /** Only a later look gives a lease again. */
  resumeSql: (opening: number): string => `select pg_advisory_unlock_shared(${DRAINED_LOCKS}, ${opening})`,
} as const
