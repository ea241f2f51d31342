import { keyOfHex } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import type { KeyType } from '../db/keys.ts'
import { trialSql } from '../stored/global/cascade-sql.ts'
import { hasPeriodSql } from '../stored/global/key-sql.ts'
import { ticketLock } from '../stored/global/mailbox-sql.ts'
import { hasCommitted, OWNED_RANGES } from '../stored/global/reference-check-sql.ts'

// What an agent runs in the database of another owner for a check of references (see `reference-checker.ts`). Each function
// takes one round trip on a pipelined connection.

/** How long the check waits for the copy of the global rows to catch up. */
const CATCH_UP_MS = 3_000
/** How long it waits for a transaction that has locked a deleted row, as the insert of a referring row does. */
const LOCK_TIMEOUT = '5s'
/** How long the rows stay locked after the delete has committed, if it does not arrive. */
export const ARRIVAL_MS_MAX = 10_000
/** The SQLSTATE of a check that may succeed if it is repeated. */
export const NOT_READY = 'MD012'

/** The deleted keys as JSON, by table. It is never parsed here: a key may be too large for a number. */
export type DeletedKeys = string

/** A position in the home's WAL, from `meridian.ask_receipt`. */
export interface HomePosition {
  readonly node: string
  readonly lsn: string
}

const SET_INPUT = `select set_config('meridian.deleted_keys', $1, true), set_config('meridian.check', $2, true),
  set_config('meridian.checked', '', true)`

const DECLARATIONS = `
  keys jsonb := current_setting('meridian.deleted_keys');
  given jsonb := current_setting('meridian.check');
  -- For each key that a foreign key refers to, a statement that deletes the rows.
  deletes text[] := array(
    select distinct format('delete from %s%s p using jsonb_array_elements($1 -> %L) e (key), jsonb_to_record(e.key) k (%s) where %s',
      case relkind when 'p' then '' else 'only ' end, relation, relation, columns, is_same)
    from jsonb_object_keys(keys) relation join pg_class c on c.oid = to_regclass(relation)
      join pg_constraint fk on confrelid = c.oid and contype = 'f' and conparentid = 0 and not ${hasPeriodSql('fk')},
      lateral (select string_agg(format('%I %s', attname, format_type(atttypid, atttypmod)), ', ') as columns,
          string_agg(format('k.%1$I operator(%2$s.%3$s) p.%1$I', attname, oprnamespace::regnamespace, oprname), ' and ') as is_same
        from unnest(confkey, conppeqop) u (number, equals) join pg_operator o on o.oid = equals
          join pg_attribute on (attrelid, attnum) = (confrelid, number)) parts
    order by 1);
  statement text;
  deleted bigint;`

/** PL/pgSQL that deletes the rows from this database's copy, without the triggers and actions that the home has run. */
const DELETE_ROWS = `
  set local session_replication_role = replica;
  foreach statement in array deletes loop
    execute statement using keys;
    get diagnostics deleted = row_count;
    if deleted > 0 then perform set_config('meridian.holds_rows', 'on', true); end if;
  end loop;
  set local session_replication_role = origin;`

const HAS_CAUGHT_UP = `exists (select from meridian.copy c join meridian.stream s on s.name = c.stream
    join meridian.mark m on m.shard = '' and m.term = split_part(s.name, '_', 2) left join meridian.proof p on p.id = m.term
  where c.start_key = '' and c.document ->> 'state' = 'following' and s.document ->> 'source' = given ->> 'node'
    and greatest(m.lsn, p.receipt) >= (given ->> 'lsn')::numeric)`

/** The referring rows that this database answers for: those of its own tenants, and of its local tables. */
const IS_OWN = `case when f.tenant is not null then meridian.owns(f.tenant)
  else not acts and not exists (select from meridian.listed_table t where t.relation = coalesce(pg_partition_root(child::regclass), child::regclass)) end`

/** The setting `meridian.checked` gets the ranges that the database has owned during the whole check. */
const checkSql = (type: KeyType): string => `do $check$
declare ${DECLARATIONS}
  graves jsonb := (select jsonb_agg(jsonb_build_object('relation', t.key, 'key', k)) from jsonb_each(keys) t, jsonb_array_elements(t.value) k);
  openings bigint[] := array(select opening from ${OWNED_RANGES});
  end_ms bigint := meridian.now_ms() + ${CATCH_UP_MS};
begin
  if openings = '{}' then return; end if;
  while given ->> 'node' <> (select node from meridian.agent) and not ${HAS_CAUGHT_UP} loop
    if meridian.now_ms() > end_ms then
      raise exception using errcode = '${NOT_READY}', message = 'its copy of the global rows lags';
    end if;
    perform pg_sleep(0.002);
  end loop;
  ${DELETE_ROWS}
  ${trialSql(type, IS_OWN)}
  perform set_config('meridian.checked', openings::text, true);
end $check$`

const RANGES = `select encode(start_key, 'hex') as start, encode(end_key, 'hex') as end from (select * from ${OWNED_RANGES}) owned`
const CHECKED_RANGES = `${RANGES} where array_position(nullif(current_setting('meridian.checked', true), '')::bigint[], opening) is not null`

/** Whether the apply worker that brings the global rows waits for a row that this transaction has deleted. */
const IS_AWAITED = `exists (select from meridian.copy join pg_stat_subscription on subname = stream
  where start_key = '' and pg_backend_pid() = any(pg_blocking_pids(pid)))`

const AWAIT_ARRIVAL = `do $$
declare
  end_ms bigint := meridian.now_ms() + ${ARRIVAL_MS_MAX};
begin
  while current_setting('meridian.holds_rows', true) = 'on' and not ${IS_AWAITED} loop
    if meridian.now_ms() > end_ms then raise exception 'meridian: the delete of a global row has not arrived from the home in time'; end if;
    perform pg_sleep(0.002);
  end loop;
end $$`

async function readRanges(db: Database, sql: string): Promise<KeyRange[]> {
  const found = await rows<Record<'start' | 'end', string>>(db, sql)
  return found.map(({ start, end }) => ({ start: keyOfHex(start), end: keyOfHex(end) }))
}

export const ownedRanges = (db: Database): Promise<KeyRange[]> => readRanges(db, RANGES)

/**
 * Deletes the rows from this database's copy, and tries the actions of the foreign keys on its own tenants. It needs an open
 * transaction. Until that ends, no new row can come to refer to the deleted ones.
 *
 * @returns the ranges of tenants that accept the delete
 * @throws the error with which the delete would fail here
 */
export async function checkDelete(
  db: Database,
  type: KeyType,
  keys: DeletedKeys,
  home: HomePosition,
): Promise<KeyRange[]> {
  const [, , , ranges] = await Promise.all([
    db.query(`set local lock_timeout = '${LOCK_TIMEOUT}'`),
    db.query(SET_INPUT, [keys, JSON.stringify(home)]),
    db.query(checkSql(type)),
    readRanges(db, CHECKED_RANGES),
  ])
  return ranges
}

/**
 * Deletes the rows as soon as the transaction with this ticket has committed in the same database. That is a mixed
 * transaction, whose commit puts the deleted rows back until the home's delete arrives.
 *
 * @returns false if that transaction has rolled its delete back
 */
export async function deleteAfter(db: Database, keys: DeletedKeys, ticket: number): Promise<boolean> {
  const [, , , isCommitted] = await Promise.all([
    db.query('set local statement_timeout = 0'),
    db.query(SET_INPUT, [keys, JSON.stringify({ ticket })]),
    db.query(`do $check$ declare ${DECLARATIONS} begin
      perform pg_advisory_xact_lock_shared(${ticketLock(`(given ->> 'ticket')::integer`)});
      if not ${hasCommitted(`(given ->> 'ticket')::integer`)} then return; end if;
      ${DELETE_ROWS} end $check$`),
    value<boolean>(db, `select ${hasCommitted('$1')}`, [ticket]),
  ])
  return isCommitted === true
}

/** Whether a change of one of the deleted rows has arrived from the home. */
export const hasArrived = async (db: Database): Promise<boolean> => (await value(db, `select ${IS_AWAITED}`)) === true

/**
 * Commits the delete when the home's own delete has arrived, so the copy gets no change that the home's stream has not brought.
 * A rollback would let a waiting insert lock the row before the apply worker does. This way it gets 23503, and the worker
 * skips the missing row.
 */
export async function commitOnArrival(db: Database): Promise<void> {
  await Promise.all([db.query(AWAIT_ARRIVAL), db.query('commit')])
}
