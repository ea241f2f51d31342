import { PRESENCE_LOCKS, SHARED_LOCKS } from './locks.ts'

// Lets a database find the sessions of a proxy that has fallen silent. Example: a client in eu-west has updated a row in
// us-east, and then eu-west loses power. No packet tells us-east, so the row would stay locked until TCP gives up.
//
// Each process of a proxy has a random id. Its monitoring connection holds an advisory lock with that id, and PostgreSQL ends
// that connection after 5 s without a poll. Each of its other sessions records the id at its login. The agent ends the
// sessions whose proxy no longer holds the lock (see `agent/abandoned-sessions.ts`).

/** The script is idempotent. A session can record only itself, so no role can have another role's session ended. */
export const PROXY_SESSION_SQL = `
create unlogged table if not exists meridian.proxy_session (pid integer primary key, login name not null, proxy integer not null)
  with (vacuum_truncate = false);

create or replace function meridian.note_session(proxy_id integer) returns void language sql
  security definer set search_path = pg_catalog, pg_temp as $$
  insert into meridian.proxy_session values (pg_backend_pid(), session_user, proxy_id)
    on conflict (pid) do update set login = excluded.login, proxy = excluded.proxy
$$;`

/** What a proxy sends so that its sessions do not outlive it. */
export const PROXY_SESSIONS = {
  /** The `application_name` of the connections that hold the advisory locks of clients. */
  lockConnection: 'meridian locks',
  presenceSql: (proxyId: number): string => `select pg_advisory_lock_shared(${PRESENCE_LOCKS}, ${proxyId})`,
  /** One Query that works under all settings of a client, and changes none. */
  noteSql: (proxyId: number): string =>
    'set transaction isolation level read committed, read write; set local statement_timeout = 0; ' +
    `set local synchronous_commit = off; select meridian.note_session(${proxyId})`,
} as const

/** A condition on `meridian.proxy_session` for the rows whose session has ended. */
export const HAS_ENDED = `((pid, login) in (select a.pid, pg_get_userbyid(a.usesysid) from pg_stat_get_activity(null) a)) is not true`

/** A condition on `meridian.proxy_session` for the rows whose proxy has no monitoring connection. */
export const IS_PROXY_ABSENT = `proxy::oid not in (select objid from pg_locks where classid = ${PRESENCE_LOCKS} and ${SHARED_LOCKS})`
