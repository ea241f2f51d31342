import { namesIn, WRITTEN_BY_PUBLIC } from './privileges.ts'

// Members of `pg_write_all_data` may write every table, whatever its privileges. But the agent and the SECURITY DEFINER triggers
// run SQL that is stored in Meridian's tables, such as `claimed_index.value_sql`, and act on the tables that others name. So a
// trigger refuses every writer that lacks the agent's privileges. Unlike a check constraint, it also refuses a DELETE, and an
// upgrade can add it while the application's transactions read the table.

/** The tables that are written for each transaction or heartbeat, and hold neither SQL nor the name of a table to act on. */
const UNGUARDED = namesIn(
  `applied_mixed claim commit_turn drawn echo mark mixed_decision mixed_receipt pending_claim proof proxy_session
    signal unclaimed_write worker_restart`,
  ...WRITTEN_BY_PUBLIC,
)

/** The trigger function. The script is idempotent. */
export const ONLY_AGENT_SQL = `
create or replace function meridian.only_agent() returns trigger language plpgsql as $$
begin
  raise insufficient_privilege using message = format('meridian: only the role of the agent may write meridian.%I', tg_table_name),
    hint = 'Leave the schema meridian out of this job.';
end $$;`

/** A query for each table that lacks its guard, with the statements that add it. A table of another owner gets none. */
export const MISSING_GUARDS = `select oid::regclass::text as name, format('create trigger only_agent before insert or update or delete or truncate on %1$s
      when (not has_schema_privilege(''meridian'', ''create'')) execute function meridian.only_agent();
    alter table %1$s enable always trigger only_agent', oid::regclass) as sql
  from pg_class c where relnamespace = 'meridian'::regnamespace and relkind = 'r' and relname <> all('{${UNGUARDED.join()}}')
    and relowner = (select relowner from pg_class where oid = 'meridian.installation'::regclass)
    and not exists (select from pg_trigger where tgrelid = c.oid and tgname = 'only_agent') order by 1`

/** Adds all missing guards in one transaction, which suits tables that the same transaction has created. */
export const TABLE_GUARDS_SQL = `
do $$
declare
  statements text;
begin
  for statements in select sql from (${MISSING_GUARDS}) missing loop execute statements; end loop;
end $$;`
