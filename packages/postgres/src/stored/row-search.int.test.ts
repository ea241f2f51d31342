import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { value } from '../db/connection.ts'
import { findPostgres } from '../db/local/programs.ts'
import { tablesFile } from '../db/tables-file.ts'
import { install } from '../setup/install/install.ts'
import { startPostgres } from '../testing/index.ts'
import type { PostgresServer } from '../testing/index.ts'

// Tests that the copies are in doubt wherever the apply worker of this minor version can miss a row, and nowhere else.

const SCHEMA = `create table tags (tenant bigint not null, post int); alter table tags replica identity full;
  create table posts (tenant bigint, id int, n int, primary key (tenant, id));
  insert into tags values (1, 1), (1, 1); insert into posts values (1, 1, 0), (1, 2, 0)`
/** The first minor version with the fix, by major version. */
const FIXED_IN: Readonly<Record<number, number>> = { 16: 16, 17: 12, 18: 7 }

describe.each(findPostgres())('the search for a row on PostgreSQL $major', (programs) => {
  let server: PostgresServer
  let count = 0
  beforeAll(async () => void (server = await startPostgres({ programs })))
  afterAll(() => server[Symbol.asyncDispose]())

  /** Returns a function that runs a statement, which may fail, and tells which doubt follows. */
  async function start(): Promise<{ isAffected: boolean; after: (sql: string) => Promise<string> }> {
    const database = await server.createDatabase(`search_${++count}`, SCHEMA)
    const [agent, admin] = [await database.connect(), await database.session('postgres')]
    const tables = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['tags', 'posts'] })
    await install(agent, tables, { keyType: 'bigint', adopt: true })
    const after = async (sql: string): Promise<string> => {
      await admin.query(sql).catch((error: { code: string }) => expect(error.code).toBe('23505'))
      const doubt = await value<{ lasts?: true }>(agent, `select meridian.look_for_changes() -> 'doubt'`)
      return doubt === undefined ? 'none' : doubt.lasts ? 'lasting' : 'until compared'
    }
    expect([await after('select'), await after('select')]).toEqual(['none', 'none'])
    const minor = Number(await value(agent, 'show server_version_num')) % 10_000
    return { isAffected: minor < (FIXED_IN[programs.major] ?? 0), after }
  }

  it.each<[string, ...[sql: string, doubt: string][]]>([
    [
      'an invalid index of a table without a key',
      ['create unique index concurrently broken on tags (post)', 'lasting'],
      ['select', 'lasting'],
      ['drop index broken', 'until compared'],
      ['select', 'none'],
    ],
    [
      'a build between two checks, unless an older index is searched',
      ['create index concurrently on tags (post)', 'until compared'],
      ['create unique index concurrently on tags (tenant)', 'none'],
    ],
    [
      'a new index of the key, and no other',
      ['create unique index concurrently on posts (n)', 'none'],
      ['reindex index posts_pkey', 'none'],
      ['reindex index concurrently posts_pkey', 'until compared'],
    ],
  ])('doubts after %s', async (_, ...steps) => {
    const { isAffected, after } = await start()
    for (const [sql, doubt] of steps) expect(await after(sql), sql).toBe(isAffected ? doubt : 'none')
  })

  it.runIf(programs.major >= 18)('doubts while a key has a multirange', async () => {
    const { isAffected, after } = await start()
    await after(`create extension btree_gist; delete from posts; set meridian.ddl = on;
      alter table posts add periods int4multirange, drop constraint posts_pkey, add primary key (tenant, periods without overlaps)`)
    expect(await after('select')).toBe(isAffected ? 'lasting' : 'none')
  })
})
