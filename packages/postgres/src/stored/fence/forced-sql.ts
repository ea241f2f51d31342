// A database refuses writes when its lease, which Meridian's agent keeps renewing, has ended. If Meridian is down, an
// operator can grant a lease for a limited time with `meridian postgres force-open`. Each use of that command is called an
// order.

/** A condition for the row of `meridian.forced` that holds now. There is one at most. */
export const IS_RUNNING = 'ended_ms is null and until_ms > meridian.now_ms()'

/**
 * The table of recent orders. `openings` identifies the shards (ranges of tenants) of an order. While it runs, their lease
 * lasts at least until its end, whatever lease the agent holds. Proxies read the table with the privileges of an
 * application.
 */
export const FORCED_SQL = `
create table if not exists meridian.forced (
  since_ms bigint primary key,
  until_ms bigint not null,
  ended_ms bigint,
  reason text not null,
  who text not null,
  openings bigint[] not null
);`

/** SQL for the HINT of a refused write. `code` is SQL for Meridian's error code. */
export const hintSql = (code: string): string => `case ${code} when 'NO_REGION_LEASE'
  then 'Run the transaction again. If Meridian stays down, an operator can open this database with: meridian postgres force-open'
  else 'Run the transaction again, in the region that owns the tenant.' end`
