export { startPostgres, TEST_PASSWORD } from './postgres-server.ts'
export type { PostgresOptions, PostgresServer, TestDatabase, TestRole } from './postgres-server.ts'
export { selfSigned } from './self-signed.ts'
export { oddSettings } from './odd-settings.ts'
