import { quoteText } from '../db/quoting.ts'
import { TRUNCATE_TRIGGER } from './fence/fence-sql.ts'
import { HAS_UNSAFE_UPDATE_OF } from './fence/update-of-sql.ts'
import { COMPARES_UNSENT_COLUMNS, SEARCHES_INVALID_INDEX, SEARCHES_LOSSY_INDEX } from './row-search.ts'
import { GUARD_TRIGGERS } from './sql/guard-sql.ts'

// Everything that Meridian assumes of a database after `install`, as SQL conditions with a message for the operator. The
// agent that manages the database keeps checking them (`assumptions/watch.ts`). Example: after ALTER TABLE ... SET
// UNLOGGED, a table's rows would no longer be replicated, and a failover would silently lose them.
//
// A stream is a subscription between two regions, and a copy is the rows that it maintains. The fence is the triggers that
// refuse writes to tenants owned elsewhere. A global table has no tenant column, and is replicated to every region.

/** Something that holds for each tenant table, each global table and each of their partitions. */
export interface TableAssumption {
  /**
   * SQL that is true if the assumption is violated. `t` is the row of `meridian.listed_table`, and `c` is the row of
   * `pg_class` for the table or partition.
   */
  readonly isBroken: string
  /** The message, which follows the name of the table. `%s` stands for that name as SQL needs it. */
  readonly message: string
  /** Set if a violation can make copies differ. While it lasts, no copy counts as in sync. */
  readonly endangersCopies?: true
}

const INSTALL = 'Run `meridian postgres install` in every region'

/** SQL: the replica identity of a row of `pg_class` has the column `tenant_column`. For a global table, any will do. */
export const hasTenantIdentity = (table: string): string => `(${table}.relreplident = 'f' or exists (
  select from pg_index join pg_attribute on attrelid = indrelid and attnum = any((indkey::int2[])[0:indnkeyatts - 1])
  where indrelid = ${table}.oid and tenant_column in (attname, '') and indimmediate and indisvalid
    and case ${table}.relreplident when 'd' then indisprimary when 'i' then indisreplident end))`

/** A condition on `pg_trigger`: the trigger runs one of Meridian's functions. */
export const IS_OUR_TRIGGER = `tgfoid = any(array(select oid from pg_proc where pronamespace = 'meridian'::regnamespace))`

const TENANT = `select from pg_attribute where attrelid = c.oid and tenant_column in (attname, '')`
const IS_ROOT = 'c.oid = t.relation'

export const TABLE_ASSUMPTIONS = {
  exists: {
    isBroken: 'c.oid is null',
    message: `was dropped. ${INSTALL}, with a tables file that lacks it`,
    endangersCopies: true,
  },
  logged: {
    isBroken: `c.relkind = 'r' and c.relpersistence <> 'p'`,
    message: 'is unlogged, so its rows are not copied. Run: ALTER TABLE %s SET LOGGED',
    endangersCopies: true,
  },
  stored: {
    isBroken: `c.relkind = 'f'`,
    message: 'is a foreign partition, so its rows are not copied. Detach it',
    endangersCopies: true,
  },
  alone: {
    isBroken: `${IS_ROOT} and (exists (select from pg_inherits where inhrelid = c.oid)
      or c.relkind = 'r' and exists (select from pg_inherits where inhparent = c.oid))`,
    message: 'has got a parent, or a child by INHERITS, whose rows are not copied. Undo that',
    endangersCopies: true,
  },
  guarded: {
    isBroken: `c.oid is not null and (select count(*) from pg_trigger
      where tgrelid = c.oid and tgname = any('{${GUARD_TRIGGERS.join()}}') and tgenabled in ('R', 'A')) < ${GUARD_TRIGGERS.length}`,
    message:
      'has lost the triggers that keep out the rows of former owners. Streams to this database stand still until the agent has restored them',
    endangersCopies: true,
  },
  validIndex: {
    isBroken: `c.relkind = 'r' and ${SEARCHES_INVALID_INDEX}`,
    message:
      'has no key, and an index that is unfinished or invalid, so PostgreSQL before 16.16, 17.12 and 18.7 can skip its replicated updates and deletes. Wait for the build, drop an invalid index, or update PostgreSQL',
    endangersCopies: true,
  },
  exactKey: {
    isBroken: SEARCHES_LOSSY_INDEX,
    message:
      'has a multirange in its key, so PostgreSQL before 18.7 can replicate an update or a delete to the wrong row. Update PostgreSQL',
    endangersCopies: true,
  },
  comparable: {
    isBroken: COMPARES_UNSENT_COLUMNS,
    message:
      'has no key, and a dropped or generated column, so PostgreSQL before 15.3 skips its replicated updates and deletes. Update PostgreSQL',
    endangersCopies: true,
  },
  tenantColumn: {
    isBroken: `${IS_ROOT} and not exists (${TENANT})`,
    message: `has lost its tenant column, or that has another name. Undo that, or name the new one in the tables file. ${INSTALL}`,
  },
  tenantRequired: {
    isBroken: `${IS_ROOT} and exists (${TENANT} and not attnotnull) and exists (select from pg_trigger
      where tgrelid = c.oid and tgfoid = 'meridian.at_commit'::regproc)`,
    message: `has a tenant column that may be NULL now, and the fence refuses such rows. ${INSTALL}`,
  },
  tenantTriggers: {
    isBroken: HAS_UNSAFE_UPDATE_OF,
    message:
      'has triggers that could miss a changed tenant, because an event trigger of Meridian was dropped or bypassed. The agent replaces them as soon as it can lock the table',
  },
  knownPartition: {
    isBroken: `not ${IS_ROOT} and not exists (select from pg_trigger where tgrelid = c.oid and tgname = '${TRUNCATE_TRIGGER}')`,
    message: `is a partition that was made by hand. Make it in every region. ${INSTALL}`,
  },
  identity: {
    isBroken: `c.relkind <> 'f' and exists (${TENANT}) and not ${hasTenantIdentity('c')}`,
    message: 'has no replica identity with the tenant, so its updates and deletes fail',
  },
  owned: {
    isBroken: `not pg_has_role(c.relowner, 'usage') or not has_schema_privilege(c.relnamespace, 'usage')
      or not has_table_privilege(c.oid, 'select')`,
    message:
      'is out of reach for the agent, which needs the rights of its owner. `meridian postgres check` prints the fix',
  },
  visible: {
    isBroken: 'c.relforcerowsecurity and row_security_active(c.oid)',
    message:
      'forces row-level security on the agent, which must see all rows. `meridian postgres check` prints the fix',
  },
  plainTriggers: {
    isBroken: `exists (select from pg_trigger where tgrelid = c.oid and tgenabled in ('R', 'A') and tgparentid = 0 and not ${IS_OUR_TRIGGER})`,
    message: 'has a trigger that runs for copied rows, so regions may differ. `meridian postgres check` prints the fix',
  },
  plainRules: {
    isBroken: `c.relhasrules and exists (select from pg_rewrite where ev_class = c.oid and ev_enabled in ('R', 'A'))`,
    message:
      'has a rule that is enabled as REPLICA or ALWAYS, so it changes what the agent does to copies. Use ENABLE RULE',
  },
} as const satisfies Record<string, TableAssumption>

/** SQL: a publication of ours leaves out a kind of change, or sends `TRUNCATE`, which ignores its row filter. */
export const PUBLISHES_WRONGLY = 'not (pubinsert and pubupdate and pubdelete and pubviaroot) or pubtruncate'

const THIS_DATABASE = '(select oid from pg_database where datname = current_database())'

/** Something that holds for the whole database. */
export interface DatabaseAssumption extends Pick<TableAssumption, 'endangersCopies'> {
  /** A query for the names of the objects that violate the assumption. */
  readonly breakers: string
  /** The message. `%s` stands for the name of such an object. */
  readonly message: string
}

/** What goes wrong in a session with `session_replication_role = replica`. The fence still checks each row that it writes. */
export const REPLICA_ROLE_EFFECT =
  "Meridian's triggers for TRUNCATE, child tables, changes of tenant and deletes of global rows do not fire"

export const DATABASE_ASSUMPTIONS: readonly DatabaseAssumption[] = [
  {
    breakers: `select pubname from meridian.stamp join pg_publication on pubname = name where ${PUBLISHES_WRONGLY}`,
    message: 'the publication %s has other options than the agent gave it',
    endangersCopies: true,
  },
  {
    breakers: `select subname from pg_subscription join meridian.stream on name = subname
      where subdbid = ${THIS_DATABASE} and subskiplsn <> '0/0'`,
    message: 'the subscription %s was told to skip a transaction',
    endangersCopies: true,
  },
  {
    breakers: `select current_database() where exists (select from pg_db_role_setting
        where setrole = 0 and setdatabase in (0, ${THIS_DATABASE}) and 'session_replication_role=replica' ilike any(setconfig))
      or exists (select from pg_settings where name = 'session_replication_role' and reset_val = 'replica' and source = 'configuration file')`,
    message: `sessions of the database %s begin with session_replication_role = replica, so ${REPLICA_ROLE_EFFECT}. \`meridian postgres check\` prints the fix`,
  },
]

/** SQL for the text of a breach, or NULL. */
export const breachSql = ({ breakers, message }: DatabaseAssumption): string =>
  `(select min(format(${quoteText(message)}, breaker)) from (${breakers}) found (breaker))`

/**
 * Messages for manual changes that replication does not carry, after which copies count as in sync only once they have been
 * compared. Each change leaves a trace in the catalog, even if it is undone at once. `changes-sql.ts` checks for the traces
 * with each heartbeat.
 */
export const CHANGES = {
  triggers: 'the triggers of Meridian on %s were changed',
  columns: 'the columns of %s were changed',
  labels: 'a label of an enum in %s was renamed',
  index:
    'the index by which replication finds the rows of %s was replaced, and this version of PostgreSQL may have skipped changes meanwhile',
  rows: 'the table %s was rewritten or truncated',
  partitions: 'the table %s lost a partition, or got one with rows',
  publication: 'the publication %s was changed',
} as const

/**
 * Messages about a sequence that feeds a listed table, and so must generate other values than in any other region. Each
 * follows the name of the sequence. The agent repairs these violations where it can.
 */
export const SEQUENCE_ASSUMPTIONS = {
  interleaved: 'generates the same values as in other regions. `meridian postgres check` prints the fix',
  ownOffset: (peer: string): string =>
    `has the same offset as in the database of ${peer}, so both generate the same values. \`meridian postgres check\` prints the fix`,
  noOverlap: (why: string): string =>
    `was set to values that other regions have or will generate, and cannot be set back: ${why}`,
} as const

/** SQL for the name of a row of `pg_class`, as `formatTable` writes it. */
export const shownName = (table: string): string =>
  `concat((select nspname || '.' from pg_namespace where oid = ${table}.relnamespace and nspname <> 'public'), ${table}.relname)`

/** For `from`: each replicated table and each of its partitions, as `t` and `c`. It locks no table. */
export const PARTS = `(
  with recursive part (root, oid) as (
    select relation, relation::oid from meridian.listed_table where tenant_column is not null
    union all select root, inhrelid from part join pg_inherits on inhparent = part.oid join pg_class on pg_class.oid = inhrelid and relispartition
  ) table part) part join meridian.listed_table t on t.relation = part.root left join pg_class c on c.oid = part.oid`
