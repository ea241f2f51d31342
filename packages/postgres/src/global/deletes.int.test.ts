import { silentLogger, systemClock } from '@meridian/loop'
import { waitFor } from '@meridian/testkit'
import { EMPTY_KEY, parseShardId, token } from '@meridian/topology'
import type { Client } from 'pg'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { rows, value } from '../db/connection.ts'
import { Connections } from '../db/connections.ts'
import { keyOfTenant } from '../db/keys.ts'
import { findPostgres } from '../db/local/programs.ts'
import { tablesFile } from '../db/tables-file.ts'
import { readRelations } from '../setup/catalog.ts'
import { foreignKeyFindings } from '../setup/check/foreign-key-findings.ts'
import { install } from '../setup/install/install.ts'
import { uninstall } from '../setup/install/uninstall.ts'
import { closeShard, endLeases, freezeShard, openShard, removeShard } from '../stored/fence/fence.ts'
import { START_CHECKER } from '../stored/global/reference-check-sql.ts'
import { stuckLines } from '../stored/global/stuck-cascades.ts'
import { ASSERT_TOMBSTONES } from '../stored/global/tombstone-sql.ts'
import { readInstallation } from '../stored/installation.ts'
import { findOpenCascades } from '../streams/verify/cascades.ts'
import { findOrphans } from '../streams/verify/orphans.ts'
import { outcome } from '../testing/fenced-notes.ts'
import { startPostgres } from '../testing/index.ts'
import type { PostgresServer, TestDatabase } from '../testing/index.ts'
import { raiseSequences } from './new-tenants.ts'
import { Sweeper } from './sweeper.ts'

const TEN = keyOfTenant('bigint', '10')
const HOME = { id: parseShardId('1.0'), range: { start: EMPTY_KEY, end: TEN }, token: token(1, 1) }
const AWAY = { id: parseShardId('2.0'), range: { start: TEN, end: EMPTY_KEY }, token: token(1, 1) }
const HOUR = (): number => 3_600_000

// Tenant 1 lives at the home, the region that writes global rows such as users. Tenant 20 lives in another region.
const SCHEMA = `
create table users (id int primary key, mail text unique, visits int not null default 0);
create table keys (realm text, n int, user_id int references users on delete cascade, primary key (realm, n)) partition by list (realm);
create table keys_a partition of keys for values in ('a');
create table keys_b partition of keys default;
create table members (tenant int, user_id int references users on delete cascade, n int default 0, primary key (tenant, user_id));
create table badges (tenant int, user_id int, primary key (tenant, user_id), foreign key (tenant, user_id) references members on delete cascade);
create table debts (tenant int primary key, user_id int, foreign key (tenant, user_id) references members deferrable initially deferred);
create table bills (tenant int primary key, payer int references users);
create table calls (tenant int primary key, realm text, n int, foreign key (realm, n) references keys on delete set null (n)) partition by hash (tenant);
create table calls_0 partition of calls for values with (modulus 1, remainder 0);
create table tickets (tenant int primary key, author int not null default 0 references users on delete set default);
create table models (id int primary key, tenant int);
create table uses (tenant int primary key, model int references models on delete cascade);
create table jobs (user_id int references users on delete cascade);
insert into users (id) values (0), (1), (2);
insert into keys values ('a', 5, 1);
insert into models values (7, null);
insert into jobs values (1);
insert into members values (1, 1), (20, 1), (1, 2), (20, 2);
insert into badges values (1, 1), (20, 1);
insert into calls values (1, 'a', 5), (20, 'a', 5);
insert into tickets values (1, 1), (20, 1);
insert into uses values (1, 7), (20, 7);`
const FILE = {
  tables: ['members', 'badges', 'debts', 'bills', 'calls', 'tickets', 'models', 'uses'],
  global: ['users', 'keys'],
  local: ['jobs'],
}

const rowsOf = async (db: Client, tenant: number): Promise<string | undefined> =>
  value(
    db,
    `select string_agg(it, ' ' order by it) from (${['members', 'badges', 'calls', 'tickets', 'uses']
      .map((table) => `select '${table}' || t::text as it from public.${table} t where tenant = ${tenant}`)
      .join(' union all ')}) found`,
  )
const before = (t: number): string =>
  `badges(${t},1) calls(${t},a,5) members(${t},1,0) members(${t},2,0) tickets(${t},1) uses(${t},7)`
const after = (t: number): string => `calls(${t},a,) members(${t},2,0) tickets(${t},0)`
const GRAVES = '(select jsonb_agg(t) from meridian.tombstone t)'

describe.each(findPostgres())('global rows on PostgreSQL $major', (programs) => {
  let server: PostgresServer
  let count = 0
  beforeAll(async () => void (server = await startPostgres({ programs })))
  afterAll(() => server[Symbol.asyncDispose]())

  async function owning(
    shard: typeof HOME,
    schema = SCHEMA,
    file: object = FILE,
  ): Promise<{ database: TestDatabase; agent: Client; app: Client }> {
    const database = await server.createDatabase(`global_${++count}`, schema)
    const agent = await database.connect()
    await install(agent, tablesFile.parse({ keyspace: 'shop', column: 'tenant', ...file }), { keyType: 'bigint' })
    await openShard(agent, shard, HOUR)
    return { database, agent, app: await database.session() }
  }

  it('stops a migration that renames what a tombstone names', async () => {
    const { agent, app } = await owning(HOME)
    await app.query('delete from users where id = 1')
    const migrate = (change: string) => agent.query(`alter table public.users ${change}; ${ASSERT_TOMBSTONES}`)
    for (const change of ['rename to people', 'rename id to number'])
      await expect(migrate(change)).rejects.toThrow('a row of public.users has not reached all regions')
    await migrate('rename visits to logins')
  })

  it('cascades into own tenants, and leaves the others to a sweep by their owner', async () => {
    const { agent, app } = await owning(HOME)
    await app.query('begin; delete from users where id = 1; delete from models; commit')
    expect([await rowsOf(app, 1), await rowsOf(app, 20)]).toEqual([after(1), before(20)])
    expect(await value(app, 'select array_agg(id order by id) from users')).toEqual([0, 2])
    expect(await rows(agent, 'select * from meridian.tombstone order by 1')).toEqual([
      { relation: 'public.keys', key: { realm: 'a', n: 5 } },
      { relation: 'public.models', key: { id: 7 } },
      { relation: 'public.users', key: { id: 1 } },
    ])
    expect(await value(agent, `select meridian.swept(${GRAVES})`)).toEqual([])
    expect(await outcome(agent, `select meridian.sweep(${GRAVES}, 20)`)).toBe('NOT_LEADER')
    await openShard(agent, AWAY, HOUR)
    // This row refers to a user that was not deleted, but has not been replicated yet.
    await agent.query(
      'begin; set local session_replication_role = replica; insert into public.members values (21, 9); commit',
    )
    for (const tenant of [20, 21]) await agent.query(`select meridian.sweep(${GRAVES}, ${tenant})`)
    expect([await rowsOf(app, 20), await rowsOf(app, 21)]).toEqual([after(20), 'members(21,9,0)'])
    expect(await value(agent, `select meridian.swept(${GRAVES})`)).toHaveLength(3)
    await uninstall(agent)
    expect(await value(agent, `select to_regnamespace('meridian')`)).toBeUndefined()
  })

  it('refuses what PostgreSQL would refuse, and writes that no cascade covers', async () => {
    const { agent, app } = await owning(HOME)
    const withRow = async (row: string, sql: string): Promise<string> => {
      await agent.query(`set session_replication_role = replica; insert into public.${row}`)
      const result = await outcome(app, sql)
      await agent.query('delete from public.bills; delete from public.debts; reset session_replication_role')
      return result
    }
    const remove = 'delete from users where id = 1'
    expect(await withRow('bills values (20, 1)', remove)).toBe('23503')
    expect(await withRow('bills values (1, 1)', remove)).toBe('23503')
    expect(await withRow('debts values (20, 1)', remove)).toBe('23503')
    expect(await withRow('tickets values (21, 0)', 'delete from users where id = 0')).toBe('23503')
    expect(await outcome(app, `${remove}; update members set n = 1 where tenant = 20 and user_id = 1`)).toBe('0A000')
    expect(await outcome(app, `${remove}; delete from members where tenant = 20 and user_id = 1`)).toBe('0A000')
    // Django deletes the referring rows itself first.
    expect(await outcome(app, `delete from members where tenant = 20 and user_id = 1; ${remove}`)).toBe('NOT_LEADER')
    expect([await rowsOf(app, 1), await rowsOf(app, 20)]).toEqual([before(1), before(20)])
    expect(await outcome(app, `update keys set realm = 'b'`)).toBe('0A000')
    expect(await value(agent, `select ${GRAVES}`)).toBeUndefined()
  })

  it('refuses a delete whose cascade would write global rows away from the home', async () => {
    const { agent, app } = await owning(HOME)
    await app.query(
      'delete from members where user_id = 2 and tenant = 1; insert into users (id) values (3); insert into members values (1, 3)',
    )
    await agent.query(`create function public.visit() returns trigger language plpgsql as
        'begin update users set visits = visits + 1 where id = 0; return old; end';
      create trigger visit before delete on public.members for each row execute function public.visit()`)
    await expect(app.query('delete from users where id = 2')).rejects.toMatchObject({
      code: '0A000',
      message: expect.stringContaining('writes global rows of public.users for tenant 20') as string,
    })
    await app.query('delete from users where id = 3')
    // Follow the remedy that the error's hint gives.
    await openShard(agent, AWAY, HOUR)
    await app.query('delete from users where id = 2')
    expect(await value(app, 'select visits from users where id = 0')).toBe(2)
  })

  it('finishes the cascades that can end, and names each other one with its cause', async () => {
    const { database, agent, app } = await owning(HOME)
    await app.query(
      'begin; insert into users (id) select generate_series(3, 7); delete from users where id > 2; commit',
    )
    // These rows had not reached the home.
    await agent.query(`begin; set local session_replication_role = replica;
      insert into public.members values (20, 3), (20, 4), (21, 5), (22, 6), (23, 7), (24, 7); commit;
      create schema logs; create table logs.gone (tenant int); alter database ${database.name} set search_path = logs, public;
      create function public.act() returns trigger language plpgsql as $$ begin
        case old.user_id when 3 then update users set visits = 1; when 5 then raise 'secret'; when 6 then return null;
        else null; end case; return old; end $$;
      create function public.note() returns trigger language plpgsql as 'begin insert into gone values (old.tenant); return null; end';
      create trigger act before delete on public.members for each row execute function public.act();
      create constraint trigger note after delete on public.members initially deferred for each row execute function public.note()`)
    await openShard(agent, AWAY, HOUR)
    await closeShard(agent, HOME.id)
    await removeShard(agent, HOME.id)
    await agent.query(`insert into meridian.mark (shard, term, generation, epoch, n, wall_ms, tables, columns) values ('', 'a', 1, 1, 1, 1e15, '', '');
      select meridian.put_copy('', '\\x01', '{"state": "following", "stream": "meridian_a_b"}', 1)`)
    expect(await findOpenCascades(agent, 0)).toMatchObject({
      length: 5,
      0: { reason: expect.stringContaining('has not ended in 0 ms') as string },
    })
    const holder = await database.session()
    await holder.query('begin; select from members where tenant = 23 for update')

    const stop = new AbortController()
    const forSteps = new Connections(() => database.connect())
    // Only failures that may be transient are reported with a delay.
    const clock = {
      ...systemClock,
      nowMs: () => 10 * systemClock.nowMs(),
      sleep: (_: number, signal?: AbortSignal) => systemClock.sleep(20, signal),
    }
    const sweeper = new Sweeper({ session: { forSteps }, peers: new Map(), clock, log: silentLogger })
    const running = Promise.allSettled(
      sweeper.watches.map(async ({ poll }) => {
        for (; ; await systemClock.sleep(20, stop.signal)) await poll(stop.signal)
      }),
    )
    const open = await findOpenCascades(agent, 60_000)
    const fails = 'the cascade of a deleted global row fails:'
    expect(open.map(({ table, reason }) => `${table} ${reason}`)).toEqual([
      `public.members tenant 20: ${fails} a trigger or foreign key writes global rows of users, which only the home may. Move the tenant to the home, or change that trigger or foreign key`,
      `public.members tenant 21: ${fails} secret. Change the rows or the trigger that stand in its way`,
      `public.members tenant 22: ${fails} a trigger or rule keeps the rows of public.members. Let it pass the delete, or change these rows`,
      `public.members tenant 23: ${fails} another transaction holds a lock. End that transaction (see pg_stat_activity)`,
    ])
    const lines = await stuckLines(agent)
    expect([lines.length, lines[1]]).toEqual([4, expect.stringContaining(`tenant 21: ${fails} SQLSTATE P0001`)])
    expect(await value(agent, 'select array_agg(tenant order by tenant) from logs.gone')).toEqual([20, 24])

    await holder.query('rollback')
    await agent.query('drop trigger act on public.members')
    await waitFor('all have ended', async () => (await stuckLines(agent)).length === 0)
    expect(await findOpenCascades(agent, 60_000)).toEqual([])
    stop.abort()
    await running
  })

  it.runIf(programs.major >= 18)('leaves keys that are not enforced alone, and lets a period change', async () => {
    const { agent, app } = await owning(
      HOME,
      `create extension btree_gist; create table users (id int primary key);
       create table members (tenant int primary key, user_id int references users on delete cascade);
       create table visits (tenant int primary key, a int references users not enforced, b int references users on delete cascade not enforced);
       create table prices (plan int, valid int4range, primary key (plan, valid without overlaps));
       create table deals (tenant int primary key, plan int, valid int4range, foreign key (plan, period valid) references prices);
       insert into users values (1); insert into visits values (1, 1, 1), (20, 1, 1);
       insert into prices values (1, '[0,)'); insert into deals values (20, 1, '[5,15)')`,
      { tables: ['members', 'visits', 'deals'], global: ['users', 'prices'] },
    )
    await app.query('delete from users')
    expect(await rows(agent, `select * from meridian.referrers(${GRAVES})`)).toEqual([])
    expect(await outcome(app, `update prices set valid = '[0,10)'`)).toBe('23503')
    expect(await outcome(app, `update prices set valid = '[0,20)'; insert into prices values (1, '[20,30)')`)).toBe(
      'ok',
    )
    // These rows had not reached the home. Two periods together cover the first.
    await agent.query(
      `set session_replication_role = replica; insert into public.deals values (21, 1, '[15,25)'), (22, 1, '[25,35)')`,
    )
    expect(await rows(agent, `select tenant, acts from meridian.referrers(${GRAVES})`)).toEqual([
      { tenant: '22', acts: false },
    ])
    const [installation, relations] = [await readInstallation(agent), await readRelations(agent)]
    expect(await findOrphans(agent, installation, relations, [AWAY.range], 9)).toMatchObject([{ key: '(tenant)=(22)' }])
    expect(await foreignKeyFindings(agent, relations, installation, [])).toMatchObject([
      { subject: 'deals', message: expect.stringContaining('has a period') as string },
    ])
  })

  it.runIf(programs.major >= 18)('only lets a period grow if the home lacks tenants that can refer to it', async () => {
    const { agent, app } = await owning(
      HOME,
      `create table prices (plan int4range, valid int4range, primary key (plan, valid without overlaps));
       create table deals (tenant int primary key, plan int4range, valid int4range, foreign key (plan, period valid) references prices);
       insert into prices values ('[1,1]', '[0,10)')`,
      { tables: ['deals'], global: ['prices'] },
    )
    await agent.query(START_CHECKER)
    for (const sql of [`update prices set valid = '[0,5)'`, 'delete from prices'])
      await expect(app.query(sql), sql).rejects.toMatchObject({
        code: '0A000',
        detail: 'Reason: global-period-change.',
      })
    expect(await outcome(app, `update prices set valid = '[0,20)'`)).toBe('ok')
  })

  it('does not commit if the lease ends while it tries the cascade', async () => {
    const { database, agent, app } = await owning(HOME)
    await agent.query(`create function public.wait() returns trigger language plpgsql as
        'begin perform pg_advisory_xact_lock(1); return old; end';
      create trigger wait before delete on public.badges for each row when (old.tenant = 20) execute function public.wait();
      select pg_advisory_lock(1)`)
    const deleted = outcome(app, 'delete from users where id = 1')
    const observer = await database.connect()
    await waitFor('it waits', () => value(observer, 'select true from pg_locks where not granted'))
    await observer.query(`select setval('meridian.lease_' || lease, 1) from meridian.shard`)
    await agent.query('select pg_advisory_unlock(1)')
    expect(await deleted).toBe('NO_REGION_LEASE')
  })

  it.each([
    ['text', 'a', 'x'],
    ['uuid', '10000000-0000-0000-0000-000000000000', 'f0000000-0000-0000-0000-000000000000'],
  ] as const)('takes %s tenants, odd names, and keys that no JavaScript number holds', async (keyType, near, far) => {
    const database = await server.createDatabase(
      `global_${++count}`,
      `create table "U %s'" ("I d" bigint primary key);
       create table "M %I" (tenant ${keyType} primary key, "U""" bigint references "U %s'" on delete cascade);
       insert into "U %s'" values (9007199254740993); insert into "M %I" select unnest('{${near},${far}}'::${keyType}[]), 9007199254740993`,
    )
    const [agent, app] = [await database.connect(), await database.session()]
    const file = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['M %I'], global: [`U %s'`] })
    await install(agent, file, { keyType })
    const bound = keyOfTenant(keyType, far)
    await openShard(agent, { ...HOME, range: { start: EMPTY_KEY, end: bound } }, HOUR)
    await app.query(`set quote_all_identifiers = on; delete from "U %s'"`)
    expect(await rows(app, 'select tenant from "M %I"')).toEqual([{ tenant: far }])
    await openShard(agent, { ...AWAY, range: { start: bound, end: EMPTY_KEY } }, HOUR)
    await agent.query(`select meridian.sweep(${GRAVES}, $1)`, [far])
    expect(await rows(app, 'select tenant from "M %I"')).toEqual([])
  })

  it('refuses a deleted key, also to a snapshot from before the delete', async () => {
    const { database, app } = await owning(HOME)
    const early = await database.session()
    await early.query('begin isolation level repeatable read; select from bills')
    await app.query('delete from users where id = 1')
    await expect(early.query('insert into users (id) values (1)')).rejects.toMatchObject({ code: '40001' })
    await early.query('rollback')
    expect(
      await outcome(early, 'begin isolation level repeatable read; insert into users (id) values (3); commit'),
    ).toBe('ok')
    expect(await outcome(app, 'insert into users (id) values (1)')).toBe('55000')
    expect(await outcome(app, 'update users set id = 4 where id = 3')).toBe('0A000')
    expect(await outcome(app, `insert into keys values ('a', 5, 2)`)).toBe('55000')
    expect(
      await outcome(
        app,
        `insert into keys values ('a', 6, 2); update keys set user_id = 3; update users set mail = id`,
      ),
    ).toBe('ok')
  })

  it('lets a job touch only owned rows, and hides no refusal', async () => {
    const { database, agent, app: other } = await owning(AWAY)
    await (
      await database.connect('postgres')
    ).query(`alter role app in database ${database.name} set meridian.rows = 'owned'`)
    const job = await database.session()
    const touched = async (sql: string): Promise<number | null> => (await job.query(sql)).rowCount
    expect(await outcome(other, 'update members set n = 1')).toBe('NOT_LEADER')
    expect(await touched('update members set n = 1')).toBe(2)
    expect(await touched('delete from calls')).toBe(1)
    expect(await touched('delete from users')).toBe(0)
    expect(await touched('delete from models')).toBe(0)
    expect(await value(other, 'select array_agg(tenant) from members where meridian.owns(tenant)')).toEqual([20, 20])
    expect(await outcome(job, 'insert into members values (1, 0)')).toBe('NOT_LEADER')
    expect(await outcome(other, `set meridian.rows = 'own'; delete from uses`)).toBe('22023')
    await agent.query(`create function public.visit() returns trigger language plpgsql as
        'begin update users set visits = visits + 1; return null; end';
      create trigger visit after delete on public.uses for each row execute function public.visit()`)
    expect(await outcome(job, 'delete from uses')).toBe('0A000')
    await endLeases(agent)
    expect(await outcome(job, 'update members set n = 2')).toBe('NO_REGION_LEASE')
    await openShard(agent, AWAY, HOUR)
    await freezeShard(agent, AWAY.id)
    expect(await outcome(job, 'update members set n = 2')).toBe('RANGE_FROZEN')
  })

  it('raises the sequences of tenant columns, with their offsets and within their types', async () => {
    const schema = `create table orgs (tenant int generated by default as identity (increment 16 start 3) primary key, n serial);
      create table teams (tenant serial primary key); alter sequence teams_tenant_seq as bigint increment 16 cache 10`
    const { agent, app } = await owning(AWAY, schema, { tables: ['orgs', 'teams'] })
    const generate = (): Promise<unknown> =>
      value(app, `select array[nextval('orgs_tenant_seq'), nextval('teams_tenant_seq'), nextval('orgs_n_seq')]::int[]`)
    expect(await generate()).toEqual([3, 1, 1])
    expect(await raiseSequences(agent, 995n)).toEqual([])
    expect(await generate()).toEqual([995, 1009, 2])
    expect(await raiseSequences(agent, 500n)).toEqual([])
    expect(await raiseSequences(agent, 2n ** 31n - 2n)).toHaveLength(2)
    expect(await raiseSequences(agent, 2n ** 63n - 1n)).toHaveLength(2)
    expect(await generate()).toEqual([1011, 1025, 3])
  })
})
