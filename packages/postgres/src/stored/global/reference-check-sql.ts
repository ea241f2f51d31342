import { NO_TENANT } from '../../db/keys.ts'
import { raiseNamedSql, raiseSql } from '../refusals.ts'
import { raiseAsSql, refuseSql } from '../uncatchable.ts'
import { hasPeriodSql, isEnforcedSql } from './key-sql.ts'
import { ticketLock } from './mailbox-sql.ts'

// Keeps the delete of a global row (a row without a tenant, such as a user) from leaving an orphan in another region. Only one
// database, the home, commits such deletes. This file has the part of the check that runs in the deleting transaction.
//
// Example: the home deletes a user who is the author of a comment in eu-west, and the foreign key has no ON DELETE action. The
// home lacks that comment if its tenant may not be stored there, or if it was inserted a moment ago. So before the transaction
// commits, it sends the deleted keys (`graves`) to its agent, the process that manages the database. The agent asks every
// database that owns tenants (`../../global/reference-checker.ts`). A ticket is the number of one such check. The question and
// the answer travel in packets (`mailbox-sql.ts`), because the agent cannot see the rows of an open transaction.

/** The limit for the deleted keys of one check, as JSON. */
const KEYS_BYTES_MAX = 4 * 1024 * 1024

/** How a transaction that has asked for a check has ended. A rollback to a savepoint counts as `aborted`. */
export type DeleterState = 'running' | 'committed' | 'aborted'

/** SQL for whether the delete with this ticket has committed. */
export const hasCommitted = (ticket: string): string =>
  `exists (select from meridian.checked_delete where ticket = ${ticket})`

/**
 * SQL for the ranges of tenants whose latest rows this database has, because it owns them: they are not closed, and their write
 * lease runs. A row of `meridian.shard` without an id stands for the tenants that no shard covers yet, which need no lease.
 */
export const OWNED_RANGES = `meridian.shard where id is null or state <> 'closed' and meridian.lease_end(lease) > meridian.now_ms()`

/**
 * SQL for whether an agent that answers checks has run in this database. Such an agent draws the first ticket when it starts.
 */
const HAS_CHECKER = `pg_sequence_last_value('meridian.check_tickets') is not null`
/** What such an agent runs when it starts. */
export const START_CHECKER = `select nextval('meridian.check_tickets'); delete from meridian.checked_delete`

const rootOf = (table: string): string => `coalesce(pg_partition_root(${table}), ${table})`
const isGlobal = (table: string): string =>
  `exists (select from meridian.listed_table where relation = ${rootOf(table)} and tenant_column = '${NO_TENANT}')`
/** SQL for the referring table of the foreign key `fk`, and all its partitions. */
const FAMILY = `(select fk.conrelid union select relid::oid from pg_partition_tree(fk.conrelid))`

/**
 * The script is idempotent. A deferred trigger of the deleting transaction calls `check_at_owners`, which takes these steps:
 *
 * 1. It returns at once if this database owns all tenants, or if no foreign key could make the delete fail (`may_be_refused`).
 * 2. It sends the keys to the agent under a ticket, which stays locked until the transaction ends, and waits for the answer.
 * 3. It inserts the ticket into `meridian.checked_delete`, and raises the error that the answer has, if any.
 *
 * From that lock and that row, `await_deleter` tells the agent how the transaction has ended. `guard_period` is a separate check for
 * temporal foreign keys (PERIOD), which the triggers of `tombstone-sql.ts` call.
 *
 * `may_be_refused` spares harmless deletes the round trip, and lets them commit while a region is down. It follows the foreign
 * keys from the deleted rows through all ON DELETE CASCADE actions (`reached`). Another region could refuse if one of these
 * keys:
 *
 * - has NO ACTION or RESTRICT (`a`, `r`), so that any referring row is an error;
 * - belongs to a global table, whose rows a cascade in another region may not write;
 * - fires a trigger or a rule of the application, which may raise any error;
 * - sets a column to NULL or its default, and the new value may be rejected: by NOT NULL, a domain, a partition bound, or the
 *   foreign key itself in the case of a default. Anything else that depends on the column, such as a CHECK, counts too, except
 *   for views and plain non-unique indexes, which reject no value.
 *
 * In `check_at_owners`, the owned ranges cover all tenants if each starts where the one before ends, and one has no end.
 * `guard_period` does nothing if this database owns or fully replicates every tenant (`coverage` is `owner` or `complete`),
 * because it then has all referring rows. `keeps` tests that an update leaves the key unchanged, and that the new period contains
 * the old one.
 */
export const REFERENCE_CHECK_SQL = `
create sequence if not exists meridian.check_tickets as integer cycle;
-- A transaction inserts the ticket of its check, so the row shows that its delete has committed. The agent deletes the row.
create unlogged table if not exists meridian.checked_delete (ticket integer not null) with (vacuum_truncate = false);

-- Whether a row of another database could make the delete of these keys fail. It cannot if every foreign key on the way
-- deletes its rows, or sets a column to NULL on which nothing else depends, and if no trigger or rule fires.
create or replace function meridian.may_be_refused(graves jsonb) returns boolean language plpgsql stable as $$
begin
  return exists (
    with recursive reached (id) as (
      select fk.oid from pg_constraint fk
        where contype = 'f' and conparentid = 0 and ${isEnforcedSql('fk')} and not ${hasPeriodSql('fk')} and not ${isGlobal('conrelid')}
          and confrelid in (select to_regclass(relation) from jsonb_to_recordset(graves) g (relation text))
      union select further.oid from reached join pg_constraint fk on fk.oid = id and fk.confdeltype = 'c'
        join pg_constraint further on further.contype = 'f' and further.conparentid = 0
          and ${rootOf('further.confrelid')} = ${rootOf('fk.conrelid')} and ${isEnforcedSql('further')})
    select from reached join pg_constraint fk on fk.oid = id
    where confdeltype in ('a', 'r') or ${isGlobal('conrelid')}
      -- The bits 8 and 16 of tgtype stand for DELETE and UPDATE.
      or exists (select from pg_trigger join pg_proc p on p.oid = tgfoid
        where tgrelid in ${FAMILY} and not tgisinternal and tgenabled in ('O', 'A')
          and pronamespace <> 'meridian'::regnamespace and tgtype & case confdeltype when 'c' then 8 else 16 end <> 0)
      or exists (select from pg_rewrite where ev_class = conrelid)
      or confdeltype <> 'c' and exists (
        select from pg_attribute join pg_type t on t.oid = atttypid join pg_class c on c.oid = attrelid
        where attrelid = conrelid and attnum = any(coalesce(confdelsetcols, conkey))
          and (attnotnull or typtype = 'd' or relkind = 'p' or atthasdef and confdeltype = 'd' or exists (
            select from pg_depend where refclassid = 'pg_class'::regclass and (refobjid, refobjsubid) = (attrelid, attnum)
              and (classid, objid) <> ('pg_constraint'::regclass, fk.oid) and classid <> 'pg_rewrite'::regclass
              and not (classid = 'pg_class'::regclass and exists (
                select from pg_index where indexrelid = objid and not indisunique and indexprs is null))))));
end $$;

-- Returns when every other owner has accepted the delete of these keys, and otherwise raises the error of one of them.
-- The question to the agent is the transaction ID, a space, and the keys.
create or replace function meridian.check_at_owners(graves jsonb) returns void language plpgsql as $$
declare
  keys text;
  ticket integer;
  answer jsonb;
begin
  if not ${HAS_CHECKER} or (select bool_and(start_key = below) and bool_or(end_key = '')
      from (select *, lag(end_key, 1, '') over (order by start_key) as below from ${OWNED_RANGES}) owned) then
    return;
  end if;
  if not meridian.may_be_refused(graves) then return; end if;
  select jsonb_object_agg(relation, its_keys) into keys from (
    select relation, jsonb_agg(key) as its_keys from jsonb_to_recordset(graves) g (relation text, key jsonb) group by 1) tables;
  if octet_length(keys) > ${KEYS_BYTES_MAX} then
    ${refuseSql('54000', `'meridian: this transaction deletes more than ${KEYS_BYTES_MAX / 1024 ** 2} MiB of keys that other regions have to check'`)}, hint = 'Delete fewer rows in each transaction.';
  end if;
  select * into ticket, answer from meridian.ask_agent(pg_current_xact_id() || ' ' || keys);
  insert into meridian.checked_delete values (ticket);
  if answer is null then
    ${refuseSql('57P03', `'meridian: the agent of this database has not checked in time whether other regions refer to the deleted global rows'`)}, hint = 'Nothing has committed. See: meridian status';
  elsif answer ? 'code' then
    ${raiseNamedSql('answer')};
    if answer ->> 'code' in ('40001', '57P03') then ${raiseAsSql(`answer ->> 'code'`, `answer ->> 'message'`)}, hint = answer ->> 'hint'; end if;
    raise exception using errcode = answer ->> 'code', message = answer ->> 'message', hint = answer ->> 'hint',
      schema = concat(answer ->> 'schema'), table = concat(answer ->> 'table'), constraint = concat(answer ->> 'constraint');
  end if;
end $$;

-- Waits up to wait_ms for the end of the transaction with this ticket, and returns its DeleterState.
create or replace function meridian.await_deleter(its_ticket integer, wait_ms integer) returns text language plpgsql as $$
declare
  end_ms bigint := meridian.now_ms() + wait_ms;
begin
  while not pg_try_advisory_xact_lock_shared(${ticketLock('its_ticket')}) loop
    if meridian.now_ms() >= end_ms then return 'running'; end if;
    perform pg_sleep(0.002);
  end loop;
  return case when ${hasCommitted('its_ticket')} then 'committed' else 'aborted' end;
end $$;

-- Refuses to delete a row, or to take a part of its period away, if a foreign key with a period can refer to it from a tenant
-- that this database lacks. The other owners cannot check that, because the remaining rows of the key may have changed too.
create or replace function meridian.guard_period(part regclass, old_row anyelement, new_row anyelement, is_deleted boolean)
  returns void language plpgsql as $$
declare
  fk record;
  is_kept boolean := false;
begin
  if not ${HAS_CHECKER} or meridian.coverage() ->> 'state' in ('owner', 'complete') then return; end if;
  for fk in select conname, string_agg(format(case n when cardinality(confkey) then '($2).%1$I @> ($1).%1$I'
        else '($2).%1$I::text = ($1).%1$I::text' end, attname), ' and ') as keeps
      from pg_constraint c cross join unnest(confkey) with ordinality k (number, n) join pg_attribute on (attrelid, attnum) = (confrelid, number)
      where contype = 'f' and conparentid = 0 and ${rootOf('confrelid')} = ${rootOf('part')}
        and ${hasPeriodSql('c')} and ${isEnforcedSql('c')} and not ${isGlobal('conrelid')} group by c.oid, conname loop
    if not is_deleted then execute 'select ' || fk.keeps into is_kept using old_row, new_row; end if;
    continue when is_kept;
    ${raiseSql('global-period-change', { table: 'part' })}, constraint = fk.conname;
  end loop;
end $$;
`
