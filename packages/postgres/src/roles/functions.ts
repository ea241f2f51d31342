import { STREAM_FUNCTIONS, streamFunctionsSql } from '../db/stream-login-sql.ts'
import { ADDRESS_RULES_BODY } from './address-rules.ts'
import {
  copyComment,
  exceedsCaller,
  isAdministrator,
  isReservedName,
  isUsedElsewhere,
  NO_PASSWORD,
  READS_EVERYTHING,
} from './conditions.ts'

// The SQL that changes one property of a role. An administrator runs it as a DO block. The agent, which has no CREATEROLE,
// calls it as a SECURITY DEFINER function of a superuser.
//
// The agent owns the schema `meridian`, and could replace anything in it. So the functions use only system catalogs, and
// trust none of their arguments. Example: the agent may not set the password of a member of `pg_write_all_data`, because it
// could then log in as that member.

/** What the function refuses, and an administrator may still do. */
const AGENT_LIMITS = `
  if not ${READS_EVERYTHING} then raise 'the agent lacks REPLICATION'; end if;
  if exists (select from pg_roles g where pg_has_role(target, g.oid, 'member') and rolname !~ '^pg_' and ${isUsedElsewhere('g.oid')}) then
    raise 'another database of the server uses the role';
  end if;
  if not (wanted is null and kind in ('login', 'password', 'bypassrls', 'member of')) and ${exceedsCaller('target')} then
    raise 'the role has privileges that the agent lacks';
  end if;
  if (case kind
      when 'bypassrls' then wanted is not null and not (select rolsuper or rolbypassrls from pg_roles where rolname = session_user)
      when 'member of' then wanted is not null and (${exceedsCaller('parent')} or ${isReservedName('subject')} and wanted ~ 'admin')
      -- An unknown parameter could belong to a library that is not loaded yet, and be reserved for superusers.
      when 'setting' then not (has_parameter_privilege(session_user, subject, 'set')
        or coalesce((select context = 'user' from pg_settings where lower(name) = lower(subject)), subject ~ '^(role$|app[.])'))
      end) then
    raise 'the agent lacks that privilege itself';
  end if;`

/** A PL/pgSQL block that reads the variables `role_name`, `property` and `wanted`. If it fails, it sets `refusal`. */
const changeBlock = (limits: string): string => `
declare
  kind text := split_part(property, ':', 1);
  subject text := substr(property, length(kind) + 2);
  target oid := (select oid from pg_roles where rolname = role_name::name);
  parent oid := (select oid from pg_roles where rolname = subject::name and kind = 'member of');
  has_options boolean := current_setting('server_version_num')::int >= 160000;
  alter_role text := format('alter role %I ', role_name);
  mark text := ${copyComment('current_database()')};
  item text;
begin
  if target is null and kind <> 'create' or parent is null and kind = 'member of' then raise 'a role is missing'; end if;
  if ${isReservedName('role_name')} or kind = 'name' and ${isReservedName('wanted')}
      or ${isAdministrator('target')} or ${isAdministrator('parent')} then
    raise 'Meridian neither changes nor appoints administrators';
  end if;${limits}
  case kind
  when 'create' then
    execute format('create role %1$I; comment on role %1$I is %2$L', role_name, mark || ${NO_PASSWORD});
  when 'drop' then
    if exists (select from pg_shdepend where refobjid = target and deptype = 'o' and classid <> 'pg_default_acl'::regclass) then
      raise 'the role owns objects: run REASSIGN OWNED';
    end if;
    if exists (select from pg_shdepend where refobjid = target) then
      -- DROP OWNED fires event triggers, which would run another role's code with these privileges.
      if ${isUsedElsewhere('target')} or exists (select from pg_event_trigger join pg_proc p on p.oid = evtfoid
          join pg_roles o on o.oid = proowner where not rolsuper and rolname <> current_user) then
        raise 'the role still has privileges: run DROP OWNED';
      end if;
      if not pg_has_role(target, 'usage') then execute format('grant %I to current_user', role_name); end if;
      execute format('drop owned by %I', role_name);
    end if;
    execute format('drop role %I', role_name);
  when 'name' then execute alter_role || format('rename to %I', wanted);
  when 'login', 'bypassrls' then execute concat(alter_role, case when wanted is null then 'no' end, kind);
  when 'noinherit' then execute alter_role || case when wanted is null then 'inherit' else kind end;
  when 'connection limit' then execute alter_role || 'connection limit ' || coalesce(wanted::int, -1);
  when 'valid until' then
    execute alter_role || format('valid until %L', to_json(to_timestamp(coalesce(wanted, 'infinity')::float8)) #>> '{}');
  when 'password' then
    execute alter_role || format('password %L', wanted);
    if wanted is not null and shobj_description(target, 'pg_authid') = mark || ${NO_PASSWORD} then
      execute format('comment on role %I is %L', role_name, mark);
    end if;
  when 'member of' then
    for item in select case when has_options then 'granted by ' || grantor::regrole end
        from pg_auth_members where roleid = parent and member = target loop
      execute format('revoke %I from %I %s', subject, role_name, item);
    end loop;
    if not has_options and wanted !~ (select case when rolinherit then 'inherit set' else 'set' end from pg_roles where oid = target) then
      raise 'PostgreSQL 15 lacks the options of this membership';
    elsif wanted is not null then
      execute format('grant %I to %I ', subject, role_name) || case
        when has_options then format('with admin %s, inherit %s, set %s', (wanted ~ 'admin')::text, (wanted ~ 'inherit')::text, (wanted ~ 'set')::text)
        when wanted ~ 'admin' then 'with admin option' else '' end;
    end if;
  when 'setting' then
    if subject !~ '^role$|[.]' and subject not in (select lower(name) from pg_settings where context = 'user') then
      raise 'this server has no such parameter for ordinary roles';
    elsif wanted is null then
      execute format('%1$s reset %2$I; %1$s in database %3$I reset %2$I', alter_role, subject, current_database());
    else
      -- The catalog has the names of a search path in quotes already. As one constant, they would become one name.
      select string_agg(quote_literal(coalesce(replace(part[1], '""', '"'), part[2])), ', ') into item
        from regexp_matches(wanted, '"((?:[^"]|"")*)"|([^[:space:],"]+)', 'g') part where subject = 'search_path';
      execute alter_role || format('in database %I set %I = %s', current_database(), subject, coalesce(item, quote_literal(wanted)));
    end if;
  end case;
-- An error that left this block would put its statement, and so a secret, into the server's log.
exception when others or query_canceled then
  refusal := sqlerrm;
end;`

/** The setting in which {@link CHANGE_AS_ADMINISTRATOR} finds its arguments as a JSON array, and leaves its refusal. */
export const CHANGE_SETTING = 'meridian.role_change'

export const CHANGE_AS_ADMINISTRATOR: string = `do $change$
declare
  arguments json := current_setting('${CHANGE_SETTING}');
  role_name text := arguments ->> 0;
  property text := arguments ->> 1;
  wanted text := arguments ->> 2;
  refusal text := '';
begin${changeBlock('')}
perform set_config('${CHANGE_SETTING}', refusal, true);
end $change$`

/** A query for the secrets of all roles that could belong to an application. */
export const SECRETS_SQL = 'select oid, rolpassword from pg_authid where not rolsuper and not rolreplication'

/**
 * Keeps a transaction's errors out of the log. The level `log` keeps what `log_statement` and audit extensions
 * write, so a role hides no more than with an exception handler.
 */
const HIDE_ERRORS_BODY = `
begin
  perform set_config('log_min_error_statement', 'panic', true);
  if current_setting('log_min_messages') not in ('fatal', 'panic') then perform set_config('log_min_messages', 'log', true); end if;
end`

const FOR_ROLES = ['meridian.role_secrets()', 'meridian.change_role(text, text, text)']
const FUNCTIONS = [...FOR_ROLES, 'meridian.address_rules()', 'meridian.hide_errors()', ...STREAM_FUNCTIONS]
/** The names of the functions that belong to a superuser, without their schema and arguments. */
export const SUPERUSER_FUNCTIONS: readonly string[] = FUNCTIONS.map((each) => each.replaceAll(/^meridian\.|\(.*/g, ''))
const oidsOf = (names: readonly string[]): string => names.map((name) => `to_regprocedure('${name}')`).join(', ')
const AS_SUPERUSER = 'language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off'

/** SQL: a superuser has installed the functions, and the connected role can use them. */
export const HAS_ROLE_FUNCTIONS: string = `(select count(*) = ${FOR_ROLES.length} and ${READS_EVERYTHING}
  from pg_proc p join pg_roles o on o.oid = proowner
  where p.oid in (${oidsOf(FOR_ROLES)}) and rolsuper and has_function_privilege(p.oid, 'execute'))`

/** Drops the functions. The owner of the schema may do so, although a superuser owns them. */
export const DROP_ROLE_FUNCTIONS: string = `drop function if exists ${FUNCTIONS.join(', ')};`

/** Creates these functions and those of streams and the fence, and lets only the agent call them. Unless a superuser runs this, it changes nothing. */
export const ROLE_FUNCTIONS_SQL: string = `do $install$
declare
  caller text;
begin
if not current_setting('is_superuser')::boolean or to_regclass('meridian.installation') is null then return; end if;
${DROP_ROLE_FUNCTIONS}
create function meridian.role_secrets() returns table (role_id oid, secret text) stable ${AS_SUPERUSER} as $body$
begin
  return query ${SECRETS_SQL} and ${READS_EVERYTHING};
end $body$;
create function meridian.address_rules() returns setof json ${AS_SUPERUSER} as $body$${ADDRESS_RULES_BODY} $body$;
create function meridian.hide_errors() returns void ${AS_SUPERUSER} as $body$${HIDE_ERRORS_BODY} $body$;
create function meridian.change_role(role_name text, property text, wanted text, out refusal text) ${AS_SUPERUSER}
  set standard_conforming_strings = on set lock_timeout = '2s' set log_lock_waits = off as $body$
begin
-- With an old snapshot, the checks would miss privileges that the role has got since.
if current_setting('transaction_isolation') <> 'read committed' then raise 'meridian: use READ COMMITTED'; end if;
-- Calls take turns, so that none can rename a role between the checks and the change of another.
lock table pg_shdescription in share row exclusive mode;${changeBlock(AGENT_LIMITS)}
end $body$;${streamFunctionsSql(AS_SUPERUSER)}
for caller in select 'public' union select grantee::regrole::text from pg_proc, aclexplode(proacl)
    where oid in (${oidsOf(FUNCTIONS)}) and grantee not in (0, proowner) loop
  execute 'revoke all on function ${FUNCTIONS.join(', ')} from ' || caller;
end loop;
execute format('grant execute on function ${FUNCTIONS.join(', ')} to %s',
  (select relowner::regrole from pg_class where oid = 'meridian.installation'::regclass));
end $install$;`
