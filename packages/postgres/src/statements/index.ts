// The statement analyzer, which finds the tenants whose rows an SQL statement can reach. The proxy routes by it, and `meridian
// postgres inspect` predicts by it which statements would be refused. Only Meridian's own packages use it.
//
// The proxy reads a database's schema with `CATALOG_SQL`, and gives the result of `parseCatalog` to an `Analyzer`. For each
// statement, that returns a `StatementAnalysis`, and `namedBy` reads the tenants from the statement's literals and parameters.
// If these name none, `Probing` finds them with small queries. `partsOf` splits an analysis into its write and its wider read.
// The other exports recognize certain texts without a parse, or name what each database has for itself (`PerDatabase`).

export { Analyzer, MAY_NEED_HOME } from './analyzer.ts'
export type { AnalyzedText } from './analyzer.ts'
export { CATALOG_SQL, CATALOG_FINGERPRINT_SQL } from './catalog-sql.ts'
export { parseCatalog } from './catalog.ts'
export type { Catalog, TableKind } from './catalog.ts'
export { PER_DATABASE_USES } from './effects.ts'
export type { PerDatabase } from './effects.ts'
export { namedBy, settingQueries } from './values.ts'
export type { Bound, Named } from './values.ts'
export type { StatementAnalysis } from './analysis.ts'
export { MISSING_RELATION } from './analysis.ts'
export { Probing } from './probe.ts'
export type { ProbedDatabases, Results } from './probe.ts'
export { lockStatementIn } from './lock-statement.ts'
export type { LockStatement } from './lock-statement.ts'
export { sqlTokens } from './tokens.ts'
export type { SqlToken } from './tokens.ts'
export { replayPrefixOf } from './replay-prefix.ts'
export { withOwnedRows } from './queue.ts'
