// Queries for open transactions that have written. The agent that manages a database must wait for them: they delay the
// creation of a replication slot, and may be sent only in part after a publication's row filter has changed.

/** The transactions of the server that have written, and have not ended. Any role sees them, but not when those of others began. */
const WRITERS = `(
  select backend_xid as xid, datname as database, pid, null as gid, xact_start as began from pg_stat_activity
  where backend_xid is not null and application_name is distinct from 'meridian agent'
  union all select transaction, database, null, gid, prepared from pg_prepared_xacts) writers`

/** The oldest writer of this database, and the oldest of all other databases. The age is 0 if the start time is hidden. */
export const OLDEST_WRITERS_SQL = `
  select xid::text, database, "isHere", pid, gid, coalesce(greatest(0, extract(epoch from clock_timestamp() - began) * 1000), 0) as "ageMs"
  from (select distinct on ("isHere") *, database is not distinct from current_database() as "isHere" from ${WRITERS}
        order by "isHere", age(xid) desc) oldest order by age(xid) desc`

/** Whether all transactions before $1 have ended. With $2, those of other databases do not count. */
export const HAS_OUTLASTED_SQL = `select not exists (select from pg_snapshot_xip(pg_current_snapshot()) running
  where running < $1::xid8 and not ($2 and running::xid in (select xid from ${WRITERS} where database <> current_database())))`
