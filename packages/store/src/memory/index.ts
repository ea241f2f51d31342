export { MemoryCluster } from './cluster.ts'
export type { MemoryFault } from './faults.ts'
export { MemoryStore } from './store.ts'
