import { quoteText } from '../db/quoting.ts'

// Who may use the objects of the schema `meridian`. PostgreSQL lets PUBLIC execute every new function, and default privileges
// that were meant for the application's tables also apply to Meridian's. A reporting role could then read secret keys, and the
// rows that a failover has lost. So `install` revokes all of that, and grants only what this file lists.
//
// The fence is the set of triggers that refuse writes to tenants that a database does not own. They run as the application's
// role, which is why so much must be public. The lists below are names of objects, grouped by the reason for their privilege.
// The agent is the process that manages the database.

/** The functions that every role may execute, by the reason for it. */
export const PUBLIC_FUNCTIONS = {
  /** The conditions of triggers, and what they call. They run with the privileges of the writer. */
  ofWriters: `admit admit_change admit_claim admit_global admit_integer admit_replica admit_row check_gates gauge has_changed holds_all
    lease_end leaves_out look_up note_row now_ms own_stream passes_over refuse refuse_for_now refuse_origin refuse_tenant skips
    stays_for_tenant transaction_obstacle will_change will_insert withhold`,
  /** What proxies, applications and the scripts that redo lost transactions call. They run with the privileges of the caller. */
  ofClients:
    'fence_changes find_tenant lease_ends open_token owns replay replay_value replayed use_update_of watch_fence',
  /** The triggers of the application's tables. PostgreSQL demands this privilege from a role that adds a partition. */
  triggers: 'at_commit at_global_commit drop_row forbid keep_generated skip too_early',
  /** Such triggers that are SECURITY DEFINER. Anybody can put one on a table of their own, where it must do nothing. */
  definerTriggers: `await_references begin_cascade claim_row end_cascade find_parents follow_parent guard_keys lead_children
    record_tentative write_whole`,
  /** SECURITY DEFINER functions that change nothing, and return no rows of the application. */
  definerReaders: `await_mixed check_relocated check_visit has_origin_as_agent hush key_of_any_tenant lacks leads_global_rows local_names
    mixed_obstacle sources_of would_be_caught`,
  /** SECURITY DEFINER functions that first check for a real write or trigger, a replica session or a signature. */
  definerWriters: 'check_late note_replica_write submit_mixed tell_change',
  /**
   * SECURITY DEFINER functions that a proxy calls with an application's login. They record or request only what a session
   * through a proxy causes too, such as a confirmation that other regions have applied a commit.
   */
  definersOfProxies: 'ask_readers ask_receipt await_readers global_obstacle note_session watch_copy',
} as const

/** The tables and sequences that every role may use, by their privileges. */
export const PUBLIC_RELATIONS = {
  /** The state of the fence, which its triggers read as the writer, and the kinds of the tables, which proxies read. */
  SELECT: `calm child_table directory_table fence forced installation lease leased_in listed_table mixed_hold narrowed paused_until regrouped
    removed_shards replaced restricted revoked shard tenant_setting`,
  /** Notes that triggers make as the writer. */
  INSERT: 'mixed_write tenant_change written',
  'SELECT,INSERT,DELETE': 'replica_write',
} as const

/** Splits lists of names that are separated by white space. */
export const namesIn = (...lists: readonly string[]): string[] => lists.flatMap((list) => list.trim().split(/\s+/))

/** The tables that every role may write. */
export const WRITTEN_BY_PUBLIC = namesIn(PUBLIC_RELATIONS.INSERT, PUBLIC_RELATIONS['SELECT,INSERT,DELETE'])

/** SQL for the name under which an object is listed. Numbered objects, such as `lease_7`, are listed without their number. */
export const listedName = (name: string): string => `regexp_replace(${name}, '_[0-9]+$', '')`

const isIn = (name: string, ...lists: readonly string[]): string =>
  `${listedName(name)} = any('{${namesIn(...lists).join()}}')`

/**
 * A query for the objects of the schema whose privileges the current role can change. `type` is as in `pg_default_acl`: n is a
 * schema, r a table, S a sequence, and f a function. `of_public` has the privileges that PUBLIC should have by the lists above.
 */
const OBJECTS = `select * from (
    select 'schema meridian', 'n', nspowner, nspacl, '{USAGE}'::text[] from pg_namespace where nspname = 'meridian'
    union all select case relkind when 'S' then 'sequence ' else 'table ' end || oid::regclass, case relkind when 'S' then 'S' else 'r' end,
        relowner, relacl, case
        ${Object.entries(PUBLIC_RELATIONS)
          .map(([privileges, names]) => `when ${isIn('relname', names)} then '{${privileges}}'`)
          .join('\n        ')} else '{}'::text[] end
      from pg_class where relnamespace = 'meridian'::regnamespace and relkind in ('r', 'S', 'v')
    union all select 'routine ' || oid::regprocedure, 'f', proowner, proacl,
        case when ${isIn('proname', ...Object.values(PUBLIC_FUNCTIONS))} then '{EXECUTE}' else '{}'::text[] end
      from pg_proc where pronamespace = 'meridian'::regnamespace
  ) objects (object, type, owner, acl, of_public) where pg_has_role(owner, 'usage')`

/** A DO block that executes each statement that the given query returns. */
const runEach = (statements: string): string =>
  `\ndo ${quoteText(`declare statement text; begin for statement in ${statements} loop execute statement; end loop; end`)};`

/** Grants the listed privileges that PUBLIC lacks. It locks no table. */
export const GRANTS_SQL = runEach(`
  select format('grant %s on %s to public', array_to_string(of_public, ', '), object) from (${OBJECTS}) objects
  where not of_public <@ array(select privilege_type from aclexplode(acl) where grantee = 0)`)

/**
 * Revokes what PUBLIC has beyond the list, and what roles have got from default privileges. Default privileges for SELECT in
 * this very schema stay in force, because they mark a role that runs `pg_dump`. So do the grants that an administrator has made
 * by hand, which `check` reports.
 *
 * The grantee 0 is PUBLIC. A NULL ACL matters only for a function, which PUBLIC may then execute. The owner of the object and
 * that of the installation keep their privileges. For any other role, the subquery is NULL if no default privilege names the
 * role, so its grant counts as made by hand.
 */
const REVOKES_SQL = runEach(`
  select format('revoke %s on %s from %s cascade', string_agg(privilege_type, ', '), object,
      case grantee when 0 then 'public' else grantee::regrole::text end)
  from (${OBJECTS}) objects, aclexplode(coalesce(acl, acldefault('f', owner))) held
  where grantee not in (owner, (select relowner from pg_class where oid = 'meridian.installation'::regclass))
    and (acl is not null or type = 'f') and case when grantee = 0 then privilege_type <> all(of_public) else (
      select not bool_or(defaclnamespace <> 0 and given.privilege_type = 'SELECT' and held.privilege_type = 'SELECT')
      from pg_default_acl, aclexplode(defaclacl) given
      where defaclrole = owner and defaclobjtype::text = type and defaclnamespace in (0, 'meridian'::regnamespace)
        and given.grantee = held.grantee) end
  group by object, grantee`)

/** Gives all objects their listed privileges. Run it in each transaction that creates an object. It locks no table. */
export const PRIVILEGES_SQL = GRANTS_SQL + REVOKES_SQL
