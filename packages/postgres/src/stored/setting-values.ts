// Names for the values that Meridian's PL/pgSQL functions keep in custom settings during a transaction, and SQL conditions on
// them. A condition is NULL if the session has never had its setting.
//
// The fence is the set of triggers that admit writes only to tenants that this database owns, and a shard is a range of
// tenants. Global rows belong to no tenant, and only the home database commits them. Elsewhere, writes to them are tentative:
// the commit undoes them, and sends them to the home. The proxy replays a transaction by running it again in another database.
// Its generated values, such as ids from sequences, are passed on, because the application may have seen them.
import { MIXED } from './mixed/protocol.ts'

/** The fence has admitted this transaction to a tenant, a shard or the global rows. Each admission is a gate: see `fence/admit-sql.ts`. */
export const HAS_GATE = `current_setting('meridian.gates', true) <> ''`
/** A LIKE pattern for a value of `meridian.gates` with more than one gate. */
export const SEVERAL_GATES = `'%; %'`
export const HAS_WRITTEN_GLOBAL_ROWS = `current_setting('meridian.globals', true) <> ''`
/** The statement runs in every database, as in a migration, so other regions need not be told of its deletes. */
export const RUNS_IN_EVERY_DATABASE = `current_setting('meridian.rows', true) = 'unfenced'`
/** The session has switched off the guard against manual DDL. */
export const ALLOWS_DDL = `lower(current_setting('meridian.ddl', true)) in ('on', 'true', '1')`

/** In {@link MIXED.replayed}, this prefix is followed by the generated values of the first attempt, as JSON in hex. */
export const GENERATED_VALUES_PREFIX = `'x'`
/** The proxy replays a transaction here that has written only global rows, and then needed a tenant of this database. */
export const IS_REPLAYED_GLOBAL_WRITE = `current_setting('${MIXED.replayed}', true) ^@ ${GENERATED_VALUES_PREFIX}`
/** The proxy replays a transaction here because the home could not repeat it. */
export const IS_REPLAYED_TO_STAY = `current_setting('${MIXED.replayed}', true) = '${MIXED.mayStay}'`
/** The value of `meridian.generated` once the generated values no longer fit. */
export const TOO_MANY_GENERATED = `'too many'`

/** The value of `meridian.tentative` from the moment at which the commit takes the tentative writes back. */
export const WITHDRAWN = `'withdrawn'`
