import { expect, it, vi } from 'vitest'
import { tablesFile } from '../db/tables-file.ts'
import { install } from '../setup/install/install.ts'
import { startPostgres } from '../testing/index.ts'
import { readOverview } from './observe.ts'

// Tests that polling a database's state recomputes the digests of its tables only when a fingerprint of the catalog
// changes.

it('digests the tables only after a change, and misses none', async () => {
  await using server = await startPostgres()
  const database = await server.createDatabase(
    'shop',
    `create schema app; create type app.mood as enum ('sad');
     create table app.notes (tenant bigint not null, mood app.mood, body text) partition by list (tenant)`,
  )
  const [reader, writer] = [await database.connect(), await database.connect()]
  const tables = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['app.notes'] })
  await install(writer, tables, { keyType: 'bigint' })
  // Stop the clock, so that no fingerprint expires.
  await writer.query('create or replace function meridian.now_ms() returns bigint language sql return 1')
  const query = vi.spyOn(reader, 'query')
  const form = async () => {
    const state = await readOverview(reader)
    return [state.tables, state.columns, state.hasGlobalRows]
  }
  for (const change of [
    'alter table app.notes add n int',
    'alter table app.notes alter tenant drop not null',
    'alter type app.mood rename to temper',
    'alter table app.notes rename to memos',
    'alter schema app rename to shop',
    `insert into meridian.hidden (relation, number) values ('shop.memos', 4)`,
    'alter table shop.memos disable trigger meridian_guard_write',
    'alter table shop.memos enable replica trigger meridian_guard_write',
    'create table shop.part partition of shop.memos default',
    'drop table shop.part',
    `update meridian.listed_table set tenant_column = 'n'`,
  ]) {
    const before = await form()
    expect(await form()).toEqual(before)
    expect(query.mock.settledResults.at(-1)?.value).toMatchObject({ rows: [{ state: { form: null } }] })
    await writer.query(change)
    expect(await form(), change).not.toEqual(before)
  }
  await reader.query('begin; alter table shop.memos rename body to first')
  const between = await form()
  await reader.query('alter table shop.memos rename first to second; commit')
  expect(await form()).not.toEqual(between)
})
