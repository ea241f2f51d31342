import { IS_MIGRATING } from './migrating.ts'

// Keeps `SET CONSTRAINTS ALL IMMEDIATE` from using up the fence's check at the commit, which is a deferred trigger. Example: Django
// sends that statement, the region is then taken over, and the transaction commits a row that the new owner lacks.
//
// PostgreSQL does not tell a trigger why it fires. So one that cannot be sure of the commit schedules a late check, which finds
// out by a trial, and defers itself again as often as needed. The usual commits are recognized by their statement, and skip this.

/**
 * PL/pgSQL for a commit trigger of the fence, which schedules the late check unless the commit is certain. That is so at a Sync,
 * which has no query, at a COMMIT, and at the end of a single statement that has begun its own transaction. The conditions are
 * nested, because PostgreSQL prepares every function of a condition that it reaches, in each transaction.
 */
export const CHECK_LATE = `if current_query() <> all('{COMMIT,commit,COMMIT;,commit;,END,END;}'::text[]) then
    declare callers text; begin
      get diagnostics callers = pg_context;
      if statement_timestamp() <> transaction_timestamp() or strpos(rtrim(current_query(), E'; \\n'), ';') + strpos(callers, E'\\n') > 0 then
        perform meridian.check_late();
      end if;
    end;
  end if;`

/**
 * The late check. An insert into `meridian.late_check` schedules its trigger, and the row is deleted at once.
 *
 * When that trigger fires, it inserts a trial, a row with its own trigger depth. If the constraint is immediate, the trial fires
 * inside that insert, one level deeper, and defers the check again. Otherwise it fires later in the same round, which is the commit.
 *
 * @param checks the PL/pgSQL of the check. It can read the setting `meridian.gates` as `held`
 */
export const lateCheckSql = (checks: string): string => `
create unlogged table if not exists meridian.late_check (depth integer) with (vacuum_truncate = false);

-- A scan for the row would make all SERIALIZABLE transactions that come here conflict.
create or replace function meridian.schedule_check(depth integer) returns void language plpgsql
  set enable_seqscan = off set jit = off as $$
declare
  place tid;
begin
  if depth is null then set constraints meridian.at_late_check deferred; end if;
  insert into meridian.late_check values (depth) returning ctid into place;
  delete from meridian.late_check where ctid = place;
end $$;

create or replace function meridian.check_late() returns void language plpgsql
  security definer set search_path = pg_catalog, pg_temp as $$
begin
  if pg_trigger_depth() = 0 or ${IS_MIGRATING}
    or current_query() ~* '^[[:space:]]*(commit|end|prepare[[:space:]]+transaction)[[:>:]][^;]*;?[[:space:]]*$' then return; end if;
  perform meridian.schedule_check(null);
end $$;

create or replace function meridian.at_late_check() returns trigger language plpgsql
  security definer set search_path = pg_catalog, pg_temp as $$
declare
  held text collate "C" := current_setting('meridian.gates', true);
begin
  if new.depth is distinct from pg_trigger_depth() then
    perform meridian.schedule_check(case when new.depth is null then pg_trigger_depth() end);
    return null;
  end if;
  ${checks}
end $$;
do $$ begin
  if not exists (select from pg_trigger where tgrelid = 'meridian.late_check'::regclass) then
    create constraint trigger at_late_check after insert on meridian.late_check initially deferred
      for each row execute function meridian.at_late_check();
    alter table meridian.late_check enable always trigger at_late_check;
  end if;
end $$;`
