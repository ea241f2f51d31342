export { storeConformance } from './store-conformance.ts'
export type { StoreTestbed, TestbedClient } from './testbed.ts'
export { partialCutConformance } from './partial-cut-suite.ts'
export type { PartialCutTestbed } from './partial-cut-suite.ts'
