export { openEtcdStore } from './store.ts'
export type { EtcdStoreOptions } from './store.ts'
export { etcdUsers } from './users.ts'
