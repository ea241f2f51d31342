import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import {
  copyComment,
  IS_HERE,
  isAdministrator,
  isServiceName,
  isUsedElsewhere,
  NO_PASSWORD,
  THIS_DATABASE,
} from './conditions.ts'

/**
 * The properties of a role, such as `login`, `setting:work_mem` or `member of:pg_monitor`. Null or absent is PostgreSQL's
 * default, except that an absent `password` is unknown. `valid until` is in seconds since 1970.
 */
export type Properties = Readonly<Record<string, string | null>>

export const MEMBER_OF = 'member of:'

/** A role as the catalog of one server shows it. */
export interface ServerRole {
  readonly oid: string
  readonly name: string
  /**
   * Where the role or its groups have privileges: in this database, in all databases by a predefined role, only in other
   * databases, or nowhere.
   */
  readonly use: 'here' | 'everywhere' | 'elsewhere' | 'nowhere'
  readonly isAdministrator: boolean
  /** The role never follows the home: a superuser, a replication role, the connected role, or one of a managed service. */
  readonly isReserved: boolean
  /** Its name is one that the server's managed service uses for its own roles. */
  readonly isOfService: boolean
  /** Meridian has created the role for this database. */
  readonly isCopy: boolean
  /** Meridian has created the role without a password, and has not given it one since. */
  readonly lacksPassword: boolean
  /** Groups are named by their OID here, unless they are predefined. */
  readonly properties: Properties
}

const withMembers = (name: string, condition: string): string => `${name} (oid) as (
  select oid from pg_roles r where ${condition} union select member from pg_auth_members join ${name} on roleid = ${name}.oid)`

/** Settings for superusers, and the names of tablespaces, belong to one server. A setting for this database comes last, and so wins. */
const SETTINGS = `select jsonb_object_agg('setting:' || parameter, substr(entry, length(parameter) + 2) order by setdatabase)
  from pg_db_role_setting, unnest(setconfig) entry, lower(split_part(entry, '=', 1)) parameter
  where setrole = r.oid and setdatabase in (0, ${THIS_DATABASE}) and parameter !~ '^(default|temp)_tablespace|_preload_libraries$'
    and (parameter ~ '^role$|[.]' or parameter in (select lower(name) from pg_settings where context = 'user'))`

const MEMBERSHIPS = `select jsonb_object_agg('${MEMBER_OF}' || case when roleid < 16384 and pg_get_userbyid(roleid) ~ '^pg_' then pg_get_userbyid(roleid)::text else roleid::text end, options)
  from (select roleid, concat_ws(' ', case when bool_or(admin_option) then 'admin' end,
      case when bool_or(coalesce((to_jsonb(m) -> 'inherit_option')::boolean, r.rolinherit)) then 'inherit' end,
      case when bool_or(coalesce((to_jsonb(m) -> 'set_option')::boolean, true)) then 'set' end) as options
    from pg_auth_members m where member = r.oid group by roleid) memberships`

const ROLES = `with recursive
${withMembers('here', `exists (select from pg_shdepend where refclassid = 'pg_authid'::regclass and refobjid = r.oid and ${IS_HERE})`)},
${withMembers('everywhere', `rolname ~ '^pg_(read|write)_all_data$'`)},
${withMembers('elsewhere', isUsedElsewhere('r.oid'))}
select r.oid::text, rolname as name,
  case when r.oid in (table here) then 'here' when r.oid in (table everywhere) then 'everywhere'
    when r.oid in (table elsewhere) then 'elsewhere' else 'nowhere' end as use,
  "isOfService" or ${isAdministrator('r.oid')} as "isAdministrator", rolsuper or rolreplication or rolname = session_user or "isOfService" as "isReserved", "isOfService",
  starts_with(remark, mark) as "isCopy", remark = mark || ${NO_PASSWORD} as "lacksPassword",
  jsonb_build_object('name', rolname, 'login', nullif(rolcanlogin, false)::text, 'noinherit', nullif(not rolinherit, false)::text,
    'bypassrls', nullif(rolbypassrls, false)::text, 'connection limit', nullif(rolconnlimit, -1)::text,
    'valid until', floor(extract(epoch from nullif(rolvaliduntil, 'infinity')))::text)
    || coalesce((${SETTINGS}), '{}') || coalesce((${MEMBERSHIPS}), '{}') as properties
from pg_roles r, concat(shobj_description(r.oid, 'pg_authid')) remark, ${copyComment('current_database()')} mark,
  lateral (select ${isServiceName('rolname')} as "isOfService") service
where rolname !~ '^pg_' order by rolname`

/** Reads the roles of the server without their passwords. It needs no privilege. */
export const readServerRoles = (db: Database): Promise<ServerRole[]> => rows<ServerRole>(db, ROLES)

/** Whether PostgreSQL would accept a right password of the role at that time. */
export const mayLogIn = (role: Properties, nowMs: number): boolean =>
  role['login'] === 'true' && nowMs < Number(role['valid until'] ?? Infinity) * 1000
