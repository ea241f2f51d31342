/** A condition for the row of `meridian.forced` that holds now. There is one at most. */
export const IS_RUNNING = 'ended_ms is null and until_ms > meridian.now_ms()'

/**
 * The last orders of `force-open`. While one runs, the lease of its open shards lasts at least until its end, whatever the
 * agent holds. Proxies read it with the rights of an application.
 */
export const FORCED_SQL = `
create table if not exists meridian.forced (
  since_ms bigint primary key,
  until_ms bigint not null,
  ended_ms bigint,
  reason text not null,
  who text not null,
  openings bigint[] not null
);
grant select on meridian.forced to public;`

/** The hint of a refusal that begins with this code. */
export const hintSql = (code: string): string => `case ${code} when 'NO_REGION_LEASE'
  then 'Run the transaction again. If Meridian stays down, an operator can open this database with: meridian postgres force-open'
  else 'Run the transaction again, in the region that owns the tenant.' end`
