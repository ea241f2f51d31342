// Importing this loads PostgreSQL's parser. Only the commands that plan do so.
export { readFolder } from './folder.ts'
export type { Folder } from './folder.ts'
export { pendingIn } from './pending.ts'
export { baselineOf, filesUpTo, planFolder } from './plan-folder.ts'
export type { FolderPlan } from './plan-folder.ts'
export type { Plan, PlannedStatement } from './plan-version.ts'
export type { Problem } from './problem.ts'
export { readSchema } from './read-schema.ts'
export { definitionOf } from './schema.ts'
export type { Schema } from './schema.ts'
export { readPlans, readState, storedVersion } from './stored-version.ts'
export type { SchemaState } from './stored-version.ts'
/** @internal */
export { splitStatements } from './login/classify.ts'
/** @internal */
export type { Parsed } from './login/classify.ts'
/** @internal */
export { MigrationLogin } from './login/login.ts'
/** @internal */
export type { ToolSession } from './login/tool-session.ts'
/** @internal */
export type { Wishes } from './login/kinds.ts'
/** @internal */
export type { Decision } from '../agent/migration/settle.ts'
