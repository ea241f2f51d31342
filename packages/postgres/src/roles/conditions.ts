// SQL conditions that classify a role. Each takes an expression for the role's OID, and reads only system catalogs.

export const THIS_DATABASE = '(select oid from pg_database where datname = current_database())'

/** For each managed service, a role that shows its presence, and a pattern for the names of its roles. */
const SERVICES = {
  rds_superuser: '^(rds_|rdsadmin$)',
  cloudsqlsuperuser: '^cloudsql',
  alloydbsuperuser: '^alloydb',
  azure_pg_admin: '^(azure_|azuresu$)',
  supabase_admin: '^supabase_',
  neon_superuser: '^(neon_|cloud_admin$)',
}
const ADMINISTRATOR_GROUPS = `'^(pg_(execute_server_program|(read|write)_server_files)|rds_replication|(rds_|cloudsql|alloydb|neon_)superuser|azure_pg_admin)$'`

/** The managed service that runs this server uses such names for its own roles. @param name an expression for a name, not an OID */
export const isServiceName = (name: string): string =>
  `(${Object.entries(SERVICES)
    .map(([sign, pattern]) => `${name} ~ '${pattern}' and to_regrole('${sign}') is not null`)
    .join(' or ')})`

/** As {@link isServiceName}, or the name of a predefined role. */
export const isReservedName = (name: string): string => `(${name} ~ '^pg_' or ${isServiceName(name)})`

/** SQL for the comment on a role that Meridian has created. It tells that role from an unrelated one with the same name. */
export const copyComment = (database: string): string =>
  `format('Copied by Meridian for the database %I.', ${database})`
/** Ends that comment until the role gets a password, because a managed service does not show whether it has one. */
export const NO_PASSWORD = `' It has no password.'`

/** The role is a superuser, may create roles, may replicate or runs Meridian, or is a member of such a role. */
export const isAdministrator = (role: string): string => `exists (
  select from unnest(array(select oid from pg_roles
    where rolsuper or rolcreaterole or rolreplication or rolname = session_user or rolname ~ ${ADMINISTRATOR_GROUPS})) mighty
  where pg_has_role(${role}, mighty, 'member'))`

/** A condition on `pg_shdepend`: the object is this database, or is in it. */
export const IS_HERE = `(dbid = ${THIS_DATABASE} or classid = 'pg_database'::regclass and objid = ${THIS_DATABASE})`

/** The role owns something, or has a privilege, in or on another database of the server. */
export const isUsedElsewhere = (role: string): string => `exists (
  select from pg_shdepend where refclassid = 'pg_authid'::regclass and refobjid = ${role}
    and (dbid <> 0 or classid = 'pg_database'::regclass) and not ${IS_HERE})`

/** The session's user may take a base backup, which has every file of the server, including `pg_authid`. */
export const READS_EVERYTHING = '(select rolsuper or rolreplication from pg_roles where rolname = session_user)'

/**
 * The role, or one of its groups, may do something that the session's user may not. Whoever sets the password of a role can
 * log in as that role. Each kind of privilege counts, unless it is listed here as one that the user has too.
 */
export const exceedsCaller = (role: string): string => `exists (
  select from pg_roles g where pg_has_role(${role}, g.oid, 'member') and not pg_has_role(session_user, g.oid, 'usage') and (
    g.rolcreatedb or g.rolbypassrls and not (select rolbypassrls from pg_roles where rolname = session_user)
    or ${isReservedName('g.rolname')} and g.rolname not in ('pg_read_all_data', 'pg_read_all_settings')
    or exists (select from pg_auth_members where member = g.oid and admin_option and ${isReservedName('pg_get_userbyid(roleid)')})
    or exists (select from pg_shdepend d where refclassid = 'pg_authid'::regclass and refobjid = g.oid and case
      when classid = 'pg_auth_members'::regclass then false
      when not ${IS_HERE} then true
      when classid in ('pg_default_acl'::regclass, 'pg_policy'::regclass) then false
      when deptype = 'o' then coalesce((pg_identify_object(classid, objid, 0)).schema, '') !~ '^pg_temp'
      when classid = 'pg_database'::regclass then exists (select from unnest('{create,temporary}'::text[]) p
        where has_database_privilege(g.oid, objid, p) and not has_database_privilege(session_user, objid, p))
      when classid = 'pg_namespace'::regclass then exists (select from unnest('{create,usage}'::text[]) p
        where has_schema_privilege(g.oid, objid, p) and not has_schema_privilege(session_user, objid, p))
      when classid = 'pg_class'::regclass then exists (
        select from pg_class c, aclexplode(coalesce((select attacl from pg_attribute where attrelid = c.oid and attnum = objsubid), relacl))
        where c.oid = objid and grantee = g.oid and privilege_type <> 'SELECT' and not case relkind
          when 'S' then has_sequence_privilege(session_user, c.oid, privilege_type)
          else has_table_privilege(session_user, c.oid, privilege_type) end)
      when classid = 'pg_proc'::regclass then not has_function_privilege(session_user, objid, 'execute')
      when classid = 'pg_type'::regclass then not has_type_privilege(session_user, objid, 'usage')
      else true end)))`
