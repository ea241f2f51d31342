// Names for the values that Meridian's PL/pgSQL functions keep in custom settings during a transaction, and SQL conditions on
// them. A condition is NULL if the session has never had its setting.
//
// The fence is the set of triggers that admit writes only to tenants that this database owns, and a shard is a range of
// tenants. Global rows belong to no tenant, and only the home database commits them. Elsewhere, writes to them are tentative:
// the commit undoes them, and sends them to the home. The proxy replays a transaction by running it again in another database.
// Its generated values, such as ids from sequences, are passed on, because the application may have seen them.
import { MIXED } from './mixed/protocol.ts'

/**
 * The fence has let this transaction write a tenant, a shard or the global rows. It notes each such admission (a gate) in the
 * setting `meridian.gates`, and checks at the commit that this database still owns what the gates name.
 */
export const HAS_GATE = `current_setting('meridian.gates', true) <> ''`
/**
 * A LIKE pattern for a value of `meridian.gates` with more than one gate. Each begins with a space, and ends with a semicolon.
 */
export const SEVERAL_GATES = `'%; %'`
/** The setting lists the tables in which the transaction has written global rows. */
export const HAS_WRITTEN_GLOBAL_ROWS = `current_setting('meridian.globals', true) <> ''`
/** The statement runs in every database, as in a migration, so other regions need not be told of its deletes. */
export const RUNS_IN_EVERY_DATABASE = `current_setting('meridian.rows', true) = 'unfenced'`
/** The session has switched off the check that refuses DDL which would change a replicated table in only one region. */
export const ALLOWS_DDL = `lower(current_setting('meridian.ddl', true)) in ('on', 'true', '1')`

/**
 * In two kinds of replays, the proxy sets {@link MIXED.replayed} to ask for tentative global writes. In the first kind, the
 * value is this prefix, followed by the first attempt's generated values as JSON in hex.
 */
export const GENERATED_VALUES_PREFIX = `'x'`
/** The first kind: the transaction had written only global rows at the home, and then needed a tenant of this database. */
export const IS_REPLAYED_GLOBAL_WRITE = `current_setting('${MIXED.replayed}', true) ^@ ${GENERATED_VALUES_PREFIX}`
/**
 * The second kind: the transaction would normally be replayed at the home for its global write, but it has read rows of which
 * the home has no replica. So it stays in this database, and its global writes are tentative if possible.
 */
export const IS_REPLAYED_TO_STAY = `current_setting('${MIXED.replayed}', true) = '${MIXED.mayStay}'`
/** The setting `meridian.generated` collects the generated values. It has this value once they no longer fit its size limit. */
export const TOO_MANY_GENERATED = `'too many'`

/** The value of `meridian.tentative` from the moment at which the commit takes the tentative writes back. */
export const WITHDRAWN = `'withdrawn'`
