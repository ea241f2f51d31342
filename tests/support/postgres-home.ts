import { install, tablesFile, withDatabase } from '@meridian/postgres'
import type { KeyType } from '@meridian/postgres'
import type { PostgresServer, TestDatabase } from '@meridian/postgres/testing'
import { connectWriter, startPostgresRegions } from './postgres-regions.ts'
import type { Name, Site } from './postgres-regions.ts'
import { run } from './run-command.ts'

const schemaOf = (type: KeyType): string => `
create table users (id int primary key);
create table sessions (id int primary key) partition by hash (id);
create table sessions_all partition of sessions for values with (modulus 1, remainder 0);
create table notes (tenant ${type}, id int, primary key (tenant, id));
create table tags (tenant ${type}, id int primary key);
alter table tags replica identity full;
create table jobs (id int);`

/** Regions whose keyspace `shop` has tables of the kinds tenant, global and local. Its home is `us`. */
export async function startWithHome(servers: readonly PostgresServer[], keyType: KeyType, standbys: readonly Name[]) {
  const kinds = { tables: ['notes', 'tags'], global: ['users', 'sessions'], local: ['jobs'] }
  const file = tablesFile.parse({ keyspace: 'shop', column: 'tenant', ...kinds })
  const fence = (database: TestDatabase) =>
    withDatabase(database.address(), (db) => install(db, file, { keyType, adopt: false }))
  const prepare = async (databases: readonly TestDatabase[]) => void (await Promise.all(databases.map(fence)))
  const regions = await startPostgresRegions({ servers, schema: schemaOf(keyType), prepare })
  const { command, until } = regions
  await regions.open(standbys)
  await regions.settled(standbys.length)
  return {
    ...regions,
    json: async (line: string, exits?: number[]) => JSON.parse(await command(`${line} --json`, exits)),
    /** The exit code, and both streams. */
    said: async (line: string): Promise<string> => {
      const { exit, stdout, stderr } = await run(regions.serverOf('ap'), line)
      return `exit ${exit}\n${stdout}${stderr}`.replaceAll(/\s+/g, ' ')
    },
    /** One transaction of an application. */
    commit: (site: Site, sql: string) =>
      until(`${site.name} commits ${sql}`, async () => {
        const app = await connectWriter(site)
        return app.query(sql).finally(() => app.end())
      }),
  }
}
