export * from './labels.ts'
export * from './table-definition.ts'
export * from './table-pages.ts'
