import { MIXED } from './protocol.ts'

// Chooses the error for a transaction that has lost a unique value to another region. Example: tenants in eu-west and us-east both
// run `INSERT ... ON CONFLICT DO NOTHING` with the slug `summit`. Neither index sees the other row yet, so the home finds the
// duplicate. One PostgreSQL would have skipped the second row, and the application expects no 23505. So it gets 40001, and its
// next attempt finds the other row. A write that one PostgreSQL would also have failed with 23505 gets that error.
//
// The home is the one database in which all regions reserve their unique values when they commit. A replay is the proxy's own
// retry of a transaction, which the schema name `MIXED.homeIsMoving` in an error asks for.

/**
 * A setting that is `on` if a write of the transaction might have survived a duplicate. Otherwise it has the start time of the last
 * statement that was examined, so that a long text is searched once, and not for each row.
 */
const SURVIVES = 'meridian.survives_duplicate'

/**
 * The script is idempotent. The triggers that record claims and global rows for the home call `note_duplicate_handling` at each write.
 * If the home then reports a duplicate at the commit, `retry_duplicate` raises 40001, or returns so that its caller raises 23505.
 */
export const DUPLICATES_SQL = `
-- Whether the running statement has an ON CONFLICT clause. A string with these words costs only a needless retry.
create or replace function meridian.is_upsert() returns boolean language plpgsql as $$
declare
  callers text;
begin
  get diagnostics callers = pg_context;
  return concat(current_query(), callers) ~* 'on[[:space:]]+conflict';
end $$;

-- Call this for a write that the home will check at the commit. "writer" is the xmin of a row that was written with it. It differs
-- from the id of the transaction inside a savepoint or an EXCEPTION block, either of which can catch a duplicate.
create or replace function meridian.note_duplicate_handling(writer xid) returns void language plpgsql as $$
declare
  noted text := concat(current_setting('${SURVIVES}', true));
  statement text := extract(epoch from statement_timestamp());
  may_survive boolean := writer <> pg_current_xact_id()::xid;
begin
  if noted = 'on' or noted = statement and not may_survive then return; end if;
  -- A text without a write of its own, such as a call of a function or an EXECUTE, may hide an ON CONFLICT.
  may_survive := may_survive or meridian.is_upsert() or current_query() !~* '[[:<:]](insert|update|merge|copy)[[:>:]]';
  perform set_config('${SURVIVES}', case when may_survive then 'on' else statement end, true);
end $$;

-- Call this at the commit, when the home has found a duplicate. It returns if the transaction is to fail with 23505.
create or replace function meridian.retry_duplicate() returns void language plpgsql as $$
begin
  if current_setting('${SURVIVES}', true) is distinct from 'on' then return; end if;
  -- Before a COMMIT, the application has got the results of its writes, so the proxy cannot hide the conflict by a replay.
  raise exception using errcode = '40001', hint = 'Run the transaction again.',
    message = 'meridian: another region has taken a unique value of this transaction in the meantime',
    schema = case when current_query() ~* '^[[:space:]]*(commit|end)[[:>:]]' then '' else '${MIXED.homeIsMoving}' end;
end $$;
`
