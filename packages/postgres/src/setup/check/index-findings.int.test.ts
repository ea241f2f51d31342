import { expect, it } from 'vitest'
import { tablesFile } from '../../db/tables-file.ts'
import { startPostgres } from '../../testing/index.ts'
import { check } from './check.ts'

it('warns of a large table in which no index finds a tenant, until the fix has run, and tells what it reads', async () => {
  await using server = await startPostgres()
  const columns = 'tenant text not null, id serial, body text'
  const fill = (table: string): string => `insert into ${table} select 'a', generate_series(1, 1100), repeat('x', 800)`
  const database = await server.createDatabase(
    'shop',
    `create table small (${columns}, primary key (id, tenant));
     create table fixed (${columns}, primary key (id)) with (fillfactor = 10); ${fill('fixed')};
     create table large (${columns}, primary key (id, tenant)) partition by range (id);
     create table "A part" partition of large default with (fillfactor = 10); ${fill('large')}`,
  )
  const db = await database.connect()
  const tables = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['small', 'fixed', 'large'] })
  const told: string[] = []
  const find = async () => {
    const { databases } = await check([db], tables, undefined, (text) => told.push(text))
    return databases[0].findings.filter(({ code }) => code === 'tenant-index')
  }
  const found = await find()
  expect(found).toMatchObject([{ severity: 'warning', subject: 'large' }])
  expect(told).toEqual(expect.arrayContaining(['checking table 3 of 3, large', 'checking the ids of large']))
  for (const sql of found[0].fix) await db.query(sql)
  expect(await find()).toEqual([])
})
