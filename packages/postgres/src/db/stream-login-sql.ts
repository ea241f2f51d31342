import { quoteText } from './quoting.ts'

// Keeps the agent's password out of `pg_subscription`, from where it would reach every dump and every member of
// `pg_read_all_data`. A stream reads it from a password file in the server's data folder instead.
//
// From PostgreSQL 16 on, that needs `password_required = false`, and then only a superuser may alter the subscription. So a
// superuser lends the agent these two functions. Without them, as on a managed service, the subscription has the password.

const ACTIONS = [
  'enable',
  'disable',
  'set (slot_name = none)',
  'set (synchronous_commit = local)',
  'set (synchronous_commit = off)',
  'set (password_required = true)',
] as const
export type StreamAction = (typeof ACTIONS)[number]

export const STREAM_FUNCTIONS = ['meridian.alter_stream(name, text)', 'meridian.connect_stream(name, jsonb, text)']

/** SQL: the connected role can call the functions. */
export const HAS_STREAM_FUNCTIONS = `(has_function_privilege(to_regproc('meridian.alter_stream'), 'execute') is true)`

/** A PL/pgSQL statement that alters a subscription, with or without a password file. @param name SQL for its name */
export const alterStreamSql = (name: string, action: StreamAction): string =>
  `if ${HAS_STREAM_FUNCTIONS} then perform meridian.alter_stream(${name}, '${action}');
    else execute format('alter subscription %I ${action}', ${name}); end if;`

/** As {@link alterStreamSql}, as a statement of its own. */
export const alterStream = (name: string, action: StreamAction): string =>
  `do ${quoteText(`begin ${alterStreamSql(quoteText(name), action)} end`)}`

const DATABASE = '(select oid from pg_database where datname = current_database())'

const CHECK_OWNER = `select rolsuper into is_superuser from pg_subscription join pg_roles r on r.oid = subowner
    where subname = stream and subdbid = ${DATABASE}
      and pg_has_role(session_user, subowner, 'usage');
  if not found then raise undefined_object using message = format('meridian: you own no subscription %I', stream); end if;`

/**
 * Creates the functions. They trust none of their arguments.
 *
 * `connect_stream` gives a subscription the connection parameters `fields`, and returns false if it cannot write the file. libpq
 * ignores a file that others may read, and only a program can give it that mode. The file names the server's start, so that it is
 * written again in a clone, whose files may have another mode. `require_auth` keeps what `password_required` is for: the stream
 * cannot log in as the server's own account. The empty password keeps libpq from preferring the server's PGPASSWORD to the file.
 *
 * @param asSuperuser the attributes of a SECURITY DEFINER function
 */
export const streamFunctionsSql = (asSuperuser: string): string => `
create function meridian.alter_stream(stream name, action text) returns void ${asSuperuser} as $body$
declare
  is_superuser boolean;
begin
  ${CHECK_OWNER}
  if action <> all(array[${ACTIONS.map(quoteText).join(', ')}]) then raise 'meridian: a stream cannot %', action; end if;
  execute format('alter subscription %I %s', stream, action);
end $body$;
create function meridian.connect_stream(stream name, fields jsonb, password text) returns boolean ${asSuperuser}
  set standard_conforming_strings = on as $body$
declare
  is_superuser boolean;
  file text := 'meridian_' || ${DATABASE} || '_' || left(encode(sha256(convert_to(concat(fields -> 'host', fields -> 'port', fields -> 'user'), 'UTF8')), 'hex'), 16) || '.pgpass';
  content text := format(e'# %s\\n*:*:*:*:%s\\n', extract(epoch from pg_postmaster_start_time()), regexp_replace(password, '[:\\\\]', '\\\\\\&', 'g'));
  ignored text;
begin
  ${CHECK_OWNER}
  if password ~ '[[:cntrl:]]' then return false; end if;
  if pg_read_file(file, 0, 1000000, true) is distinct from content then
    begin
      ignored := set_config('meridian.passfile', content, true);
      execute format('copy (select string_to_table(left(current_setting(''meridian.passfile''), -1), chr(10))) to program %L
          (format csv, delimiter %L, quote %L, encoding %L)',
        format('umask 077 && cat >%1$s.%2$s && mv %1$s.%2$s %1$s', file, pg_backend_pid()), chr(1), chr(2), getdatabaseencoding());
      ignored := set_config('meridian.passfile', '', true);
    exception when external_routine_exception or undefined_file or io_error then
      return false;
    end;
  end if;
  fields := fields - array['password', 'service'] || jsonb_build_object('passfile', file);
  if not is_superuser then fields := fields || '{"require_auth": "password,md5,scram-sha-256"}'; end if;
  if current_setting('server_version_num')::int >= 160000 then
    execute format('alter subscription %I set (password_required = false)', stream);
  end if;
  execute format('alter subscription %I connection %L', stream, (
    select string_agg(format('%s=''%s''', key, regexp_replace(value, '[''\\\\]', '\\\\\\&', 'g')), ' ' order by key)
    from jsonb_each_text(fields) where key ~ '^[a-z_]+$') || ' password = ''''');
  return true;
end $body$;`
