// What the CLI and the lab (a trial cluster on one machine) need to bring an existing database under Meridian. `inspect`
// proposes how each table is distributed, and `adopt` prepares one database for each region. None of this is public API.

/** @internal */
export { processUrl } from '../../db/libpq/process-url.ts'
/** @internal */
export { resolveAddress } from '../../db/libpq/resolve.ts'
/** @internal */
export { dumpFolder } from '../../db/local/programs.ts'
/** @internal */
export { providerOf } from '../../db/providers.ts'
/** @internal */
export { majorOf } from '../check/server-findings.ts'
/** @internal */
export { marksOf, tablesFileText } from '../inspect/file-text.ts'
/** @internal */
export { inspect, proposeTenants } from '../inspect/inspect.ts'
/** @internal */
export { reviewsIn } from '../inspect/reviews.ts'
/** @internal */
export type { Review } from '../inspect/reviews.ts'
/** @internal */
export { adoptDatabases } from './adopt.ts'
/** @internal */
export { applyTraits, createDatabase, readTraits } from './database.ts'
/** @internal */
export { copyDatabase } from './dump.ts'
/** @internal */
export type { Adoption, Obstacle } from './members.ts'
/** @internal */
export { planAdoption } from './plan.ts'
/** @internal */
export type { AdoptionPlan } from './plan.ts'
/** @internal */
export { readRoles, scramSecret } from './roles.ts'
/** @internal */
export { installedTables } from './installed-tables.ts'
