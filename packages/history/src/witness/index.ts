export { prefixesOf } from './ordered-prefixes.ts'
export { StoreWitness } from './store-witness.ts'
export { WorldWitnesses } from './world-witnesses.ts'
export type { RegionStores } from './world-witnesses.ts'
