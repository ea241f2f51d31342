import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { silentLogger, systemClock } from '@meridian/loop'
import type { QueryResult } from 'pg'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { fencedTables, repairTriggers } from '../../assumptions/triggers.ts'
import { AssumptionWatch } from '../../assumptions/watch.ts'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { Connections } from '../../db/connections.ts'
import { findPostgres } from '../../db/local/programs.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { ENTER } from '../../schema/run/enter.ts'
import type { Before } from '../../schema/run/enter.ts'
import { settle, unfenceSql } from '../../schema/run/settle.ts'
import { install } from '../../setup/install/install.ts'
import { startPostgres, TEST_PASSWORD } from '../../testing/index.ts'
import type { PostgresServer } from '../../testing/index.ts'
import { COMPILE_CHILDREN } from './child-compile-sql.ts'

// Tests the generated fast path of the trigger that fills a child row's tenant column from its parent row.

const SHOP = `create table orders (id int primary key, other int unique, t bigint not null);
  insert into orders values (1, 2, 10), (2, 1, 20), (3, 3, 3000000000);
  create table lines (order_id int not null constraint link references orders, t int not null, n int)`
const TABLES = ['orders', { name: 'lines', via: 'order_id' }]
const COPY_OF = `select tgfoid::regproc::text from pg_trigger where tgname = 'zz_meridian_via' and tgrelid =`
const INSERT = 'insert into lines values (1)'

const installWith = (db: Database, tables = TABLES): Promise<void> =>
  install(db, tablesFile.parse({ keyspace: 'shop', column: 't', tables }), { keyType: 'bigint', adopt: true })

/** The tenant of the row that the statement writes, and whether the general code was needed for it. */
async function written(app: Database, sql: string): Promise<string> {
  const scans = `select seq_scan + idx_scan from pg_stat_xact_all_tables where relid = 'meridian.child_table'::regclass`
  await app.query('begin')
  const before = await value(app, scans)
  const tenant = await value<string>(app, `${sql} returning t::text`)
  const after = await value(app, scans)
  await app.query('commit')
  return `${tenant} ${before === after ? 'compiled' : 'general'}`
}

describe.each(findPostgres())('the compiled lookup of a parent on PostgreSQL $major', (programs) => {
  let server: PostgresServer
  beforeAll(async () => void (server = await startPostgres({ programs })))
  afterAll(() => server[Symbol.asyncDispose]())

  async function installed(name: string, schema = SHOP, tables = TABLES) {
    const database = await server.createDatabase(name, schema)
    const db = await database.connect()
    await installWith(db, tables)
    return { database, db, app: await database.session(), owner: await database.session('meridian') }
  }

  it('serves the usual rows with odd names, operators, partitions and row security', async () => {
    const odd = `$$ %s ' \\`
    const many = ['child0', 'child1']
    const { db, app, owner } = await installed(
      'odd',
      `create extension citext; create table "${odd}" (wanted citext primary key, new int, t int not null);
       insert into "${odd}" values ('a', 0, 7); alter table "${odd}" enable row level security;
       ${many.map((name) => `create table ${name} (loop citext references "${odd}", n int);`).join('')}
       create table runs (id int, day int, t int not null, primary key (id, day)) partition by list (day);
       create table runs1 partition of runs default; insert into runs values (1, 1, 1), (1, 2, 2);
       create table steps (run int, day int, foreign key (run, day) references runs) partition by list (day);
       create table steps1 (day int, run int); alter table steps attach partition steps1 default`,
      [odd, 'runs', { name: 'steps', via: 'run' }, ...many.map((name) => ({ name, via: 'loop' }))],
    )
    await app.query('set quote_all_identifiers = on')
    for (const name of many) expect(await written(app, `insert into ${name} values ('A')`)).toBe('7 compiled')
    expect(await written(app, `insert into child0 values ('A', 0, 7)`)).toBe('7 compiled')
    expect(await written(app, 'update child0 set n = 1')).toBe('7 compiled')
    expect(await written(app, 'insert into steps values (1, 2)')).toBe('2 compiled')
    expect(await written(app, 'update steps set day = 1')).toBe('1 general')

    const copy = await value<string>(db, `${COPY_OF} 'public.child0'::regclass`)
    await app.query(`create temporary table own (like child0);
      create trigger own before insert on own for each row execute function ${copy}()`)
    expect(await written(app, `insert into own values ('a')`)).toBe('undefined general')

    await owner.query(`alter table "${odd}" rename wanted to own`)
    await db.query(COMPILE_CHILDREN)
    expect(await written(app, `insert into child0 values ('A')`)).toBe('7 compiled')
  })

  it('gives way after each change that concerns it, until it is compiled again', async () => {
    const { db, app, owner } = await installed('changed')
    expect(await written(app, INSERT)).toBe('10 compiled')
    for (const [change, tenant] of [
      [
        'alter table orders rename id to x; alter table orders rename other to id; alter table orders rename x to other',
        10,
      ],
      ['alter table lines rename order_id to purchase', 10],
      ['alter table lines alter purchase type bigint', 10],
      ['alter table lines drop constraint link, add constraint link foreign key (purchase) references orders (id)', 20],
      ['alter table orders rename to purchases; create table orders as select 1 as id, 99 as t', 20],
      ['create schema moved; alter table purchases set schema moved', 20],
      ['alter schema moved rename to renamed', 20],
    ] as const) {
      await owner.query(change)
      expect(await written(app, INSERT), change).toBe(`${tenant} general`)
      await db.query(COMPILE_CHILDREN)
      expect(await written(app, INSERT), change).toBe(`${tenant} compiled`)
      expect(await written(app, 'update lines set n = 1'), change).toMatch('compiled')
    }

    const migrate = async (sql: string, ...decisions: Parameters<typeof settle>[2]): Promise<void> => {
      const results = (await db.query(ENTER)) as unknown as QueryResult<{ json_build_object?: Before }>[]
      await db.query(sql)
      for (const { json_build_object: before } of results.flatMap(({ rows }) => rows))
        if (before) await settle(db, before, decisions, 0)
      await db.query('commit')
    }
    await migrate('alter table public.lines rename purchase to bought')
    expect(await written(app, INSERT)).toBe('20 compiled')
    const notes = { schema: 'public', name: 'notes', kind: 'tenant', column: 't', via: 'id', why: '' } as const
    await migrate('create table public.notes (id int primary key references renamed.purchases)', notes)
    expect(await written(owner, 'insert into notes values (1)')).toBe('10 compiled')

    await owner.query(`${unfenceSql(`'lines'`)}; alter table lines alter t type bigint`)
    expect(await written(app, 'insert into lines values (3)')).toBe('3000000000 compiled')
    expect(await written(app, 'update lines set n = 2')).toMatch('compiled')
    await owner.query('alter table lines drop constraint link')
    await expect(app.query(INSERT)).rejects.toThrow('its tenant is unknown')
  })

  it('replaces the trigger of 0.5.0 in an installation, and a dropped one in a repair', async () => {
    const { db, app, owner } = await installed('upgraded')
    const repair = async (): Promise<boolean | undefined> => {
      const [installation, tables] = (await fencedTables(db)) ?? []
      const lines = tables?.find(({ name }) => name === 'lines')
      return installation && lines && repairTriggers(db, installation, lines, true)
    }
    await owner.query(`drop function meridian.follow_parent_1 cascade;
      create trigger zz_meridian_via before insert or update on lines for each row execute function meridian.follow_parent()`)
    expect([await repair(), await written(app, INSERT)]).toEqual([false, '10 general'])
    await installWith(await server.database('upgraded').connect('postgres'))
    expect([await repair(), await written(app, INSERT)]).toEqual([false, '10 compiled'])
    await owner.query('drop trigger zz_meridian_via on lines')
    expect([await repair(), await written(app, INSERT)]).toEqual([true, '10 compiled'])
    const owners = `select array_agg(proowner::regrole::text) from pg_proc where proname ~ '^follow_parent_'`
    expect(await value(db, owners)).toEqual(['meridian'])
  })

  it('notices a renaming during a transaction, and is compiled again by the agent after a restore', async () => {
    const { database: running, db, app, owner } = await installed('running')
    for (const [isolation, change] of [
      ['read committed', 'alter table orders rename to purchases'],
      ['repeatable read', 'alter table purchases rename to orders'],
    ] as const) {
      await db.query(COMPILE_CHILDREN)
      await app.query(INSERT)
      await app.query(`begin isolation level ${isolation}; update lines set n = 1`)
      await owner.query(change)
      await app.query(`${INSERT}; commit`)
      expect(await written(app, INSERT)).toBe('10 general')
    }

    await db.query(COMPILE_CHILDREN)
    const restored = await server.createDatabase('restored')
    const run = (program: string, database: string, input?: Buffer): Buffer =>
      execFileSync(join(programs.bin, program), [`postgres://postgres@127.0.0.1:${server.port}/${database}`], {
        env: { PGPASSWORD: TEST_PASSWORD },
        input,
      })
    run('psql', 'restored', run('pg_dump', 'running'))
    const there = await restored.session()
    expect(await written(there, INSERT)).toBe('10 general')
    const poll = (at) => {
      // The watch builds an index while it polls, so one connection would mix their transactions.
      const session = { forSteps: new Connections(() => at.connect()) }
      return new AssumptionWatch({ session, clock: systemClock, log: silentLogger }).poll(new AbortController().signal)
    }
    await poll(restored)
    expect(await written(there, INSERT)).toBe('10 compiled')

    const version = `select xmin::text from pg_proc where proname = 'follow_parent_1'`
    const before = await value(db, version)
    await owner.query('begin; lock table orders, lines')
    await poll(running)
    expect(await value(db, version)).toBe(before)
  })
})
