export { explained } from './databases.ts'
export { awaitsKeyspace, openKeyspace } from './open-keyspace.ts'
export { copyGlobalRows } from './copy-global-rows.ts'
