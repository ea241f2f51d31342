// The entry point `@meridian/postgres/tenant-data`: the export, restore and erasure of one tenant.

export { awaitGlobalRows } from './directory.ts'
export { eraseTenant, findGlobalReferences, findTraces } from './erase.ts'
export { readErasures, repeatDirectoryErasures, repeatErasuresIn } from './erasures.ts'
export { exportTenant } from './export.ts'
export { readExport } from './folder.ts'
export { advanceSequences, restoreTenant, stageExport } from './restore.ts'
export { countDirectoryRows, countRows, ownsTenant } from './tenant-rows.ts'
