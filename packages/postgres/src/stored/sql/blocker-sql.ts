// Finds and ends sessions whose locks block replication. Example: a forgotten transaction holds a lock on a replicated row,
// so the apply worker waits, and every tenant on that subscription (stream) falls behind. The agent, Meridian's process
// beside the database, uses this SQL to name the session and to terminate it.

/**
 * A query for Meridian's blocked workers, each with a process that it waits for. `holder` is 0 for a prepared transaction.
 *
 * `may_end` is false for Meridian's own sessions, which bound their work, and for other workers, whose waits are judged by
 * themselves. It is false for `VACUUM FULL`, `CREATE INDEX` and the like, which end by themselves and would stop the write in one
 * database too, and for an advisory lock, which only a trigger's author can have asked for.
 */
export const BLOCKERS = `
  select w.subid, w.pid as worker, wanted.virtualtransaction as transaction, holder,
    wanted.locktype <> 'advisory' and a.usesysid is not null and a.application_name !~ '^meridian($| (agent|peer|compare|check|schema run)$)'
      and not exists (select from pg_stat_get_subscription(null) where pid = holder)
      and not exists (select from pg_stat_progress_cluster where pid = holder)
      and not exists (select from pg_stat_progress_create_index where pid = holder) as may_end
  from pg_stat_get_subscription(null) w join pg_subscription s on s.oid = w.subid
    cross join unnest(pg_blocking_pids(w.pid)) holder
    join pg_locks wanted on wanted.pid = w.pid and not wanted.granted
    left join pg_stat_activity a on a.pid = holder
  where s.subname ~ '^meridian_[0-9a-f]{12}_' and s.subdbid = (select oid from pg_database where datname = current_database())`

/** Drops the function below. The owner of the schema may do so, although a superuser owns the function. */
export const DROP_END_BLOCKER = 'drop function if exists meridian.end_blocker(integer);'

/**
 * Only a superuser may end the session of a superuser. This lends the agent that right, for a session that holds up one of its
 * streams and no other. The function reads nothing that the agent's role could replace. If another role runs this, it changes nothing.
 */
export const END_BLOCKER_SQL = `do $try$ begin
if not current_setting('is_superuser')::boolean or to_regclass('meridian.installation') is null then return; end if;
${DROP_END_BLOCKER}
create function meridian.end_blocker(integer) returns boolean language plpgsql
  security definer set search_path = pg_catalog, pg_temp as $end$
begin
  return case when exists (select from (${BLOCKERS}) blockers where holder = $1 and may_end) then pg_terminate_backend($1) else false end;
end $end$;
revoke all on function meridian.end_blocker(integer) from public;
execute format('grant execute on function meridian.end_blocker(integer) to %s',
  (select relowner::regrole from pg_class where oid = 'meridian.installation'::regclass));
end $try$;`
