// The stable names of the reasons for which the proxy refuses a statement, or sends it to another database. An error shows
// its name in the detail, and `docs/reference/refusals.md` is generated from these tables. A released name never changes.
// The refusals that a database raises itself are in `stored/refusals.ts`.
//
// A tenant's owner is the one database that may write it, and other regions may have a lagging copy. The home is the database
// that writes global rows. A restricted tenant must stay out of some regions. To replay a transaction is to roll it back and run
// it again elsewhere, and to forward it is to replay it where all tenants have a copy. A local table is not replicated. A mixed
// transaction writes a tenant and also global rows outside the home. A lock statement only takes or releases advisory locks, and
// runs at the home, on a second connection. An agent is the process that manages a database.

import { PLACEHOLDER } from '../db/refusal-text.ts'
import type { RefusalText, Values } from '../db/refusal-text.ts'
import { STORED_REFUSALS } from '../stored/refusals.ts'

export const NAME_TENANT = 'Confine each tenant table to one tenant in WHERE'
export const IN_EACH_REGION = `Or run it in each region, after SET meridian.rows = 'owned', and with WHERE meridian.owns(TENANT_COLUMN).`
export const ALLOW_OLDER_ROWS = `Or allow older rows: SET meridian.max_age = '1h'.`
export const SPLIT = 'Use two transactions, or keep the tenants in one region.'
const READ_ALONE = 'Or read the rows with a plain SELECT, in a transaction of its own.'
export const LOCK_ALONE =
  'Take and release each advisory lock in a query of its own, such as SELECT pg_advisory_xact_lock($1)'
const SEE_STATUS = 'See: meridian status'
const RETRY_OR_STATUS = 'Run the transaction again. If that fails too, see: meridian status'
const LACKS_TENANTS = 'meridian: {database} keeps no copy of some tenants, and'
const NEEDS_ALL = 'This statement needs all: it {cause}'
const OLD_SNAPSHOT =
  'meridian: the snapshot of this transaction may lack rows of other regions, which this statement needs: it {cause}'

/**
 * The errors, by name. `code` is the SQLSTATE, and the client gets `message` and `hint`, with a value for each `{placeholder}`.
 * `when` and `remedy` are only for the reference page, where `remedy` replaces a hint that is missing or has placeholders.
 */
export const REFUSALS = {
  // The rows of the statement have another owner, or several.
  'needs-one-owner': {
    code: '0A000',
    when: 'The statement locks rows, reads them as `SERIALIZABLE`, or reads system columns such as `xmin`, and its conditions do not confine it to one owner. A row lock is refused only if probes find matching rows of two owners, or cannot be used.',
    message: 'meridian: this statement {action} that several regions may own: it {cause}',
    hint: `${NAME_TENANT}. ${IN_EACH_REGION}`,
  },
  'not-safe-on-copy': {
    code: '0A000',
    when: 'The statement runs code that the proxy cannot follow, such as a volatile function in C or with dynamic SQL, and no tenant tells where to run it.',
    message: 'meridian: this statement is not known to be safe on a copy: it {cause}',
    hint: '{remedy}',
    remedy:
      'Name the tenant that it works for, by `SET LOCAL meridian.key`; if it changes a role, name a tenant that the home owns. Declare a function that only reads as `STABLE`.',
  },
  'second-owner': {
    code: '0A000',
    when: 'The transaction has written or locked rows in one database, and the statement needs the owner of a tenant in another. See also `two-owners`.',
    message:
      'meridian: this statement {action} of a tenant in another region, but its transaction has written or locked rows here',
    hint: SPLIT,
  },
  'two-owners': {
    code: '0A000',
    when: 'One statement or transaction has written rows of two tenants that have different owners. A write counts even if `ROLLBACK TO` has undone it.',
    message: 'meridian: this transaction needs two tenants that have different owners',
    hint: 'Use a transaction for each tenant, or move both to one region. To delete a global row, delete only that, and give the foreign keys to it an ON DELETE action.',
  },
  'tied-to-region': {
    code: '0A000',
    when: 'The transaction needs a tenant in another region, and uses a local table, `NOTIFY` or an advisory lock outside a lock statement.',
    message: 'meridian: this transaction {use}, and needs a tenant in another region, where that would be lost',
    hint: 'Use two transactions, or the proxy of the region of the tenant.',
  },
  'cannot-go-home': {
    code: '0A000',
    when: 'The statement needs the home, for example to change a role or to read `xmin` of a global row, and its transaction must stay in another database.',
    message: 'meridian: this statement {action}, which needs the home, and its transaction cannot go there',
    hint: SPLIT,
  },
  'global-lock-after-write': {
    code: '0A000',
    when: 'A session without a tenant locks global rows, after its transaction has written or locked rows outside the home.',
    message: 'meridian: this transaction locks global rows, and writes or locks rows in another region than the home',
    hint: SPLIT,
  },
  'old-snapshot': {
    code: '0A000',
    when: "A `REPEATABLE READ` transaction that has named a tenant, or has left the proxy's region, reads tenants of other owners. Its snapshot may lack their latest rows, and it cannot begin again, as after a row lock or a write with `RETURNING`.",
    message: OLD_SNAPSHOT,
    hint: '{remedy}',
    remedy: `${NAME_TENANT}, or use \`READ COMMITTED\`. A session with a tenant can also allow older rows with \`meridian.max_age\`.`,
  },
  'invalid-max-age': {
    code: '22023',
    when: 'The statement uses a tenant table, and `meridian.max_age` is not a time.',
    message: 'meridian: meridian.max_age is no time',
    hint: "Use a number and one of ms, s, min, h and d, as in: SET meridian.max_age = '1h'",
  },
  'cursor-setting-changed': {
    code: '0A000',
    when: 'A cursor or portal takes its tenant from a setting, as under row-level security, and that setting changes while it is open.',
    message:
      'meridian: a cursor or portal of this transaction takes its tenant from a setting, which may no longer name a tenant of its database',
    hint: 'Change settings before you open the cursor, or after its transaction. Or give the tenant as a value in WHERE.',
  },

  // The database lacks restricted tenants, and the statement cannot be forwarded to a complete copy.
  'no-complete-copy': {
    code: '0A000',
    when: 'No region has all tenants, because their restrictions have no region in common, and no single one is known to have those that the statement needs.',
    message: `${LACKS_TENANTS} no other owner has them all. ${NEEDS_ALL}`,
    hint: `{remedy}. ${IN_EACH_REGION}`,
    remedy: `${NAME_TENANT}, or run the statement in each region, after \`SET meridian.rows = 'owned'\`.`,
  },
  'owns-not-forwarded': {
    code: '0A000',
    when: 'The statement needs tenants that its database lacks, and calls `meridian.owns()`, which would give another result in another database.',
    message: `${LACKS_TENANTS} a call of meridian.owns is not forwarded. ${NEEDS_ALL}`,
    hint: `{remedy}. ${IN_EACH_REGION}`,
    remedy: "First run `SET meridian.rows = 'owned'`.",
  },
  'read-after-write': {
    code: '0A000',
    when: 'The statement needs tenants that its database lacks, and its transaction has written or locked rows there.',
    message: `${LACKS_TENANTS} the transaction must stay here for a row that it writes or locks, or after an error. ${NEEDS_ALL}`,
    hint: `{remedy}. ${READ_ALONE}`,
    remedy: 'Read before the first write, or in a transaction of its own.',
  },
  'read-tied-to-region': {
    code: '0A000',
    when: 'The statement needs tenants that its database lacks, and its transaction uses a local table, `NOTIFY`, a cursor `WITH HOLD` or an advisory lock outside a lock statement.',
    message: `${LACKS_TENANTS} the transaction must stay here because it {use}. ${NEEDS_ALL}`,
    hint: `{remedy}. ${READ_ALONE}`,
    remedy: 'Read the rows with a plain `SELECT`, in a transaction of its own.',
  },
  'write-needs-all-tenants': {
    code: '0A000',
    when: 'The statement reads tenants that its database lacks, and also writes or locks rows that must stay there.',
    message: `${LACKS_TENANTS} the statement must stay here for what it writes or locks. ${NEEDS_ALL}`,
    hint: `{remedy}. ${READ_ALONE}`,
    remedy: 'Select the keys first, in a transaction of its own, and write by them.',
  },

  // Each database has its own locks, notifications, sequences, local tables, schema and roles.
  'outside-home': {
    code: '0A000',
    when: 'Outside the home, the statement uses `LISTEN`, `NOTIFY` or a large object, takes an advisory lock and does more than that, or locks global rows in a session with a tenant. A function or trigger counts too.',
    message: 'meridian: this statement {use} outside the home, where sessions in other regions would not notice it',
    hint: '{remedy} a session at the home, such as one that names the lowest tenant. If only sessions in the same database need to notice it: {allow}',
    remedy:
      'Take each advisory lock in a query of its own. Otherwise use a session at the home, such as `shop/0`. If only sessions in the same database need to notice it, add `locks`, `notify`, `row-locks` or `large-objects` to `meridian.regional`.',
  },
  'locks-are-split': {
    code: '0A000',
    when: "The session's second connection holds an advisory lock, and the statement would take one on the first connection, where the session could block itself.",
    message:
      'meridian: this statement uses an advisory lock, and cannot run on the connection that holds the other locks of its session',
    hint: `${LOCK_ALONE}, and do not change meridian.regional in between.`,
  },
  'id-in-advance': {
    code: '0A000',
    when: 'A session without a tenant calls `nextval()` in a statement that writes nothing, while two regions own tenants.',
    message:
      'meridian: this statement generates an id in advance with nextval(), which could be lower than the ids of a tenant in another region',
    hint: 'Generate it in the INSERT, or name the tenant first. If ids need only be unique: {allow}',
    remedy:
      'Generate the id in the `INSERT`, or name the tenant first. If ids need only be unique, add `ids` to `meridian.regional`.',
  },
  'local-table-elsewhere': {
    code: '0A000',
    when: 'A session whose tenant is in another region than its proxy uses a local table.',
    message:
      'meridian: this statement uses a local table in the region of its tenant, where the other sessions of this proxy do not see it',
    hint: 'Give the table a tenant column and list it as a tenant table, or use it in a transaction that names no tenant. If every region runs its own workers: {allow}',
    remedy:
      'Make it a tenant table, or use it in a transaction that names no tenant. If every region runs its own workers, add `tables` to `meridian.regional`.',
  },
  'schema-change': {
    code: '0A000',
    when: 'The statement changes the schema or a privilege through the proxy, while two regions own tenants.',
    message: 'meridian: this statement changes the schema or a privilege, which would reach only one of the databases',
    hint: 'Run it in all of them, with: meridian schema run.{temporary} If you run it in each region yourself: {allow}',
    remedy:
      'Use `meridian schema run`. For a temporary table, write `pg_temp.` before its name. If you run the statement in each region yourself, add `schema` to `meridian.regional`.',
  },
  'role-change': {
    code: '0A000',
    when: "The statement changes an administrator, a role's `SUPERUSER`, `CREATEROLE`, `CREATEDB` or `REPLICATION`, or another role's password, or it stores a password as MD5. The agents do not copy such changes.",
    message:
      'meridian: this statement makes a change of a role that the agents do not copy from the home to the other databases',
    hint: "Store passwords with password_encryption = scram-sha-256, and not as MD5. Change an administrator, or a role's SUPERUSER, CREATEROLE, CREATEDB or REPLICATION, directly in each database. Set another role's password with: meridian postgres roles KEYSPACE --admin URL --password ROLE. If only the home needs the change: {allow}",
    remedy:
      "Store passwords with `password_encryption = scram-sha-256`. Run other changes directly in each database. Set another role's password with `meridian postgres roles KEYSPACE --admin URL --password ROLE`. If only the home needs the change, add `roles` to `meridian.regional`.",
  },
  'prepare-without-tenant': {
    code: '0A000',
    when: 'A session that has not named its tenant prepares or finishes a two-phase transaction, while two regions own tenants.',
    message: 'meridian: this statement prepares a transaction, which sessions of other regions would not find',
    hint: 'Roll it back. Prepare and finish a transaction in sessions that have named its tenant, as shop/42 does. If only sessions of this region finish it: {allow}',
    remedy:
      'Prepare and finish it in sessions that name its tenant, such as `shop/42`. If only sessions of this region finish it, add `two-phase` to `meridian.regional`.',
  },
  'prepare-elsewhere': {
    code: '0A000',
    when: 'The transaction runs in another database than its session, and is to be prepared there.',
    message:
      'meridian: this transaction runs in another region than its session, where COMMIT PREPARED would not find it',
    hint: 'Roll it back. Prepare a transaction in a session that has named its tenant, as shop/42 does, and write no global rows in it.',
  },

  // The transaction has to change its database, and cannot.
  'session-cannot-leave': {
    code: '0A000',
    when: 'The transaction needs another database, and its session has temporary tables, `LISTEN`, advisory locks on its own connection, cursors `WITH HOLD` or statements made by `PREPARE`.',
    message: 'meridian: this transaction has to run in another region, and its session cannot go there: it has {state}',
    hint: 'Use another connection for this transaction: one without such state, or one whose login names the tenant.',
  },
  'cannot-replay': {
    code: '0A000',
    when: 'The transaction needs another database, and has exchanged more than 1 MiB, uses `COPY FROM`, had a statement canceled, is a `DO` or `CALL` outside `BEGIN`, or got different results in its first three replays, as from `now()` or `nextval()`.',
    message: 'meridian: this transaction has to run in another region, and cannot be replayed there: {cause}',
    hint: 'Begin it with SET LOCAL meridian.key, and the tenant that it writes. For global rows, name the lowest tenant, such as 0.',
  },
  'cannot-reroute': {
    code: '0A000',
    when: 'The statement needs another database, and the proxy can no longer repeat the earlier part of its transaction there.',
    message: 'meridian: this statement needs another database, and its transaction cannot be replayed there',
    hint: 'Begin the transaction with SET LOCAL meridian.key, or use two transactions.',
  },
  'text-after-end': {
    code: '0A000',
    when: 'One query string ends a transaction that runs in another region, and has further statements.',
    message: 'meridian: this text goes on after the end of a transaction that runs in another region',
    hint: 'Send what follows COMMIT or ROLLBACK as a query of its own.',
  },
  'text-after-savepoint': {
    code: '0A000',
    when: 'One query string undoes the naming of the tenant with `ROLLBACK TO`, and has further statements.',
    message:
      'meridian: this text rolls back to a savepoint from before its tenant was named, and goes on in another region',
    hint: 'Name the tenant before the savepoint.',
  },
  'text-after-mixed-commit': {
    code: '0A000',
    when: 'More statements follow the `COMMIT` of a mixed transaction in the same query string, or the query that commits has `CALL` or `DO`.',
    message: 'meridian: this text or procedure may go on after a commit of global rows and a tenant outside the home',
    hint: 'Put it between BEGIN and COMMIT, and send what follows COMMIT as a query of its own.',
  },
  'unclear-tenant': {
    code: '0A000',
    when: "One query computes the tenant and goes on to use rows, as `SELECT log_in('ann'); SELECT * FROM orders` does, while two regions own tenants.",
    message: 'meridian: the proxy cannot tell for which tenant this query runs, and the tenants have different owners',
    hint: '{remedy}',
    remedy: 'Name the tenant in a query of its own.',
  },
  'tenant-named-late': {
    code: '25001',
    when: 'The transaction has written rows, and then names a tenant of another region.',
    message: 'meridian: the transaction has named a tenant of another region too late',
    hint: '{remedy}',
    remedy: "Name the tenant in a query of its own, before the transaction's first write.",
  },
  'tenant-named-after-global-write': {
    code: '0A000',
    when: 'The transaction has written global rows at the home, and then names a tenant of another region where it cannot be replayed.',
    message: 'meridian: this transaction writes global rows of {table}, and names a tenant that is not at the home',
    hint: 'Use two transactions, or move the tenant to the home.',
  },
  'type-oid': {
    code: '0A000',
    when: 'The session has changed its database, and a query of the catalog has a number that may or may not be the OID of a type.',
    message: 'meridian: the session has left the database of its login, where types have other OIDs, and {cause}',
    hint: "Name the type, as in 'mood'::regtype. Or ask the catalog in a statement of its own, with each OID as a parameter.",
  },

  // The errors that Meridian's triggers and functions raise inside a database.
  ...STORED_REFUSALS,

  // The proxy does not speak this part of the protocol.
  'protocol-version': {
    code: '0A000',
    when: 'The client asks for another major version of the protocol than 3.',
    message: 'the proxy speaks protocol 3.0, not {version}',
    remedy: 'Use a newer driver.',
  },
  'replication-connection': {
    code: '0A000',
    when: 'The client asks for a replication connection.',
    message: 'the proxy takes no replication connection',
    hint: 'Connect to the database.',
  },
  'migration-copy': {
    code: '0A000',
    when: 'A tool under `meridian schema run` sends `COPY FROM STDIN` with the extended protocol.',
    message: 'meridian: send COPY FROM STDIN as a simple query',
    remedy: 'Send it as a simple query.',
  },
  'migration-encoding': {
    code: '0A000',
    when: 'A tool under `meridian schema run` uses another client encoding than UTF8.',
    message: 'meridian: the migration login needs the client_encoding UTF8',
    remedy: "Set the tool's `client_encoding` to `UTF8`.",
  },
  'migration-statement': {
    code: '0A000',
    when: 'A tool under `meridian schema run` sends a statement that cannot run alike in all databases.',
    message: 'meridian: {cause}',
    remedy: 'Follow the message, which says what to change.',
  },

  // These pass by themselves, or when an outage ends.
  'copy-is-late': {
    code: '57P03',
    when: "The statement cannot go to a single owner, and the region's copy of other regions' tenants has lagged for 15 s.",
    message:
      'meridian: this database has no current copy of the tenants of other regions, and this statement needs one: it {cause}',
    hint: 'See meridian status. {remedy}',
    remedy: `See \`meridian status\`. ${NAME_TENANT}, or allow older rows with \`meridian.max_age\`.`,
  },
  'global-rows-are-late': {
    code: '57P03',
    when: 'The statement reads global rows in a database that is not sure to have the latest, as in a region that is cut off, and the home has not confirmed them in time.',
    message:
      'meridian: this statement reads global rows, and this database may lack their latest changes: the home does not answer, or its changes do not arrive',
    hint: `See meridian status. ${ALLOW_OLDER_ROWS}`,
  },
  'key-is-unconfirmed': {
    code: '57P03',
    when: "A write violates a unique or foreign key in the copy of another region's rows, and that region has not confirmed them in time.",
    message:
      'meridian: this write violates {constraint} in a copy that may be outdated, and the region that owns the rows does not confirm it',
    hint: SEE_STATUS,
  },
  'key-was-outdated': {
    code: '40001',
    when: "A write has violated a unique or foreign key only because the copy of another region's rows lagged, and the proxy could not replay its transaction.",
    message: "meridian: this write has violated {constraint} only in an outdated copy of another region's rows",
    hint: 'Run the transaction again.',
  },
  'complete-copy-is-late': {
    code: '57P03',
    when: 'The statement has to be forwarded, and the region with a copy of every tenant is down or lags.',
    message:
      'meridian: the region with a copy of every tenant is unreachable or behind, and this statement needs that copy: it {cause}',
    hint: 'See meridian status. {remedy}.',
    remedy: `See \`meridian status\`. ${NAME_TENANT}.`,
  },
  'snapshot-before-copy': {
    code: '40001',
    when: "A `REPEATABLE READ` transaction took its snapshot while the region's copy lagged, and now reads other regions' tenants or global rows. It cannot begin again, as after a row lock or a write with `RETURNING`.",
    message: OLD_SNAPSHOT,
    hint: 'Run the transaction again.',
  },
  'owner-is-down': {
    code: '57P03',
    when: 'The statement needs the owner of a tenant, which does not answer.',
    message: 'meridian: this statement needs the database of {region}, which does not answer',
    hint: SEE_STATUS,
  },
  'owner-awaits-standby': {
    code: '57P03',
    when: 'A read has to leave a lagging copy for the owner, whose commits wait for a silent synchronous standby.',
    message: 'meridian: this database has no current copy, and commits in {region} wait for their synchronous standby',
    hint: `See meridian status. ${ALLOW_OLDER_ROWS}`,
  },
  'probe-unanswered': {
    code: '57P03',
    when: 'The proxy has to ask all owners for the rows of the statement, and one does not answer.',
    message: 'meridian: another region may have rows for this statement, and cannot be asked: {cause}',
    hint: `See meridian status. ${NAME_TENANT}.`,
  },
  'row-may-be-moving': {
    code: '40001',
    when: 'The statement names a row by its key, no available owner has it, and some tenants are moving or unavailable.',
    message: 'meridian: this statement names a row that may belong to a tenant that is moving or unavailable',
    hint: RETRY_OR_STATUS,
  },
  'home-is-behind': {
    code: '40001',
    when: "The transaction has to write global rows, and the home is down, or lacks this region's latest writes, to which they may refer.",
    message:
      'meridian: the transaction has to go to the home, which is down or does not have the latest writes of this region yet',
    hint: RETRY_OR_STATUS,
  },
  'range-without-owner': {
    code: '57P03',
    when: 'The statement needs the home, or a database that owns all tenants, and a range has had no owner for 15 s.',
    message: 'meridian: this statement {use}, and a range that it needs has no owner',
    hint: SEE_STATUS,
  },
  'no-catalog': {
    code: '57P03',
    when: "The proxy cannot analyze the statement, because it cannot read the database's catalog.",
    message: 'meridian: the proxy cannot read the catalog: {cause}',
    hint: SEE_STATUS,
  },
} as const satisfies Record<string, RefusalText>

/**
 * Why the proxy runs a statement in another database than the one in which its transaction is.
 */
export const ROUTES = {
  'writes-tenant': 'The statement writes a tenant that another database owns, and goes there.',
  'owner-must-run':
    'The statement locks rows, reads them as `SERIALIZABLE`, reads system columns or runs code that the proxy cannot follow. It goes to the owner of its tenant.',
  'takes-turn':
    'The statement takes rows by `SKIP LOCKED`. It goes to one of the owners that have matching rows, and takes only the rows of that owner.',
  'late-local-copy': "The region's copy of the tenant lags, so the read goes to the tenant's owner.",
  'no-local-copy': "The region has no complete copy, so the read goes to the tenant's owner.",
  'needs-complete-copy':
    'The statement needs tenants that its database lacks. It is forwarded to the nearest owner that has a copy of all tenants.',
  'needs-tenant-copies':
    'The statement reads tenants of another owner, and cannot use a copy of all tenants. It runs in a database that has these tenants, once that has all their earlier commits.',
  'returns-to-region':
    "A forwarded transaction has only read, and returns to its session's database for a read of a tenant that is owned there.",
  'writes-global-rows': 'The statement writes global rows, and goes to the home.',
  'locks-global-rows': 'A session without a tenant locks global rows, and goes to the home.',
  'needs-home': 'The statement changes a role or reads system columns of global rows, and goes to the home.',
  'uses-regional-state':
    "The transaction has left its session's database, and returns there for a local table or a notification.",
  'advisory-lock': 'The statement only takes or releases advisory locks. It runs at the home, on a second connection.',
  'needs-latest-rows':
    "A `REPEATABLE READ` transaction has taken its snapshot before the copy had the other regions' latest commits. It begins again in the same database.",
} as const satisfies Record<string, string>

export type RefusalName = keyof typeof REFUSALS
export type RouteName = keyof typeof ROUTES

/**
 * The fields of the error that a refused statement gets.
 */
export interface Refusal {
  readonly name: RefusalName
  /** The SQLSTATE. */
  readonly code: string
  readonly message: string
  readonly hint: string | undefined
}

/**
 * Returns a refusal, with a value for each `{placeholder}` of its message and hint.
 */
export function refusal<Name extends RefusalName>(name: Name, ...[values]: Values<(typeof REFUSALS)[Name]>): Refusal {
  const { code, message, hint }: RefusalText = REFUSALS[name]
  const given: Readonly<Partial<Record<string, string>>> = values ?? {}
  const fill = (text: string): string => text.replaceAll(PLACEHOLDER, (_, key: string) => given[key] ?? '')
  return { name, code, message: fill(message), hint: hint === undefined ? undefined : fill(hint) }
}
