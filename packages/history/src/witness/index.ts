/** @internal */
export { prefixesOf } from './ordered-prefixes.ts'
/** @internal */
export { StoreWitness } from './store-witness.ts'
/** @internal */
export { WorldWitnesses } from './world-witnesses.ts'
/** @internal */
export type { RegionStores } from './world-witnesses.ts'
