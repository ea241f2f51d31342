export { openEtcdStore } from './store.ts'
export { etcdUsers } from './users.ts'
