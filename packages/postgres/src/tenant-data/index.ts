// The entry point `@meridian/postgres/tenant-data`: the export, restore and erasure of one tenant.

/** @internal */
export { awaitGlobalRows } from './directory.ts'
/** @internal */
export { eraseTenant, findGlobalReferences, findTraces } from './erase.ts'
/** @internal */
export { readErasures, repeatDirectoryErasures, repeatErasuresIn } from './erasures.ts'
/** @internal */
export { exportTenant } from './export.ts'
/** @internal */
export { readExport } from './folder.ts'
/** @internal */
export { advanceSequences, restoreTenant, stageExport } from './restore.ts'
/** @internal */
export { countDirectoryRows, countRows, ownsTenant } from './tenant-rows.ts'
