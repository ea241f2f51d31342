import { expect, it } from 'vitest'
import { value } from '../../db/connection.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { startPostgres } from '../../testing/index.ts'
import { check } from './check.ts'
import { readUniqueRules } from './unique-rules.ts'

it('warns of a large table in which no index finds a tenant, until the fix has run, and reports what it reads', async () => {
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
  const reported: string[] = []
  const find = async () => {
    const { databases } = await check([db], tables, undefined, (text) => reported.push(text))
    return databases[0].findings.filter(({ code }) => code === 'tenant-index')
  }
  const found = await find()
  expect(found).toMatchObject([{ severity: 'warning', subject: 'large' }])
  expect(reported).toEqual(expect.arrayContaining(['checking table 3 of 3, large', 'checking the ids of large']))
  for (const sql of found[0].fix) await db.query(sql)
  expect(await find()).toEqual([])
})

it('reads the indexes of a table without those of all others', async () => {
  await using server = await startPostgres()
  const tables = Array.from({ length: 60 }, (_, at) => `create table t${at} (tenant int primary key, id int unique)`)
  const db = await (await server.createDatabase('shop', tables.join(';'))).connect()
  const read = async (): Promise<number> => {
    expect(await readUniqueRules(db, { schema: 'public', name: 't1' })).toHaveLength(2)
    return Number(
      await value(db, `select seq_tup_read + idx_tup_fetch from pg_stat_xact_all_tables where relname = 'pg_index'`),
    )
  }
  await db.query('begin')
  const before = await read()
  expect((await read()) - before).toBeLessThan(60)
})
