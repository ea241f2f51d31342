// Records where an apply worker may have skipped transactions, so that a failover can list them as lost. Each source sends
// marks (numbered heartbeat rows), and a missing mark normally reveals such a gap. This record covers the time until the next
// mark.
//
// Example: eu-west has applied up to LSN 700 of us-east when its worker disconnects. A clone of eu-west reads the
// replication slot up to 800. The next worker then begins with the commit at 900, and eu-west takes over before the next
// mark arrives. A slot has one reader at a time, so only a restart of the worker can leave such a
// hole. The record says that nothing was applied between 700 and 900, and us-east lists those commits as lost too.

export const ORIGIN_PROGRESS = 'pg_catalog.pg_replication_origin_progress(text, boolean)'
/** SQL conditions for the two ways to read a replication origin's progress. The agent's role needs one of them. */
export const MAY_READ_ORIGIN = {
  progress: `has_function_privilege('${ORIGIN_PROGRESS}', 'execute')`,
  status: `has_function_privilege('pg_show_replication_origin_status()', 'execute')`,
}

/**
 * The session setting with an apply worker's stage: empty before its first transaction, the origin's LSN during that
 * transaction, `noted` when its restart is recorded in full, and `marked` once it has applied a mark.
 */
const STAGE = `current_setting('meridian.restart', true)`

/** SQL: this worker has nothing more to record. */
export const HAS_NOTED_RESTART = `${STAGE} in ('noted', 'marked')`

/** A PL/pgSQL statement for each replicated transaction that can advance the origin. `own` is the subscription's name. */
export const NOTE_RESTART = `if (${HAS_NOTED_RESTART}) is not true then perform meridian.note_restart(own); end if;`

/**
 * A PL/pgSQL statement for each mark whose number follows that of the previous one. Such a mark shows that no mark was skipped,
 * so the subscription's recorded restarts are deleted.
 */
export const FORGET_RESTARTS = `if ${STAGE} is distinct from 'marked' then
      delete from meridian.worker_restart r where r.stream = own;
      perform set_config('meridian.restart', 'marked', false);
    end if;`

/**
 * The table of restarts, and `note_restart`, which Meridian's replica triggers call inside an apply worker. In the worker's first
 * transaction, the progress of the replication origin is still that from before the restart (700 in the example), and is stored as
 * `from_lsn`. In the next transaction, it is the end of the first commit (900), and is stored as `to_lsn`.
 *
 * `applied` is that progress as a number. While it equals the stage, the worker is still in its first transaction, and there is
 * nothing new to record. It is null in a table synchronization worker, or if the role may not read it: the stage is then `noted`
 * at once. A `stream` is a subscription, and a row of the table says that it has applied no commit between the two LSNs.
 */
export const WORKER_RESTART_SQL = `
-- The restarts of a subscription's apply worker since its last mark: see WorkerRestart in state.ts. to_lsn is null until
-- the transaction after the worker's first, because a trigger cannot read the LSN of the commit that it applies.
create table if not exists meridian.worker_restart (
  stream text,
  from_lsn numeric,
  to_lsn numeric,
  primary key (stream, from_lsn)
);

create or replace function meridian.note_restart(own text) returns void language plpgsql as $$
declare
  is_first boolean := coalesce(${STAGE}, '') = '';
  origin text;
  applied numeric;
begin
  -- A table synchronization worker has another origin, and a copy that is not complete yet.
  select 'pg_' || subid into origin from pg_catalog.pg_stat_get_subscription(null) where pid = pg_backend_pid() and relid is null;
  if origin is not null and ${MAY_READ_ORIGIN.progress} then
    applied := pg_replication_origin_progress(origin, false) - '0/0';
  elsif origin is not null and ${MAY_READ_ORIGIN.status} then
    select nullif(remote_lsn, '0/0') - '0/0' into applied from pg_show_replication_origin_status() where external_id = origin;
  end if;
  if applied::text = ${STAGE} then return; end if;
  update meridian.worker_restart set to_lsn = applied where stream = own and to_lsn is null and from_lsn < applied;
  is_first := is_first and applied is not null;
  if is_first then insert into meridian.worker_restart values (own, applied) on conflict do nothing; end if;
  perform set_config('meridian.restart', case when is_first then applied::text else 'noted' end, false);
end $$;
`
