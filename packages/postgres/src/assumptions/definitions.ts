import { IS_OUR_TRIGGER, shownName } from '../stored/assumptions.ts'

/** What decides the answer to a statement, beside the rows. */
export interface Definitions {
  /** Of the schema. Null while that changes. */
  readonly version: string | null
  readonly major: number
  /** Listed tables, functions and roles. Meridian's own and superusers are not among them. */
  readonly objects: readonly string[]
  readonly facts: readonly Fact[]
}

interface Fact {
  /** For people, as `the default of tasks.state`. */
  readonly what: string
  /** It counts only if both databases have these. To use a missing one is an error anyway. */
  readonly objects: readonly string[]
  readonly hash: string
  /** Of expressions, which each major version prints in its own way. */
  readonly printed: string
}

/** Others, such as timeouts and sizes of memory, may well differ by region. The application's own settings count too. */
const SETTINGS = `'{timezone,datestyle,intervalstyle,search_path,role,row_security,default_transaction_isolation,default_text_search_config,
  standard_conforming_strings,transform_null_equals,array_nulls,bytea_output,extra_float_digits,lc_monetary,lc_numeric,lc_time}'`

/** Gives {@link Definitions}, to any role. Values leave the database only as hashes. */
export const DEFINITIONS_SQL = `
with tables as (
  select c.oid, ${shownName('c')} as name, 'table ' || c.oid::regclass as object, relrowsecurity, relforcerowsecurity,
    coalesce(relacl, acldefault('r', relowner)) as acl
  from meridian.listed_table join pg_class c on c.oid = relation
), roles as (
  select oid, rolname::text as name, 'role ' || rolname as object, rolcanlogin, rolbypassrls from pg_roles where not rolsuper and rolname <> session_user
  union all select 0, 'PUBLIC', 'everybody', false, false
), routines as (
  select p.oid, regexp_replace(p.oid::regprocedure::text, '^public[.]', '') as name, 'function ' || p.oid::regprocedure as object, prosrc, prosecdef
  from pg_proc p join pg_namespace n on n.oid = pronamespace
  where p.oid >= 16384 and nspname !~ '^(pg_|meridian$)'
    and not exists (select from pg_depend where classid = 'pg_proc'::regclass and objid = p.oid and deptype = 'e')
), grants as (
  select name, object, '' as field, acl from tables
  union all select name, object, attname, attacl from tables join pg_attribute on attrelid = oid where attacl is not null and not attisdropped
), settings as (
  select distinct on (r.oid, s.name) r.name as role, object, s.name, substr(entry, length(s.name) + 2) as setting
  from roles r join pg_db_role_setting on setrole in (0, r.oid) and setdatabase in (0, (select oid from pg_database where datname = current_database())),
    unnest(setconfig) entry, lower(split_part(entry, '=', 1)) s (name)
  where rolcanlogin and (s.name = any(${SETTINGS}) or s.name ~ '[.]' and s.name !~ '^meridian[.]' and s.name not in (select lower(name) from pg_settings))
  order by r.oid, s.name, setrole desc, setdatabase desc
), facts (what, objects, plain, printed) as (
  select format('the default of %s.%s', name, attname), array[object], '', pg_get_expr(adbin, 0)
    from tables t join pg_attribute on attrelid = t.oid join pg_attrdef on (adrelid, adnum) = (attrelid, attnum) where attgenerated = ''
  union all select format('the rights of %s on %s', r.name, g.name), array[g.object, r.object],
      string_agg(distinct privilege_type || field collate "C", ' ' order by privilege_type || field collate "C"), ''
    from grants g, aclexplode(acl) join roles r on r.oid = grantee where privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE') group by 1, 2
  union all select format('the membership of %s in %s', r.name, g.name), array[r.object, g.object], '', ''
    from pg_auth_members join roles r on r.oid = member join roles g on g.oid = roleid where r.rolcanlogin group by 1, 2
  union all select format('BYPASSRLS of %s', name), array[object], '', '' from roles where rolbypassrls
  union all select format('the row security of %s', name), array[object], relforcerowsecurity::text, '' from tables where relrowsecurity
  union all select format('the policy %s on %s', polname, name), array[object],
      concat(polcmd, polpermissive, array(select each::regrole::text collate "C" from unnest(polroles) each order by 1)),
      concat(pg_get_expr(polqual, polrelid), ' ', pg_get_expr(polwithcheck, polrelid))
    from tables t join pg_policy on polrelid = t.oid
  union all select format('the trigger %s on %s', tgname, name), array[object], concat(tgfoid::regprocedure, tgtype, tgargs), ''
    from tables t join pg_trigger on tgrelid = t.oid where not tgisinternal and tgenabled <> 'D' and not ${IS_OUR_TRIGGER}
  union all select format('the function %s', name), array[object], concat(prosecdef, prosrc), pg_get_function_sqlbody(oid) from routines
  union all select format('the setting %s of %s', name, role), array[object], setting, '' from settings
)
select json_build_object(
  'version', (select concat(completed, ' ', freezes) from meridian.schema where expanded = completed),
  'major', current_setting('server_version_num')::int / 10000,
  'objects', array(select object from tables union all select object from roles union all select object from routines),
  'facts', array(select json_build_object('what', what, 'objects', objects, 'hash', hashtextextended(plain collate "C", 0)::text,
    'printed', hashtextextended(coalesce(printed, '') collate "C", 0)::text) from facts))`

/** In words. Undefined while the databases have different versions of the schema, as in a rollout. */
export function differences(own: Definitions, theirs: Definitions): string[] | undefined {
  if (own.version === null || own.version !== theirs.version) return undefined
  const common = new Set(own.objects).intersection(new Set(theirs.objects))
  const valuesOf = ({ facts }: Definitions): Map<string, string> =>
    new Map(
      facts
        .filter(({ objects }) => objects.every((each) => common.has(each)))
        .map(({ what, hash, printed }) => [what, own.major === theirs.major ? `${hash} ${printed}` : hash]),
    )
  const [here, there] = [valuesOf(own), valuesOf(theirs)]
  return [...new Set([...here.keys(), ...there.keys()])].filter((what) => here.get(what) !== there.get(what)).toSorted()
}
