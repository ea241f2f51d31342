export * from './manifest.ts'
export * from './subject-record.ts'
export * from './versions.ts'
