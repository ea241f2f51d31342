// Keeps the application's exception handlers from swallowing a refusal, an error that one PostgreSQL would not have raised.
// Example: a function updates a global row outside the home, and has `EXCEPTION WHEN OTHERS`. If it caught the fence's 40001,
// the proxy would not replay the statement at the home, and the statement would commit without its write.
//
// So a refusal that a handler might catch is raised as P0004, which `WHEN OTHERS` lets pass, and its message ends with the true
// SQLSTATE. The proxy restores both. If a handler might catch P0004 too, the session ends, because nothing can catch that.
//
// A mark that fails the commit would not do: the handler's rollback also discards the deferred trigger that would read it.

/** The SQLSTATE `assert_failure`. */
const DISGUISE = 'P0004'

/** The SQLSTATEs of refusals, with the names by which a handler of PL/pgSQL catches each one and its class. */
const CONDITIONS = {
  '0A000': 'feature_not_supported',
  '22023': 'invalid_parameter_value|data_exception',
  '23503': 'foreign_key_violation|integrity_constraint_violation',
  '23514': 'check_violation|integrity_constraint_violation',
  '40001': 'serialization_failure|transaction_rollback',
  '54000': 'program_limit_exceeded',
  '55000': 'object_not_in_prerequisite_state',
  '57P03': 'cannot_connect_now|operator_intervention',
} as const

export type RefusalCode = keyof typeof CONDITIONS

/**
 * Returns the start of the PL/pgSQL statement that raises a refusal. Further options can follow after a comma.
 *
 * @param code an SQL expression for its SQLSTATE
 * @param message an SQL expression
 * @param isCaught an SQL condition: a handler might catch that SQLSTATE
 */
export const raiseAsSql = (code: string, message: string, isCaught = `meridian.would_be_caught(${code})`): string =>
  `raise exception using errcode = case when ${isCaught} then '${DISGUISE}' else ${code} end,
      message = pg_catalog.concat(${message}, case when ${isCaught} then pg_catalog.format(' (SQLSTATE %s)', ${code}) end)`

/** Like {@link raiseAsSql}, for a known SQLSTATE. Errors that one PostgreSQL would raise too use a plain RAISE. */
export const refuseSql = (code: RefusalCode, message: string): string => raiseAsSql(`'${code}'`, message)

/**
 * Returns the true SQLSTATE and message of a refusal that was raised as P0004, or undefined for any other error.
 */
export function undisguised(code: string, message: string): { code: string; message: string } | undefined {
  const [, text, original] = (code === DISGUISE && /^(meridian: .*) \(SQLSTATE (\w{5})\)$/s.exec(message)) || []
  return text === undefined || original === undefined ? undefined : { code: original, message: text }
}

/** SQL: the PL/pgSQL in `source` has a handler, and mentions one of the `conditions`. A comment can make it true by mistake. */
export const catchesSql = (source: string, conditions: string): string =>
  `${source} operator(pg_catalog.~*) pg_catalog.concat('[[:<:]]exception[[:space:]]*(when|--|/[*]).*[[:<:]](', ${conditions}, ')[[:>:]]')`

/** The words with which Python, Perl, Tcl, JavaScript, R and Lua catch every error. */
const CATCHES_ANY = `'[[:<:]](try|suppress|eval|catch|trycatch|x?pcall)[[:>:]]'`

/**
 * `would_be_caught` runs only for a refused write. It reads the source of the application's functions that may be running:
 *
 * - Those whose names occur in the call stack, whose other words depend on `lc_messages`. In other languages than PL/pgSQL, also
 *   those that the statement names.
 * - The statements themselves, if a DO block is running. The one with which a proxy warms the fence up means to catch its error.
 * - Tcl and JavaScript add nothing to the stack. So their trigger functions count, unless the outermost caller is Meridian's.
 *
 * `exit_on_error` makes the next error end the session.
 *
 * @param raiseFatal the statement that raises that error, with the name of the handler's function in `handler.name`
 */
export const uncatchableSql = (raiseFatal: string): string => `
create or replace function meridian.would_be_caught(code text) returns boolean language plpgsql
  security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  conditions text := concat_ws('|', 'others', code, left(code, 2) || '000', '${JSON.stringify(CONDITIONS)}'::jsonb ->> code);
  callers text;
  texts text;
  handler record;
begin
  get diagnostics callers = pg_context;
  if callers !~ 'PL/(?![^\\n]* meridian[.])' and not exists (select from pg_language where lanispl and lanname <> 'plpgsql')
    or current_query() ^@ concat('do $', '$ begin perform meridian.open_token(') then return false; end if;
  texts := concat(current_query(), ' ', callers);
  select name, not is_plpgsql or ${catchesSql('source', `'assert_failure|plpgsql_error|P0004|P0000'`)} as catches_all into handler
    from (select p.oid::regproc::text, prosrc, lanname = 'plpgsql' from pg_proc p join pg_language l on l.oid = prolang
        where lanispl and pronamespace <> 'meridian'::regnamespace and (strpos(texts, proname) > 0
          and case lanname when 'plpgsql' then callers else texts end
            ~ concat('(?<![[:alnum:]_])', regexp_replace(proname, '[^[:alnum:]_]', '.', 'g'), ' ?(["(]|[^[:ascii:]])')
          or lanname !~ '^pl(pgsql|python|perl)' and prorettype = 'trigger'::regtype and callers !~ 'PL/[^\\n]* meridian[.][^\\n]*$')
      union all select 'DO', texts, true where strpos(callers, 'inline_code_block') > 0
      union all select 'DO', texts, false where current_query() ~* '[[:<:]]language[[:space:]"'']+pl(?!pgsql)'
        and current_query() ~* '(^|;)[[:space:]]*do[[:>:]]') running (name, source, is_plpgsql)
    where case when is_plpgsql then ${catchesSql('source', 'conditions')} else source ~* ${CATCHES_ANY} end
    order by 2 desc limit 1;
  if handler.catches_all is not true then return found; end if;
  perform set_config('exit_on_error', 'on', true);
  ${raiseFatal};
end $$;`
