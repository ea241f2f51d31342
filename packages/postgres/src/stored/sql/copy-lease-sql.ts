import { CALM, CALM_STEP_MS } from '../fence/admit-sql.ts'
import { BASE_LOCKS } from '../fence/locks.ts'
import { COPY_COUNTS, COVERAGE_SQL, IS_KEPT } from './coverage-sql.ts'

// Prevents stale or partial results when a statement reads tenants that other regions own. Example: a report counts all orders
// in eu-west while replication from us-east has stalled, and would silently miss the new ones. So proxies poll the database for
// the age of its copies (its replicated ranges of tenants), and read there only while that age is low.
//
// - A copy lease is a proxy's right to read in this database for a short time. A database is unread while no proxy has one.
// - The checks are the proxy's tests of that right before a read. An operator can switch them off.
// - A stream is a subscription to another region's database, its source. A mark is a heartbeat row in a stream.
// - An echo is a timestamp of this database that a source has sent back in a mark. It shows how old the copy is.
// - A receipt is an LSN of a source up to which this database has applied all commits.
// - The fence lists the ranges (shards) that this database owns, each under a time-limited right to write, its write lease.
// - A purge deletes the rows of a copy that is no longer kept. The agent, the process that manages the database, runs it.

const AGE_MS = 2_000
const POLL_LOCK = BASE_LOCKS + 22
const AS_AGENT = 'language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off'
const STANDBY_NAMES = `pg_catalog.current_setting('synchronous_standby_names')`
const IS_SYNCHRONOUS = `pg_catalog.strpos(${STANDBY_NAMES}, 'meridian_') > 0`

/** How far a database's synchronous standby has confirmed its commits. */
export interface CommitProgress {
  readonly isSynchronous: boolean
  readonly flushedLsn: number
  /** Null if the standby has no slot. */
  readonly confirmedLsn: number | null
  /** The ids of the transactions that have written, and whose changes are not visible yet. */
  readonly writers: readonly string[]
}

/** What `meridian.watch_copy` answers. */
export interface CopyStatus {
  /** Whether the checks of this database are on. */
  readonly isOn: boolean
  /**
   * How much of all tenants the database has:
   *
   * - `owner`: its fence has every range. `ageMs` is 0 if all are open under a lease.
   * - `complete`: it owns some ranges or none, and replicates all the others from their owners.
   * - `coming`: it has, or is getting, rows of every range, but some copy does not follow its owner now.
   * - `absent`: it keeps no copy of some range, or has set a tenant aside because it cannot apply one of its rows.
   */
  readonly state: 'owner' | 'complete' | 'coming' | 'absent'
  /** In the states `owner` and `complete`: the database has every commit that is older than this. */
  readonly ageMs: number | null
  /**
   * A copy lease is granted: the proxy may read until the age reaches `COPY_LEASE.ageMs`. Until then, a write in another
   * database is not acknowledged before this one has applied it.
   */
  readonly isLeased: boolean
  /**
   * A commit that waits for this database may be acknowledged now, because no reader can miss it: no copy lease runs, and none
   * will be granted until the copy has all commits from before this poll.
   */
  readonly isUnread: boolean
  /** Rises before rows are purged. */
  readonly purges: number
  /** For each source database, by its agent's id: the LSN before which all its commits are applied here. */
  readonly receipts: Readonly<Partial<Record<string, number>>>
  /**
   * The sources from which some copy follows its owner. A standby that owns nothing has a stream too, but is asked for no receipt.
   * The schema of 0.8.0 does not report them.
   */
  readonly followed?: readonly string[]
  /**
   * For how long after the poll was sent this database is certain to have every acknowledged global write. 0: it has no such
   * right. Absent: nothing is checked, because the keyspace has no global rows, or its upgrade is not finalized.
   */
  readonly globalRightMs?: number
  /** The agent id of the database from which this one follows the global rows. */
  readonly homeNode?: string | null
}

/**
 * The constants and queries with which a proxy obtains copy leases. A session without a tenant may read rows of any tenant. So it needs
 * such a lease, which says that its database has all tenants, and that no copy is older than `ageMs`.
 *
 * The age is measured without comparing two clocks. Example: eu-west sends a mark at its own time T, and us-east echoes T in a later
 * mark. Once eu-west has applied that mark, it has everything that us-east had committed at T. So its copy is no older than T.
 *
 * A client must be able to read its own write. So a proxy acknowledges a write in another database only when its own database has
 * applied it (has a receipt), or is unread, or after `ageMs`. A purge first raises the counter `purges`, and then waits for `ageMs`, so
 * no lease covers rows that are being deleted.
 */
export const COPY_LEASE = {
  ageMs: AGE_MS,
  /** A setting by which a role allows older rows. */
  maxAge: 'meridian.max_age',
  /**
   * The poll. It returns a {@link CopyStatus}, and whether commits wait for another region.
   * @param hasWriter whether the response to a commit waits for this poll
   * @param unchecked how many more statements ran that the checks would have delayed, rerouted or refused
   */
  pollSql: (hasWriter: boolean, unchecked: number): string =>
    `select meridian.watch_copy(${hasWriter}, ${unchecked}), ${IS_SYNCHRONOUS}`,
  /** A query for {@link CommitProgress} that needs no privilege. */
  progressSql: `select jsonb_build_object('isSynchronous', ${IS_SYNCHRONOUS}, 'flushedLsn', pg_current_wal_flush_lsn() - '0/0',
    'confirmedLsn', (select min(confirmed_flush_lsn) - '0/0' from pg_replication_slots where strpos(${STANDBY_NAMES}, slot_name) > 0),
    'writers', array(select backend_xid::text from pg_stat_activity where datname = current_database() and backend_xid is not null
      union all select transaction::text from pg_prepared_xacts where database = current_database()))`,
  /** Requests a receipt after a commit, in a transaction that may write. It returns the agent's id and the LSN to wait for. */
  receiptSql: 'select * from meridian.ask_receipt()',
  /**
   * A query for the databases from which this one replicates certain tenants, by their keys in hex. It returns JSON with an
   * `[agent id, receipt]` for each. Both are null for a tenant that is neither open here nor follows its owner at the moment. The
   * result is NULL if this database keeps no copy of one.
   */
  sourcesSql: (keys: readonly string[]): string =>
    `select meridian.sources_of('{${keys.map((key) => `"${key}"`).join()}}')`,
  /** $1 is a list of queries, each as hex of UTF-8. It gives a row for each: its answer in that form, or NULL. */
  lookUpSql: 'select meridian.find_tenant(query) from pg_catalog.unnest($1::pg_catalog.text[]) query',
} as const

/**
 * The database's side of {@link COPY_LEASE}. The script is idempotent. Proxies poll `watch_copy`, which takes these steps:
 *
 * 1. It reads the receipt and the echo of each source.
 * 2. It gets the state from `coverage`, which tests whether the owned ranges and the copies together cover all tenants.
 * 3. It computes `current_ms`, the time up to which the database has all commits: now for an owner of all tenants, and otherwise the
 *    oldest echo.
 * 4. It grants a lease if that time is recent. If the copy is too old and no lease runs, nobody reads it, so a commit that
 *    waits for it need not. The answer is then `isUnread`. To keep later readers from missing that commit, it sets
 *    `copy_outdated_at`, and grants no lease until the copy has caught up with this moment.
 *
 * `find_tenant` is not about leases: it runs the queries with which a proxy looks up the tenant of a row.
 *
 * The SQL uses these names from other scripts:
 *
 * - A `steady` stream is the permanent one from a source. `meridian.mark` has each stream's last mark, in the row with an empty
 *   `shard` whose `term` is the id in the stream's name. `meridian.proof` has the last receipt under the same id.
 * - `is_sound` tells whether a stream has all tables, and has skipped nothing. Only then does its echo count.
 * - `echoes` vouches that this database has sent all commits of its ranges, which is true only while it holds their write
 *   leases. The test with `CALM` is a cheap proof that none has ended, and spares it reading each one.
 * - A sealed copy is one that no longer gets changes.
 * - An insert into `meridian.signal` is a message to all subscribers. Only its WAL record matters, so the row is deleted at once.
 *   `durable` makes the commit wait for the disk, but not for another region.
 */
export const COPY_LEASE_SQL = `
create table if not exists meridian.read_checks (single boolean primary key default true check (single), is_on boolean not null);
insert into meridian.read_checks (is_on) values (true) on conflict do nothing;
create unlogged sequence if not exists meridian.unchecked minvalue 0;
create unlogged sequence if not exists meridian.purges;
-- By this clock: the end of the last copy lease, and the time before which a copy is too old for another.
create unlogged sequence if not exists meridian.copy_leased_until minvalue 0;
create unlogged sequence if not exists meridian.copy_outdated_at minvalue 0;
alter table meridian.proof add if not exists receipt numeric;
-- The last wall time of this database that each source has sent back.
create unlogged table if not exists meridian.echo (source text primary key, wall_ms bigint);

-- The timestamps to echo. NULL while a range here has no write lease: another database may write it, unknown to these
-- marks.
create or replace function meridian.echoes() returns jsonb language plpgsql as $$
begin
  if (${CALM} + (select version from meridian.fence)::bigint * ${CALM_STEP_MS} > meridian.now_ms()) is not true then
    if exists (select from (select distinct lease from meridian.shard where id is not null and state <> 'closed') groups
        where (meridian.lease_end(lease) > meridian.now_ms()) is not true) then return null; end if;
  end if;
  return (select jsonb_object_agg(s.document ->> 'source', m.wall_ms)
    from meridian.stream s join meridian.mark m on m.shard = '' and m.term = split_part(s.name, '_', 2) where s.document ->> 'kind' = 'steady');
end $$;
${COVERAGE_SQL}
-- See CopyStatus. The lock orders a new lease and the word that none runs.
create or replace function meridian.watch_copy(has_writer boolean, unchecked bigint) returns jsonb ${AS_AGENT} as $$
declare
  -- Read this first, because a copy is given up before the counter rises.
  purges bigint := coalesce(pg_sequence_last_value('meridian.purges'), 0);
  now_ms bigint := meridian.now_ms();
  receipts jsonb;
  echoes jsonb;
  coverage jsonb;
  state text;
  current_ms bigint;
  leased_until bigint;
  is_leased boolean := false;
  is_unread boolean := false;
begin
  -- Before the coverage: a later mark may have sealed a copy.
  select coalesce(jsonb_object_agg(s.document ->> 'source', greatest(m.lsn, p.receipt)), '{}'),
      jsonb_object_agg(s.name, case when meridian.is_sound(s.name, m.tables) then e.wall_ms end)
    into receipts, echoes from meridian.stream s join meridian.mark m on m.shard = '' and m.term = split_part(s.name, '_', 2)
      left join meridian.proof p on p.id = m.term left join meridian.echo e on e.source = s.document ->> 'source'
    where s.document ->> 'kind' = 'steady';
  coverage := meridian.coverage();
  state := coverage ->> 'state';
  if state in ('owner', 'complete') and exists (select from jsonb_array_elements_text(coverage -> 'leases') lease
      where (meridian.lease_end(lease::integer) > now_ms) is not true) then
    state := 'coming';
  elsif state = 'owner' then
    current_ms := now_ms;
  elsif state = 'complete' then
    select case when every(coalesce((echoes ->> stream)::bigint <= meridian.now_ms(), false)) then least(min((echoes ->> stream)::bigint), now_ms) end
      into current_ms from jsonb_array_elements_text(coverage -> 'streams') stream;
    if current_ms is null then state := 'coming'; end if;
  end if;
  perform pg_advisory_xact_lock(${POLL_LOCK}, 0);
  leased_until := coalesce(pg_sequence_last_value('meridian.copy_leased_until'), 0);
  if current_ms + ${AGE_MS} > now_ms then
    is_leased := current_ms >= greatest(pg_sequence_last_value('meridian.copy_outdated_at'), date_part('epoch', pg_postmaster_start_time()) * 1000);
    if is_leased then perform setval('meridian.copy_leased_until', greatest(leased_until, current_ms + ${AGE_MS})); end if;
  -- Only while the copy is too old in any case. Otherwise a stream of writers would never let it be read again.
  elsif has_writer and leased_until < now_ms then
    is_unread := setval('meridian.copy_outdated_at', meridian.now_ms() + 1) > 0;
  end if;
  if unchecked > 0 then perform setval('meridian.unchecked', coalesce(pg_sequence_last_value('meridian.unchecked'), 0) + least(unchecked, ${2 ** 31})); end if;
  -- After a move, the copy may follow the new owner before the closed shard has left the fence.
  -- Proxies of 0.8.0 read a second switch.
  return (select jsonb_build_object('isOn', is_on, 'checksNamed', is_on) from meridian.read_checks) || jsonb_build_object(
    'state', case when coverage -> 'isAllOwned' = 'true' and coverage ->> 'state' <> 'complete' then 'owner' else state end,
    'ageMs', now_ms - current_ms,
    'isLeased', is_leased, 'isUnread', is_unread, 'purges', purges, 'receipts', receipts,
    'followed', array(select document ->> 'source' from meridian.stream where coverage -> 'streams' ? name)) || meridian.global_right();
end $$;

-- The conditions of watch_copy, for single tenants. The copies and the receipts are read in one snapshot.
create or replace function meridian.sources_of(keys text[]) returns jsonb stable ${AS_AGENT} as $$
begin
  return (with places as (
      select distinct (owned.end_key is not null or copied.is_kept) is true as is_kept, owned.is_open is true as is_open, copied.stream
      from unnest(keys) hex cross join decode(hex, 'hex') wanted
        left join lateral (select end_key, state = 'open' and meridian.lease_end(lease) > meridian.now_ms() as is_open
          from meridian.shard where start_key <= wanted order by start_key desc limit 1) owned on wanted < meridian.bound(owned.end_key)
        left join lateral (select ${IS_KEPT} as is_kept, case when ${COPY_COUNTS} then stream end as stream
          from meridian.copy where start_key <= wanted order by start_key desc limit 1) copied on true
    ), sources as (
      select s.name, s.document ->> 'source' as source, greatest(m.lsn, p.receipt) as receipt
      from meridian.stream s join meridian.mark m on m.shard = '' and m.term = split_part(s.name, '_', 2)
        left join meridian.proof p on p.id = m.term
      where s.document ->> 'kind' = 'steady' and meridian.is_sound(s.name, m.tables)
    )
    select case when every(is_kept) then coalesce(jsonb_agg(jsonb_build_array(source, receipt)) filter (where not is_open), '[]') end
    from places left join sources on sources.name = places.stream);
end $$;

-- Sends the present LSN to all subscribers. Each records it as a receipt when it has applied everything before it.
create or replace function meridian.ask_receipt(out node text, out lsn numeric) ${AS_AGENT} as $$
declare
  sent tid;
begin
  select agent.node, pg_current_wal_insert_lsn() - '0/0' into node, lsn from meridian.agent, meridian.durable();
  insert into meridian.signal values ('{}', jsonb_build_object('receipt', lsn)) returning ctid into sent;
  delete from meridian.signal where ctid = sent;
end $$;

-- Runs a query for a tenant with the privileges of the caller. An error gives NULL, and does not fail the transaction.
create or replace function meridian.find_tenant(query text) returns text language plpgsql stable as $$
declare
  tenant text;
begin
  execute pg_catalog.convert_from(pg_catalog.decode(query, 'hex'), 'UTF8') into tenant;
  return pg_catalog.encode(pg_catalog.convert_to(tenant, 'UTF8'), 'hex');
exception when others then
  return null;
end $$;
`
