import { BASE_LOCKS } from '../fence/locks.ts'

// The names, settings and SQL fragments that proxies, agents and databases share for mixed transactions. Such a transaction writes
// rows of a tenant and also global rows (rows without a tenant, such as users), although another database, the home, owns the global
// rows. It runs at the tenant's owner, here called its origin, and commits in both databases or in neither:
//
// 1. Its global writes go to the origin's own copy, so that its reads, triggers and foreign keys work. They are tentative.
// 2. At COMMIT, the last deferred trigger withdraws (undoes) them, because only replication from the home may change that copy. It
//    sends the changed rows as a notice to the proxy, which stores them as a request on another connection.
// 3. The origin's agent applies the changes at the home, if the old rows still match there, and runs PREPARE TRANSACTION.
//    It stores the result as the request's vote.
// 4. The waiting trigger sees the vote, checks the fence again, and lets the transaction commit with a decision row.
// 5. The agent runs COMMIT PREPARED. If it dies first, the home's agent asks the origin for the decision row.
//
// Claims are global rows that reserve unique values. The agent is the process that manages a database, and the fence is the check that
// a database may still write a tenant. The proxy replays a transaction by rolling it back and running its statements again.
// `docs/internals/mixed-transactions.md` explains what happens in moves and takeovers.

/** The settings, SQLSTATEs and queries by which a database and a proxy communicate about mixed transactions. */
export const MIXED = {
  /** A setting of the login: a proxy passes this session's requests on. */
  relayed: 'meridian.relayed',
  /**
   * A setting by which the proxy asks a database to accept a replay's global writes tentatively, and not to refuse them.
   * Example: a transaction inserts a user at the home, and then an order of a tenant in eu-west, so it is replayed in eu-west.
   * The value is the result of {@link MIXED.replayValueSql}, or {@link MIXED.mayStay}.
   */
  replayed: 'meridian.replayed',
  /**
   * The value for a transaction that is replayed where it is, because the home could not repeat it. For example, it has read a
   * tenant of which the home has no replica, and then updates a user. Its global writes are tentative if possible.
   */
  mayStay: 's',
  /**
   * Returns the ids and times that defaults have generated so far. A replay reuses them, because the application may have seen
   * them. NULL forbids the replay: the transaction has also written a tenant, or could not write its global rows tentatively.
   */
  replayValueSql: 'select meridian.replay_value()',
  /**
   * The SQLSTATE of a notice with a part of a request. The last part has the transaction's id as its column name, and as its
   * table name a table of the application that has changed, if there is one.
   */
  notice: 'MD003',
  /** The schema name in an error 40001 that lasts only a moment, as during a move of the home. The proxy waits, and replays. */
  homeIsMoving: 'meridian home',
  /** The limit for the changed global rows of one transaction, as JSON. A request is twice as long, because it is in hex. */
  bytesMax: 4 * 1024 * 1024,
  /** Stores the request $2 of the transaction $1. $3 is empty, or a {@link MixedRefusal} with which its commit must fail. */
  submitSql: 'select meridian.submit_mixed($1, $2, $3)',
  /** Waits for about a second, and returns the {@link MixedOutcome} of the ended transaction $1, or NULL. */
  awaitSql: 'select meridian.await_mixed($1)',
} as const

/** The error with which a mixed transaction fails at its commit. */
export interface MixedRefusal {
  readonly code: string
  readonly message: string
  readonly hint?: string | undefined
  /** The stable name of a refusal with SQLSTATE 0A000. */
  readonly reason?: string | undefined
  readonly schema?: string | undefined
  readonly table?: string | undefined
  readonly constraint?: string | undefined
}

/**
 * How a mixed transaction has ended.
 *
 * - `replicated`: both databases have committed, and all regions with sessions have the global rows.
 * - `committed`: both have committed.
 * - `unsure`: both have committed, but the home's write lease had ended. If another region has taken over meanwhile, the former
 *   home lists the global rows among the transactions that the failover has lost.
 * - `aborted`: neither commits.
 * - `lost`: the origin has committed, but the home has not, and the global rows are in the list of lost transactions.
 */
export type MixedOutcome = 'replicated' | 'committed' | 'unsure' | 'aborted' | 'lost'

/** A setting that is `on` from a transaction's first tentative write, and `withdrawn` at its commit. */
export const TENTATIVE = 'meridian.tentative'
/** SQL: the transaction has written global rows tentatively. */
export const IS_TENTATIVE = `current_setting('${TENTATIVE}', true) <> ''`
/** SQL: the session comes through a proxy that passes its requests on. */
export const IS_RELAYED = `current_setting('${MIXED.relayed}', true) = 'on'`

/** The trigger that records tentative writes. By its name it fires after `meridian_write`, which makes a write tentative. */
export const RECORD_TRIGGER = 'meridian_written'

/** SQL for the table of `change`. The JSON `document` of a request has an array `changes`, with one such item for each row. */
export const RELATION_OF_CHANGE = `format('%I.%I', change ->> 'schema', change ->> 'table')::regclass`
/** A JSON path from the document of a request to those of its changes that are claims of unique values. */
export const CLAIM_CHANGES = `'$.changes[*] ? (@.schema == "meridian" && @.table == "claim")'`
/** SQL: the document of a request changes nothing but claims. */
export const HAS_ONLY_CLAIMS = `jsonb_path_query_array(document, ${CLAIM_CHANGES}) = document -> 'changes'`
/**
 * SQL: all changes of this request are claims that name the tenants that have written the value (`writers`). A commit normally
 * waits until the origin has replicated its changes, because a next request from outdated rows would fail in step 3. The home
 * merges these claims even if the origin's replica was outdated, so they need no such wait.
 */
export const IS_MERGED = `not jsonb_path_exists(document, '$.changes[*] ? (!exists(@.writers))')`

/** How the identifiers of Meridian's prepared transactions begin. */
export const GID_PREFIX = 'meridian/'
/** The channel on which an agent learns of new requests. The payload is the id. */
export const MIXED_CHANNEL = 'meridian_mixed'
/** How long a commit waits for its vote. */
export const VOTE_MS_MAX = 10_000

/** Both keys of the advisory lock that a mixed transaction holds from its request to its end. */
export const runningLock = (id: string): string => `${BASE_LOCKS + 40}, hashtext(${id}::text)`

/**
 * SQL for the node from which this database gets its global rows. NULL at the home. The row of `meridian.copy` with the empty key
 * names the subscription (stream) that brings these rows, and `meridian.stream` has its source.
 */
export const HOME_NODE = `(select s.document ->> 'source' from meridian.copy c join meridian.stream s on s.name = c.stream where start_key = '')`

/** Function attributes under which a value has the same text in every session, and is read back unchanged. */
export const FIXED_SETTINGS = `set search_path = pg_catalog, pg_temp set timezone = 'UTC' set datestyle = 'ISO, MDY'
  set intervalstyle = iso_8601 set extra_float_digits = 3 set bytea_output = hex set lc_monetary = 'C' set xmloption = content
  set array_nulls = on set quote_all_identifiers = off set row_security = off set jit = off`

/** Function attributes for a query that PostgreSQL would plan anew at each commit, although that takes longer than running it. */
export const PLAN_ONCE = 'set plan_cache_mode = force_generic_plan set jit = off'
