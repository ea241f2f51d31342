// `@meridian/postgres/testing`: real PostgreSQL servers for tests, and a schema and settings that stress generated SQL.

export { startPostgres, TEST_PASSWORD } from './postgres-server.ts'
export type { PostgresOptions, PostgresServer, TestDatabase } from './postgres-server.ts'
export { selfSigned } from './self-signed.ts'
export { oddSettings } from './odd-settings.ts'
export { ODD_SCHEMA } from './odd-schema.ts'
