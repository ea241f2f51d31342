import { BY_INDEX, COPY_LOCK } from './copy-sql.ts'
import { HAS_NOTED_RESTART } from './worker-restart-sql.ts'

// A cache for the guard, the replica trigger that applies a tenant's rows only from one subscription (stream).
// The table `meridian.copy` names that stream for each range of tenant keys, and a query of it for each transaction would be
// most of the guard's cost. So an apply worker keeps the list of the key ranges that its stream may write. The list only admits
// rows: for any other key, the guard asks the table.
//
// An outdated list would let a former owner overwrite the rows of the new one. So each transaction that changes the table stores its
// ID in the sequence `meridian.copy_writer`, which is cheap to read, and a list is valid only while that value stays the same. The
// sequence changes before the commit, so the worker makes a new list only once that transaction has ended. An advisory lock
// (`COPY_LOCK`) serializes these transactions, so all earlier ones have ended by then too.

/** A session setting with the bounds of the ranges: each start is followed by its end, unless it has none. */
const LIST = 'meridian.source_list'
/** A session setting with the stream and the value of the sequence for which the list was made. */
const LIST_VERSION = 'meridian.source_list_version'

/** The guard parses the list for each transaction. A longer one would cost about as much as the query, and stays empty. */
const LIST_LENGTH_MAX = 8_000
/** The most rows that a worker reads after each change of the table. The list ends with the last of them. */
const ROWS_MAX = 10_000

const WRITER = `pg_sequence_last_value('meridian.copy_writer')`

/** A bound as text that sorts like its key. The prefix keeps the empty key from vanishing. */
const boundOf = (key: string): string => `('x' || encode(${key}, 'hex'))`

/**
 * SQL: the list of this session is valid for `own`, the name of the worker's stream. Evaluate it under the stream's advisory
 * lock, which keeps the stream's ranges from changing until the worker commits.
 */
export const HAS_SOURCE_LIST = `current_setting('${LIST_VERSION}', true) = concat(own, ' ', ${WRITER})`

/**
 * SQL: the key is in one of the ranges of the list. Starts and ends alternate, so it then has an odd number of bounds up to it.
 */
export const isInSourceList = (key: string): string =>
  `width_bucket(${boundOf(key)} collate "C", string_to_array(current_setting('${LIST}', true), ' ')) % 2 = 1`

/** A condition on `meridian.copy`: the stream `own` writes these keys. */
export const IS_SOURCE = '(stream = own) is true'

/**
 * The script is idempotent. The trigger `only_agent`, which must fire first, refuses changes of the table by other roles.
 *
 * `list_sources` makes no list in two cases:
 *
 * - The worker has yet to record the LSN at which it has restarted (`HAS_NOTED_RESTART`). The guard does that only when it asks
 *   the table.
 * - The last writer of the table is this transaction, or is still running.
 *
 * A row of `meridian.copy` applies from its `start_key` up to the next row's. So the bounds of the list are the keys at which
 * `is_own` changes. The last row that may be read counts as not owned, which closes the last range. `BY_INDEX` forces index
 * scans.
 */
export const SOURCE_LIST_SQL = `
-- The ID of the last transaction that has begun to change meridian.copy.
create sequence if not exists meridian.copy_writer;

create or replace function meridian.note_copy_writer() returns trigger language plpgsql as $$
begin
  perform pg_advisory_xact_lock(${COPY_LOCK}, 0);
  perform setval('meridian.copy_writer', pg_current_xact_id()::text::bigint);
  return null;
end $$;
-- By its name it fires after only_agent. Apply workers change the table too.
create or replace trigger outdate_lists before insert or update or delete or truncate on meridian.copy
  execute function meridian.note_copy_writer();
alter table meridian.copy enable always trigger outdate_lists;

-- Makes the list for the stream "own", unless the table may still change under the present value of the sequence.
create or replace function meridian.list_sources(own text) returns void language plpgsql ${BY_INDEX} as $$
declare
  writer xid8 := ${WRITER}::text::xid8;
  list text;
begin
  -- With a list, the guard no longer records the restart of its worker. A snapshot can count its own transaction as ended.
  if (${HAS_NOTED_RESTART}) is not true or writer = pg_current_xact_id_if_assigned()
    or not pg_visible_in_snapshot(writer, pg_current_snapshot()) then return; end if;
  select concat(string_agg(${boundOf('start_key')}, ' ' order by start_key)) into list
    from (select start_key, is_own, lag(is_own, 1, false) over (order by start_key) as was_own
      from (select start_key, ${IS_SOURCE} and row_number() over (order by start_key) < ${ROWS_MAX} as is_own
        from meridian.copy order by start_key limit ${ROWS_MAX}) first) pairs
    where is_own <> was_own;
  perform set_config('${LIST}', case when length(list) > ${LIST_LENGTH_MAX} then '' else list end, false),
    set_config('${LIST_VERSION}', concat(own, ' ', writer), false);
end $$;
`
