// The entry point of `meridian restore-point`.

export { archiveStateOf, readArchiver } from './archive.ts'
export type { Archiver, ArchiveState } from './archive.ts'
export { createPoint, planPoint } from './create.ts'
export { readPoints } from './store.ts'
export type { RestorePoint } from './store.ts'
export type { RecoveryTarget } from './target.ts'
