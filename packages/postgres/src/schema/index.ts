// The entry point for schema changes: the planner of `meridian schema apply`, which rolls out a folder of SQL files, and the
// migration login of `meridian schema run`, which runs a migration tool's transactions in the databases of all regions.
// Importing this module loads PostgreSQL's parser, so only the commands that need the parser import it.
export { readFolder } from './apply/folder.ts'
export type { Folder } from './apply/folder.ts'
export { pendingIn } from './apply/pending.ts'
export { baselineOf, filesUpTo, planFolder } from './apply/plan-folder.ts'
export type { FolderPlan } from './apply/plan-folder.ts'
export type { Plan, PlannedStatement } from './apply/plan-version.ts'
export type { Problem } from './apply/problem.ts'
export { readSchema } from './apply/read-schema.ts'
export { definitionOf } from './apply/schema.ts'
export type { Schema } from './apply/schema.ts'
export { readPlans, readState, storedVersion } from './apply/stored-version.ts'
export type { SchemaState } from './apply/stored-version.ts'
/** @internal */
export { changeKinds, forgetStatistics } from './kind/change.ts'
/** @internal */
export type { KindRequest } from './kind/changes.ts'
/** @internal */
export { planKinds } from './kind/plan.ts'
/** @internal */
export type { KindPlan } from './kind/plan.ts'
/** @internal */
export { splitStatements } from './run/login/classify.ts'
/** @internal */
export type { Parsed } from './run/login/classify.ts'
/** @internal */
export { MigrationLogin } from './run/login/login.ts'
/** @internal */
export type { FoundSchema } from './run/login/login.ts'
/** @internal */
export type { ToolSession } from './run/login/tool-session.ts'
/** @internal */
export type { ChosenKinds } from './run/login/kinds.ts'
/** @internal */
export type { Decision } from './run/settle.ts'
