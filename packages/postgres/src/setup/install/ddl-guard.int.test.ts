import { readFile } from 'node:fs/promises'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { value } from '../../db/connection.ts'
import { findPostgres } from '../../db/local/programs.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { startPostgres } from '../../testing/index.ts'
import type { PostgresServer } from '../../testing/index.ts'
import { check } from '../check/check.ts'
import { install } from './install.ts'
import { uninstall } from './uninstall.ts'

// Tests the event triggers that refuse DDL in a single region if it could stop logical replication (a "stream").

const SCHEMA = `create type mood as enum ('ok'); create type unused as enum ('ok'); create domain moods as mood[];
  create schema billing; create table billing.orders (t int primary key, n int check (n > 0), m moods);
  create table events (t int primary key) partition by list (t); create table events1 partition of events for values in (1);
  create table events3 (t int primary key); create table users (id int primary key, name text);
  create table jobs (id int, u unused) partition by list (id)`
const TABLES = tablesFile.parse({
  keyspace: 'shop',
  column: 't',
  tables: ['billing.orders', 'events'],
  global: ['users'],
  local: ['jobs', 'events3'],
})
const REFUSED = [
  'alter table users add age int',
  'alter table users drop name',
  'alter table users rename name to login',
  'alter table users alter name type varchar(3)',
  'alter table users alter name set not null',
  'alter table users add unique (name)',
  'alter table users rename to people',
  'alter table users set schema billing',
  'drop table users',
  'alter table billing.orders drop constraint orders_n_check',
  'alter schema billing rename to sales',
  'drop schema billing cascade',
  `alter type mood add value 'sad'`,
  `alter type mood rename value 'ok' to 'fine'`,
  'alter domain moods set not null',
  'drop type mood cascade',
  'create table events2 partition of events for values in (2)',
  `do 'begin create table events2 partition of events for values in (2); end'`,
  'alter table events attach partition events3 for values in (3)',
  'alter table events detach partition events1',
  'drop table events1',
]
const HARMLESS = [
  'create temporary table scratch (n int); alter table scratch add m int; drop table scratch',
  'create table fresh (id int references users); drop table fresh',
  `alter table jobs add n int; create table jobs1 partition of jobs default; alter type unused add value 'x'`,
  `alter table users alter name set default 'x', alter name set statistics 10, set (fillfactor = 90), replica identity full`,
  'create index concurrently by_name on users (name)',
  'drop index by_name',
  `create view names as select name from users; comment on table users is 'x'; grant select on users to public`,
  'alter table users disable trigger meridian_write; alter table users enable trigger meridian_write',
]

describe.each(findPostgres())('the guard against DDL by hand on PostgreSQL $major', (programs) => {
  let server: PostgresServer
  beforeAll(async () => void (server = await startPostgres({ programs })))
  afterAll(() => server[Symbol.asyncDispose]())

  it('refuses what could stop a stream, names the remedy, and leaves with uninstall', async () => {
    const database = await server.createDatabase('shop', SCHEMA)
    const [db, admin] = [await database.connect(), await database.connect('postgres')]
    await admin.query(
      'create role owner; grant owner to app; grant owner to meridian; grant create on database shop to owner',
    )
    await admin.query('grant create on schema public to owner; reassign owned by meridian to owner')
    const hand = await database.session()
    await hand.query('set role owner')
    const codes = async (): Promise<string[]> =>
      (await check([db])).databases[0]?.findings.map(({ code }) => code) ?? []
    await install(db, TABLES, { keyType: 'bigint' })
    await db.query(`select pg_create_logical_replication_slot('meridian_000000000000_000000000000', 'pgoutput')`)
    // On 15 the agent is a superuser.
    expect(await codes()).toEqual(['agent-exposed', ...(programs.major > 15 ? ['ddl-guard'] : [])])
    for (const each of [admin, db]) await install(each, TABLES, { keyType: 'bigint' })
    expect(await codes()).toEqual(['agent-exposed'])

    // The manual's steps for a major upgrade on Amazon RDS drop all event triggers, and bring them back.
    const triggers = () =>
      value(db, `select array(select evtname || evtenabled::text from pg_event_trigger order by 1)`)
    const before = await triggers()
    const manual = await readFile(new URL('../../../../../docs/postgres/restore.md', import.meta.url), 'utf8')
    await admin.query(String(/DROP EVENT TRIGGER.*/.exec(manual)))
    expect(await triggers()).toEqual([])
    await install(admin, TABLES, { keyType: 'bigint' })
    expect(await triggers()).toEqual(before)

    for (const sql of REFUSED) {
      await expect(hand.query(sql), sql).rejects.toMatchObject({
        code: '0A000',
        hint: expect.stringMatching(/meridian schema run shop -- COMMAND.*SET meridian.ddl = 'on'/) as unknown,
      })
      await hand.query(`begin; set local meridian.ddl = 'on'; ${sql}; rollback`)
    }
    for (const sql of HARMLESS) await expect(hand.query(sql), sql).resolves.toBeDefined()
    await db.query('alter table public.users add by_meridian int')
    await db.query(`select pg_drop_replication_slot('meridian_000000000000_000000000000')`)
    await hand.query('alter table users add without_streams int; drop table events1')

    await uninstall(db)
    expect(await value(db, 'select count(*)::int from pg_event_trigger')).toBe(0)
  })
})
