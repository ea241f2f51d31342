import { keyOfHex, MeridianError } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import type { Database } from '../db/connection.ts'
import { byStart, minus } from '../db/key-sets.ts'
import { memo } from '../db/memo.ts'
import { lastFence } from './fence/change.ts'
import { TRUNCATE_TRIGGER } from './fence/fence-sql.ts'
import { fenceRowsOf, readFenceRows } from './fence/fence.ts'
import type { FenceRow } from './fence/fence.ts'
import { IS_RUNNING } from './fence/forced-sql.ts'
import { assertNotTooOld } from './installation.ts'
import { RETENTION_SLOT_SQL } from './names.ts'
import { errorCountSql } from './sql/error-count.ts'
import { GUARD_TRIGGERS } from './sql/guard-sql.ts'
import { WRITES_PAUSED } from './sql/migration-sql.ts'
import { BOOT_ID_SQL, IS_UNJUDGED } from './sql/proof-sql.ts'
import { OLDEST_WRITERS_SQL } from './sql/writer-sql.ts'
import { UNFENCED } from './state.ts'
import type { Copy, DatabaseState, Filter, Overview } from './state.ts'

// Reads a database's replication state in one query: its slots, subscriptions and publications, and Meridian's own records.
// Each agent (the process that manages one database) polls its own database and those of the other regions, and plans its next steps
// from the results. The fence is the list of the ranges of tenants (shards) that a database may write.
//
// Polls are frequent, so two parts are cached for each connection. Copies (the state of the rows of each range of tenants)
// and filters (the ranges that each publication sends) are fetched only if their version is new. The digests of the tables
// and columns are computed only if a cheap fingerprint of the catalog has changed.
//
// A stream is a subscription to another region's database. A mark is a numbered heartbeat row, which a database sends in all its
// streams several times a second. A boot is the time from one start of the server to the next. Global rows belong to no tenant.

/** SQL for the rows of a query as a JSON array. */
const all = (select: string): string => `(select coalesce(json_agg(each), '[]') from (${select}) each)`

/**
 * The running use (order) of `force-open`, with which an operator lets this database write without the cluster. `openings` has
 * the unique numbers of its shards. The first number in a shard's fencing token is its generation, which rises with each new
 * owner.
 */
const FORCED = `(select json_build_object('sinceMs', since_ms, 'untilMs', until_ms, 'reason', reason, 'who', who, 'shards', ${all(`
    select id as shard, encode(start_key, 'hex') as start, encode(end_key, 'hex') as end, state = 'frozen' as "isFrozen",
      substring(token from '[0-9]+')::bigint as generation
    from meridian.shard join unnest(openings) opening using (opening) order by start_key`)})
  from meridian.forced where ${IS_RUNNING} limit 1)`

/**
 * The owners that this database relied on when it deleted its own copy of a range, with the position at which each had these
 * rows. If such an owner is restored to an earlier position, the rows may be lost.
 */
const SUCCESSORS = all('select node, boot, wall_ms as "wallMs", lsn, deleted_ms as "deletedMs" from meridian.successor')

/** A text that changes with this database's record of the application's roles, and with their passwords. */
const ROLES = `(select concat(xmin, ' ', (select max(stored_at) from meridian.role_secret)) from meridian.role_record)`

/** After a restore: the other databases whose ids this database's sequences have skipped so far. */
const IDS_CHECKED = '(select ids_checked from meridian.restore)'
const HAS_UNSEEN_IDS = `(select to_jsonb(restore) ->> 'ids_unseen_ms' is not null from meridian.restore)`

/** SQL for a hash that changes when any of these rows is inserted, updated or deleted. */
const versionsOf = (from: string): string => `hash_array_extended(array(select xmin from ${from}), 0)`

/**
 * A fingerprint that changes with each catalog row that {@link TABLE_DIGESTS} reads, at a third of its cost. `format_type` reads a
 * cache instead, which learns of a commit a moment late, so the fingerprint also changes every ten seconds.
 */
const FINGERPRINT = `concat_ws(' ', meridian.now_ms() / 10000, current_setting('search_path'), ${[
  'listed',
  'pg_attribute where attrelid = any(array(select oid from listed)) and attnum > 0',
  'pg_type where oid > 16383',
  'pg_namespace',
  'pg_inherits',
  'pg_trigger',
  'meridian.listed_table',
  'meridian.hidden',
]
  .map(versionsOf)
  .join(', ')})`

/**
 * The digests of the replicated tables and of their columns, by which regions compare their schemas. `columns` is {@link UNFENCED} if a
 * table is gone or lacks Meridian's triggers, and leaves out new columns that are not replicated yet (`meridian.hidden`). A transaction
 * that has written returns no fingerprint, because its further changes would have the same xmin, and go unnoticed.
 *
 * Meridian's triggers count as missing if a table or partition lacks the one against TRUNCATE, or if the guard, which skips rows
 * from a wrong source, does not fire on replicas (`R`). A table has global rows if it has no tenant column, or a nullable one.
 */
const TABLE_DIGESTS = `json_build_object(
  'fingerprint', case when pg_current_xact_id_if_assigned() is null then fingerprint end,
  'hasGlobalRows', exists (select from listed left join pg_attribute on attrelid = listed.oid and attname = tenant_column where attnotnull is not true),
  'tables', (select left(encode(sha256(convert_to(string_agg(name || ' ' || tenant_column, ',' order by name), 'UTF8')), 'hex'), 16) from named),
  'columns', case when exists (select from meridian.listed_table where tenant_column is not null and relation not in (select oid from listed))
                or exists (select from parts where not exists (select from pg_trigger where tgrelid = parts.oid and tgname = '${TRUNCATE_TRIGGER}'))
                or exists (select from parts join pg_trigger on tgrelid = parts.oid where tgname = any('{${GUARD_TRIGGERS.join()}}') and tgenabled <> 'R')
              then '${UNFENCED}' else (select left(encode(sha256(convert_to(string_agg(format('%s %I %s', name, attname, format_type(atttypid, atttypmod)), ',' order by name, attname), 'UTF8')), 'hex'), 16)
              from named join pg_attribute on attrelid = named.oid and attnum > 0 and not attisdropped
              where (attrelid, attnum) not in (select relation::oid, number from meridian.hidden)) end)`

const BOOTS = `select id, system, ended_ms as "endedMs", ended_lsn as "endedLsn",
  ended_by_promotion as "endedByPromotion", ${IS_UNJUDGED} as "isUnjudged" from meridian.boot`

/**
 * One statement, so that the tables of the agent and of the catalog come from one snapshot. $1 is the last version of the copies
 * and filters that the caller has. The needless upper bound on `version` makes PostgreSQL use its index. $2 is the caller's
 * fingerprint of the catalog: `form` has the digests of the tables only if that is outdated.
 *
 * `listed` has the replicated tables, `parts` adds their partitions, and `streamed` has the tables that each subscription must
 * know: these and `meridian.signal`, which carries messages between databases.
 *
 * These fields need an explanation:
 *
 * - `schema`: `version` is the last schema version that has run its steps before activation (`expanded`), and `level` rises again
 *   when it has run those after it (`completed`). `freezes` counts the changes that ran in a pause of all writes. Rows travel
 *   only between databases with the same count.
 * - `standing` is the state of the check, after each start, whether the database was restored from a backup. It takes writes only
 *   once that is `resumed`. `unrecorded` means that no agent has seen this start.
 * - `saved` lists rows that a failover may have lost, and that were stored in `meridian.lost` before their copy was deleted. They
 *   wait there until the database that wrote them shows whether it has them. `at` is the position of that copy.
 * - `changes` has the changed copies. Each reaches to the start of the next row.
 * - `filters`: `settled` has those of the `keys` that the filter had before any running transaction began.
 * - `marks` has the last mark of each stream, and the database's own, whose `id` is empty. A mark repeats its sender's digests
 *   and schema progress, and names the standby that its commits wait for (`synchronous`). `barrier` is the id of a running pause
 *   for a schema change, and `frozenAt` that of the last pause in which one ran. `handover` names the last temporary stream,
 *   which serves an initial copy, that has passed its ranges on to the permanent one. The subscriber adds `hasHole` if the stream
 *   has skipped transactions, and `compared`, the apply worker and publication under which the rows were last compared with the
 *   source's.
 * - `retentionSlot` is a slot that nobody reads. It keeps the WAL from which lost transactions are listed.
 * - `writers` has the oldest open writing transaction of this database, and that of the server's other databases.
 * - `subscriptions`: `missing` counts the replicated tables that one does not know, and `unready` those still in their initial
 *   copy.
 * - `publications`: `version` changes only if somebody else alters the publication. `found` is its present fingerprint, `own` the
 *   one that Meridian left, and `other` the last one that somebody else left. `current` says that it has exactly the replicated
 *   tables.
 * - `unclaimed` has the keys that no shard has taken yet, in a database that was adopted with its data.
 *
 * Subtracting `'0/0'` turns an LSN into a number.
 */
const STATE_SQL = `
with recursive listed as (
  select c.oid, c.xmin, relnamespace, relname, tenant_column from meridian.listed_table join pg_class c on c.oid = relation
  where tenant_column is not null
), named as (
  select listed.oid, format('%I.%I', nspname, relname) collate "C" as name, tenant_column from listed join pg_namespace n on n.oid = relnamespace
), catalog_state as materialized (
  select ${FINGERPRINT} as fingerprint
), parts as (
  select oid from listed union all select inhrelid from parts join pg_inherits on inhparent = parts.oid
), streamed as (
  select oid from listed union all select 'meridian.signal'::regclass
), slots as (
  select slot_name::text as name, active, wal_status is not distinct from 'lost' as lost,
         confirmed_flush_lsn - '0/0' as confirmed, coalesce(pg_current_wal_lsn() - restart_lsn, 0) as "retainedBytes"
  from pg_replication_slots where database = current_database() and not temporary
)
select json_build_object(
  'node', (select node from meridian.agent),
  'keyspace', keyspace,
  'keyType', key_type,
  'installed', complete,
  'major', current_setting('server_version_num')::int / 10000,
  'system', (select system_identifier::text from pg_control_system()),
  'timeline', meridian.timeline(),
  'nowMs', meridian.now_ms(),
  'lsn', pg_current_wal_flush_lsn() - '0/0',
  'form', (select case when fingerprint is distinct from $2 then ${TABLE_DIGESTS} end from catalog_state),
  'schema', (select json_build_object('version', expanded, 'digest', coalesce(digest, ''), 'level', expanded + completed, 'freezes', freezes,
               'isPaused', ${WRITES_PAUSED})
             from meridian.schema left join meridian.schema_version on version = expanded),
  'failoverSlots', coalesce(current_setting('synchronized_standby_slots', true), '') <> '',
  'synchronousNames', current_setting('synchronous_standby_names'),
  'maySynchronize', has_parameter_privilege('synchronous_standby_names', 'alter system')
                    and has_function_privilege('pg_reload_conf()', 'execute')
                    and current_setting('allow_alter_system', true) is distinct from 'off',
  'standing', coalesce((select standing from meridian.boot where id = ${BOOT_ID_SQL}), 'unrecorded'),
  'lostWrites', (select to_jsonb(boot) -> 'lost_writes' from meridian.boot where id = ${BOOT_ID_SQL}),
  'boots', ${all(BOOTS)},
  'successors', ${SUCCESSORS},
  'roles', ${ROLES},
  'idsChecked', ${IDS_CHECKED},
  'hasUnseenIds', ${HAS_UNSEEN_IDS},
  'saved', ${all('select distinct shard, saved_at as at from meridian.lost where saved_at is not null')},
  'changes', ${all(`
    select encode(start_key, 'hex') as start, document, version,
      coalesce((select encode(n.start_key, 'hex') from meridian.copy n where n.start_key > c.start_key order by n.start_key limit 1), '') as end
    from meridian.copy c where version > $1 and version <= $1 + ${Number.MAX_SAFE_INTEGER}`)},
  'filters', ${all(`
    select name, version, case when version > $1 then json_build_object('name', name, 'reader', reader, 'keys', keys, 'settled', settled) end as filter
    from meridian.filter order by name`)},
  'streams', (select coalesce(json_agg(document order by name), '[]') from meridian.stream),
  'marks', ${all(`
    select term as id, n, wall_ms as "wallMs", boot, lsn, barrier, tables, columns, synchronous, level, freezes,
      frozen_at as "frozenAt", handover, has_hole as "hasHole", compared
    from meridian.mark left join meridian.proof on id = term`)},
  'slots', ${all(`select * from slots where name <> ${RETENTION_SLOT_SQL}`)},
  'retentionSlot', (select to_json(slots) from slots where name = ${RETENTION_SLOT_SQL}),
  'writers', ${all(OLDEST_WRITERS_SQL)},
  'subscriptions', ${all(`
    select subname as name, s.oid::bigint, subenabled as enabled, subsynccommit <> 'off' as flushes,
      w.pid is not null as running, w.pid as worker, w.received_lsn - '0/0' as "receivedLsn", w.latest_end_lsn - '0/0' as "passedLsn",
      (select count(*) from streamed where oid not in (select srrelid from pg_subscription_rel where srsubid = s.oid)) as missing,
      (select count(*) from pg_subscription_rel where srsubid = s.oid and srsubstate <> 'r') as unready,
      ${errorCountSql('s.oid')} as errors,
      (select json_object_agg(w.relid, p.bytes_processed)
       from pg_stat_get_subscription(null) w join pg_stat_progress_copy p using (pid)
       where w.subid = s.oid and w.relid is not null) as copying
    from pg_subscription s left join lateral (
      select * from pg_stat_get_subscription(null) where subid = s.oid and relid is null order by pid limit 1) w on true
    where subdbid = (select oid from pg_database where datname = current_database())`)},
  'publications', ${all(`
    select pubname as name, case own when found then other else found end as version,
      array(select prrelid from pg_publication_rel where prpubid = p.oid order by 1) = array(select oid from listed order by 1) as current
    from pg_publication p left join meridian.stamp on name = pubname, meridian.stamp_of(pubname) found
    where pubname ~ '^meridian_([0-9a-f]{12}|all)$'`)},
  'fenceVersion', (select version from meridian.fence),
  'forced', ${FORCED},
  'unclaimed', ${all(`select encode(start_key, 'hex') as start, encode(end_key, 'hex') as end from meridian.shard where id is null order by start_key`)}
) as state from meridian.installation`

const rangeOfHex = ({ start, end }: KeyRange): KeyRange => ({ start: keyOfHex(start), end: keyOfHex(end) })

/** The result of one poll, before it is merged with the cache. */
interface Reading extends Overview {
  readonly fenceVersion: number
  /** The changed rows of `meridian.copy`. A document does not repeat its key range. */
  readonly changes: readonly (KeyRange & { readonly document: Copy | null; readonly version: number })[]
  /** All filters. `filter` is null if it has not changed since the known version. */
  readonly filters: readonly { readonly name: string; readonly version: number; readonly filter: Filter | null }[]
}

type Known = Pick<DatabaseState, 'version' | 'copies' | 'filters' | 'writers' | 'nowMs'>

/** The cache is kept by connection, because no connection survives a crash or a restore, which can take versions back. */
const known = new WeakMap<Database, Known>()

interface TableDigests extends Pick<Overview, 'tables' | 'columns' | 'hasGlobalRows'> {
  readonly fingerprint: string | null
}

const cachedDigests = new WeakMap<Database, TableDigests>()

async function read(db: Database, version: number): Promise<Reading> {
  const before = cachedDigests.get(db)
  const { rows } = await db.query<{ state: Omit<Reading, keyof TableDigests> & { form: TableDigests | null } }>({
    name: 'meridian state',
    text: STATE_SQL,
    values: [version, before?.fingerprint],
  })
  if (rows[0] === undefined) throw new MeridianError('CONFIG_INVALID', 'the fence is not installed in this database')
  const { form: changed, ...state } = rows[0].state
  const form = changed ?? before
  if (form === undefined) throw new Error('assertion: a first reading lacks the tables')
  if (form.fingerprint !== null) cachedDigests.set(db, form)
  const { fingerprint: _fingerprint, ...tables } = form
  const forced = state.forced && {
    ...state.forced,
    shards: state.forced.shards.map((each) => ({ ...each, ...rangeOfHex(each) })),
  }
  return { ...state, ...tables, unclaimed: state.unclaimed.map(rangeOfHex), forced: forced ?? null }
}

/**
 * Reads the state without its copies and filters. It passes the highest possible version, so that none of them counts as new.
 */
export const readOverview = (db: Database): Promise<Overview> => read(db, Number.MAX_SAFE_INTEGER)

/** Merges the changed copies and filters of a poll into those that the connection has cached. */
function updated(before: Known, { changes, filters, writers, nowMs }: Reading): Known {
  // A changed range replaces what the cache has for its keys. A null document means that there is no copy of them.
  const changed = changes.map((each) => ({ ...rangeOfHex(each), document: each.document })).toSorted(byStart)
  const added = changed.flatMap(({ document, ...keys }) => (document === null ? [] : [{ ...document, ...keys }]))
  const hasSameFilters = filters.length === before.filters.length && filters.every(({ filter }) => filter === null)
  // If PostgreSQL hides a transaction's start, its `ageMs` is 0. Its age then counts from the first poll that saw it.
  const agedMs = (xid: string): number =>
    (before.writers.find((each) => each.xid === xid)?.ageMs ?? -Infinity) + nowMs - before.nowMs
  return {
    nowMs,
    writers: writers.map((each) => ({ ...each, ageMs: each.ageMs || Math.max(0, agedMs(each.xid)) })),
    version: [...changes, ...filters].reduce((most, { version }) => Math.max(most, version), before.version),
    copies: changed.length === 0 ? before.copies : [...minus(before.copies, changed), ...added].toSorted(byStart),
    filters: hasSameFilters
      ? before.filters
      : filters.flatMap(({ name, filter }) => filter ?? before.filters.filter((each) => each.name === name)),
  }
}

/** Reads the state without the fence (the ranges that accept writes). Later calls on a connection fetch only changed copies. */
export const observe = async (db: Database): Promise<DatabaseState> => (await readState(db)).state

async function readState(db: Database): Promise<{ state: DatabaseState; fenceVersion: number }> {
  // An older database could seem to have no copies.
  if (!known.has(db)) await assertNotTooOld(db)
  const before = known.get(db) ?? { version: 0, copies: [], filters: [], writers: [], nowMs: 0 }
  const reading = await read(db, before.version)
  const after = updated(before, reading)
  known.set(db, after)
  const { changes: _changes, fenceVersion, ...overview } = reading
  return { state: { ...overview, ...after, fenceRows: [], open: {} }, fenceVersion }
}

/** The fencing token of each shard that admits writes. `memo` returns the same object for the same array of rows. */
const openOf = memo((fenceRows: readonly FenceRow[]): DatabaseState['open'] =>
  Object.fromEntries(fenceRows.filter(({ isOpen }) => isOpen).map(({ shard, token }) => [shard, token])),
)

/** Reads the state of the agent's own database, including the fence. It fails on a physical standby. */
export async function observeOwn(db: Database): Promise<DatabaseState> {
  const fenceRows = await readFenceRows(db)
  return { ...(await observe(db)), fenceRows, open: openOf(fenceRows) }
}

/** Like {@link observeOwn}, for callers that expect an unchanged fence. It then needs one statement fewer, and otherwise one more. */
export async function observeOwnAgain(db: Database): Promise<DatabaseState> {
  // `lastFence` is the fence as this connection has read it last.
  const [fence, { state, fenceVersion }] = [lastFence(db), await readState(db)]
  if (fence?.version !== fenceVersion) return observeOwn(db)
  const fenceRows = fenceRowsOf(fence)
  return { ...state, fenceRows, open: openOf(fenceRows) }
}
