import { STREAM_NAME_PATTERN } from '../names.ts'
import { raiseSql } from '../refusals.ts'

// From PostgreSQL 16 on, Meridian's subscriptions between regions (streams) have `origin = none`, so that no row returns to
// its sender. They therefore skip every transaction with a replication origin. The rows of a user's own subscription, for
// example, would reach no other region, and a failover would lose them. So the fence, Meridian's triggers on each
// replicated table, refuses such writes while any stream reads this database.

/** SQL: streams from this server skip the transactions that have a replication origin. */
export const SKIPS_ORIGINS = `current_setting('server_version_num')::integer >= 160000`

/** SQL: the current role may ask PostgreSQL whether the session has a replication origin. */
const MAY_ASK = `has_function_privilege('pg_catalog.pg_replication_origin_session_is_setup'::regproc, 'execute')`

/**
 * A PL/pgSQL statement that refuses a session with a replication origin. Ordinary roles pay only for one cached privilege check.
 * The conditions are nested, because PostgreSQL prepares every function of a condition that it reaches, in each transaction.
 *
 * The fence needs it both at a write and at the commit, because a session can set and reset its origin inside a transaction.
 * Logical decoding skips a row that was written under an origin, and also a whole transaction that commits under one.
 *
 * The first test passes over a login that cannot set up an origin. If the current role may not ask whether the session has one,
 * `has_origin_as_agent` asks with the privileges of Meridian's own role.
 */
export const CHECK_ORIGIN = `if has_function_privilege(session_user, 'pg_catalog.pg_replication_origin_session_setup'::regproc, 'execute') then
    if ${MAY_ASK} then
      if pg_replication_origin_session_is_setup() then perform meridian.refuse_origin(); end if;
    elsif meridian.has_origin_as_agent() then perform meridian.refuse_origin();
    end if;
  end if;`

/** The functions that {@link CHECK_ORIGIN} calls. The agent's role, with which Meridian manages the database, owns them. */
export const ORIGIN_SQL = `
-- Whether this session has a replication origin, for a writer that may not ask. NULL if the agent's role may not either.
create or replace function meridian.has_origin_as_agent() returns boolean language plpgsql
  security definer set search_path = pg_catalog, pg_temp as $$
begin
  if ${MAY_ASK} then return pg_replication_origin_session_is_setup(); end if;
  return null;
end $$;

-- Refuses a write with a replication origin if a stream would skip it.
create or replace function meridian.refuse_origin() returns void language plpgsql as $$
begin
  -- A slot that is created later waits for every transaction that has an ID, so its first copy includes this write.
  perform pg_current_xact_id();
  if ${SKIPS_ORIGINS} and exists (select from pg_catalog.pg_replication_slots
      where database = current_database() and slot_name ~ '${STREAM_NAME_PATTERN}') then
    ${raiseSql('replication-origin')};
  end if;
end $$;`
