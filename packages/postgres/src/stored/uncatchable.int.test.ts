import { EMPTY_KEY, parseShardId, token } from '@meridian/topology'
import type { Client } from 'pg'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { value } from '../db/connection.ts'
import { keyOfTenant } from '../db/keys.ts'
import { findPostgres } from '../db/local/programs.ts'
import { tablesFile } from '../db/tables-file.ts'
import { install } from '../setup/install/install.ts'
import { outcome } from '../testing/fenced-notes.ts'
import { startPostgres } from '../testing/index.ts'
import type { PostgresServer, TestDatabase } from '../testing/index.ts'
import { openShard, renewLease } from './fence/fence.ts'
import { undisguised } from './uncatchable.ts'

// Tests that the application can neither catch a refusal, nor use up the check at the commit. Tenants below 10 are owned here.

const OWNED = {
  id: parseShardId('1.0'),
  range: { start: EMPTY_KEY, end: keyOfTenant('bigint', '10') },
  token: token(1, 1),
}
const HOUR = (): number => 3_600_000
const FOREIGN = 'insert into public.notes values (42)'
const OWN = 'insert into public.notes values (1)'
const handled = (sql: string, condition = 'others'): string =>
  `begin ${sql}; exception when ${condition} then null; end`

const SCHEMA = `create table notes (tenant bigint not null, id serial, primary key (tenant, id));
  create table inbox (n int);
  create function plain() returns void language plpgsql as $$ begin ${FOREIGN}; end $$;
  create function in_sql() returns void language sql as 'select public.plain()';
  create function "Outer one"() returns void language plpgsql as $$ ${handled('perform public.in_sql()')} $$;
  create procedure job() language plpgsql as $$ ${handled(FOREIGN, "sqlstate '40001'")} $$;
  create function upsert() returns void language plpgsql as $$ ${handled(FOREIGN, 'unique_violation')} $$;
  create function greedy() returns void language plpgsql as $$ ${handled(FOREIGN, 'others or assert_failure')} $$;
  create function relay() returns trigger language plpgsql as $$ begin ${handled(FOREIGN)}; return null; end $$;
  create trigger relay after insert on inbox for each row execute function relay();
  create function hurry() returns void language plpgsql as $$ begin set constraints all immediate; end $$`

describe.each(findPostgres())('refusals on PostgreSQL $major', (programs) => {
  let server: PostgresServer
  let database: TestDatabase
  let agent: Client
  let app: Client
  beforeAll(async () => {
    server = await startPostgres({ programs })
    database = await server.createDatabase('shop', SCHEMA)
    agent = await database.connect()
    const tables = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'], local: ['inbox'] })
    await install(agent, tables, { keyType: 'bigint', adopt: false })
    await openShard(agent, OWNED, HOUR)
    app = await database.session()
  })
  afterAll(() => server[Symbol.asyncDispose]())

  const errorOf = (session: Client, sql: string): Promise<(Error & { code: string }) | undefined> =>
    session.query(sql).then(
      () => undefined,
      (error: Error & { code: string }) => error,
    )

  it.each([
    [`do $$ ${handled(FOREIGN)} $$`, '40001'],
    [`do $$ ${handled(FOREIGN, 'transaction_rollback')} $$`, '40001'],
    ['select "Outer one"()', '40001'],
    ['call job()', '40001'],
    ['insert into inbox values (1)', '40001'],
    [`do $$ ${handled('truncate notes')} $$`, '0A000'],
    [`do $$ ${handled('insert into notes values (-1)')} $$`, '23514'],
  ])('pass the handler in %s', async (sql, code) => {
    const error = await errorOf(app, sql)
    expect(undisguised(error?.code ?? '', error?.message ?? '')?.code).toBe(code)
  })

  it.each([FOREIGN, 'select in_sql()', 'select upsert()', `do $$ begin ${FOREIGN}; end $$`])(
    'keep their SQLSTATE where nothing would catch them: %s',
    async (sql) => expect(await outcome(app, sql)).toBe('NOT_LEADER'),
  )

  it('leave the errors of one PostgreSQL catchable', async () => {
    expect(await outcome(app, `do $$ ${handled('insert into notes values (2, 1), (2, 1)')} $$`)).toBe('ok')
  })

  it.each(['select greedy()', `do $$ ${handled(FOREIGN, 'others or plpgsql_error')} $$`, 'select scripted()'])(
    'end the session if any error would be caught: %s',
    async (sql) => {
      // This stands in for a language such as Python, which not every installation has.
      const admin = await database.session('postgres')
      await admin.query(`create or replace trusted language plother handler plpgsql_call_handler;
        create or replace function public.scripted() returns void language plother as $$ /* try: */ ${handled(FOREIGN)} $$;
        grant execute on function public.scripted to public`)
      const session = await database.session()
      session.on('error', () => {})
      expect(await errorOf(session, sql)).toMatchObject({
        severity: 'FATAL',
        detail: 'Reason: handler-catches-refusal.',
      })
    },
  )

  const IMMEDIATE = 'set constraints all immediate'
  it.each([
    [['begin', OWN, IMMEDIATE, 'set constraints all deferred']],
    [['begin', IMMEDIATE, OWN]],
    [['begin', OWN, 'reset all']],
    [['begin isolation level repeatable read', OWN, IMMEDIATE, 'reset all']],
    [['begin', OWN, IMMEDIATE, IMMEDIATE, 'savepoint s', IMMEDIATE, 'rollback to s']],
    [['begin', OWN, 'set constraints meridian_write immediate', IMMEDIATE]],
    [['begin isolation level serializable', OWN, 'select hurry()', 'alter table notes alter id set not null']],
    [[`begin; select hurry(); ${OWN}`]],
  ])('are raised at the commit after %j', async (statements) => {
    const session = await database.session('postgres')
    for (const sql of statements) await session.query(sql)
    expect(await outcome(session, 'commit')).toBe('ok')
    for (const sql of statements) await session.query(sql)
    await renewLease(agent, [OWNED.id], () => 0)
    const late = await outcome(session, 'commit')
    await renewLease(agent, [OWNED.id], HOUR)
    expect(late).toBe('NO_REGION_LEASE')
  })

  it('cost the usual commits no late check', async () => {
    const session = await database.session('postgres')
    await agent.query('vacuum full meridian.late_check')
    await session.query(OWN)
    await session.query('insert into notes values ($1)', [1])
    for (const sql of ['begin', OWN, 'COMMIT', 'begin', OWN, 'commit work /* a tag */']) await session.query(sql)
    expect(await value(agent, `select pg_relation_size('meridian.late_check')::int`)).toBe(0)
  })
})
