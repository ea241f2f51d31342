// The statement analyzer, which finds the tenants whose rows an SQL statement can reach. The proxy routes by it, and `meridian
// postgres inspect` predicts by it which statements would be refused. Only Meridian's own packages use it.
//
// The proxy reads a database's schema with `CATALOG_SQL`, and gives the result of `parseCatalog` to an `Analyzer`. For each
// statement, that returns a `StatementAnalysis`, and `namedBy` reads the tenants from the statement's literals and parameters.
// If these name none, `Probing` finds them with small queries. `partsOf` splits an analysis into its write and its wider read.
// The other exports recognize certain texts without a parse, or name what each database has for itself (`PerDatabase`).

/** @internal */
export { Analyzer, MAY_NEED_HOME } from './analyzer.ts'
/** @internal */
export type { AnalyzedText } from './analyzer.ts'
/** @internal */
export { CATALOG_SQL, CATALOG_FINGERPRINT_SQL } from './catalog-sql.ts'
/** @internal */
export { parseCatalog } from './catalog.ts'
/** @internal */
export type { Catalog, TableKind } from './catalog.ts'
/** @internal */
export { PER_DATABASE_USES } from './effects.ts'
/** @internal */
export type { PerDatabase } from './effects.ts'
/** @internal */
export { namedBy, settingQueries } from './values.ts'
/** @internal */
export type { Bound, Named } from './values.ts'
/** @internal */
export type { StatementAnalysis } from './analysis.ts'
/** @internal */
export { MISSING_RELATION } from './analysis.ts'
/** @internal */
export { partsOf } from './parts.ts'
/** @internal */
export { Probing } from './probe.ts'
/** @internal */
export type { ProbedDatabases, Results } from './probe.ts'
/** @internal */
export { lockStatementIn } from './lock-statement.ts'
/** @internal */
export type { LockStatement } from './lock-statement.ts'
/** @internal */
export { sqlTokens } from './tokens.ts'
/** @internal */
export type { SqlToken } from './tokens.ts'
/** @internal */
export { replayPrefixOf } from './replay-prefix.ts'
/** @internal */
export { withOwnedRows } from './queue.ts'
