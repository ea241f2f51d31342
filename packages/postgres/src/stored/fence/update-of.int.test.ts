import { silentLogger, systemClock as clock } from '@meridian/loop'
import { parseShardId, token } from '@meridian/topology'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { AssumptionWatch } from '../../assumptions/watch.ts'
import { value } from '../../db/connection.ts'
import { Connections } from '../../db/connections.ts'
import { keyOfTenant } from '../../db/keys.ts'
import { findPostgres } from '../../db/local/programs.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { install } from '../../setup/install/install.ts'
import { runSteps } from '../../setup/install/steps.ts'
import { uninstall } from '../../setup/install/uninstall.ts'
import { UPDATE_OF_STEP } from '../../setup/install/update-of.ts'
import { outcome } from '../../testing/fenced-notes.ts'
import { startPostgres } from '../../testing/index.ts'
import { freezeShard, openShards, renewLeases } from './fence.ts'
import { DROP_UPDATE_OF_EVENT } from './update-of-sql.ts'

// The database owns the tenants 1 and 2, and each table has a row of tenant 9. An update that gives this row to tenant 1 is
// refused only if the triggers for a changed tenant notice it.

const T = '"the ""%s"" ON t"'
const SHARD = {
  id: parseShardId('1.0'),
  range: { start: keyOfTenant('bigint', '1'), end: keyOfTenant('bigint', '3') },
  token: token(1, 1),
}
const PLAIN = ['notes', 'orders', 'audited']
const SCHEMA = `
  create function take() returns trigger language plpgsql as 'begin new.${T} := 1; return new; end';
  create table owners (id int primary key); insert into owners values (2), (9);
  ${PLAIN.map((name) => `create table ${name} (id int primary key, ${T} int not null, n int);`).join('')}
  create table events (like notes) partition by list (id); create table events_1 partition of events default;
  ${[...PLAIN, 'events'].map((name) => `insert into ${name} values (9, 9);`).join('')}
  alter table orders add foreign key (${T}) references owners on update cascade;
  create table lines (id int primary key, order_id int not null references orders);
  insert into orders values (2, 2); insert into lines values (9, 9), (2, 2);
  create trigger take before update on audited for each row execute function take(); alter table audited disable trigger take;
  grant trigger on notes to app`
const TABLES = tablesFile.parse({
  keyspace: 'shop',
  column: 'the "%s" ON t',
  tables: [...PLAIN, 'events', { name: 'lines', via: 'order_id' }],
})
const take = (table: string, name = 'take'): string =>
  `create or replace trigger ${name} before update on ${table} for each row execute function take()`
const COLUMN_SPECIFIC = `select array(select relname::text from pg_trigger join pg_class c on c.oid = tgrelid where tgattr[0] > 0 order by 1)`
const BOTH = ['notes', 'notes', 'orders', 'orders']
const REFUSAL = /cannot pass from tenant 9 to tenant [12]/

describe.each(findPostgres())('column-specific triggers on PostgreSQL $major', (programs) => {
  let server, database, db, admin, app, hand
  const isInDoubt = () => value(db, `select meridian.look_for_changes() ? 'doubt'`)
  async function dropTake(): Promise<void> {
    await hand.query('drop trigger take on notes')
    await runSteps(admin, [UPDATE_OF_STEP])
    expect(await value(db, COLUMN_SPECIFIC)).toEqual(BOTH)
  }
  beforeAll(async () => {
    server = await startPostgres({ programs, settings: { track_functions: 'pl' } })
    database = await server.createDatabase('shop', SCHEMA)
    ;[db, admin] = [await database.connect(), await database.connect('postgres')]
    ;[app, hand] = [await database.session(), await database.session('postgres')]
    await install(db, TABLES, { keyType: 'bigint' })
    // The agent's role is a superuser only on PostgreSQL 15.
    expect(await value(db, COLUMN_SPECIFIC)).toEqual(programs.major < 16 ? BOTH : [])
    await isInDoubt()
    await runSteps(admin, [UPDATE_OF_STEP])
    expect([await value(db, COLUMN_SPECIFIC), await isInDoubt()]).toEqual([BOTH, false])
    await openShards(db, [SHARD], () => 3_600_000)
    await renewLeases(db, () => 3_600_000, 0)
  })
  afterAll(() => server[Symbol.asyncDispose]())

  it('keeps an ordinary update within its budget', async () => {
    const session = await database.session()
    await session.query('begin; update orders set n = 1 where id = 2; set constraints all immediate')
    const calls = await value(session, 'select json_object_agg(funcname, calls) from pg_stat_xact_user_functions')
    await session.query('rollback')
    // Only SET CONSTRAINTS causes the last two.
    expect(calls).toEqual({ leaves_out: 1, admit_integer: 1, at_commit: 1, check_late: 1, schedule_check: 1 })
    // PostgreSQL parses these nodes for each UPDATE, at 5,000 to 9,000 instructions each.
    const nodes = `select sum(regexp_count(tgqual::text, '[{]'))::int from pg_trigger
      where tgrelid = 'public.orders'::regclass and tgenabled = 'O' and tgtype & 16 > 0 and tgattr[0] is null`
    expect(await value(db, nodes)).toBe(4)
  })

  it.each([
    `update notes set ${T} = 1`,
    `insert into notes values (9, 1) on conflict (id) do update set ${T} = excluded.${T}`,
    `merge into notes using owners o on o.id = 2 when matched and n = 5 then update set n = 1 when matched then update set ${T} = 1`,
    `create view renamed as select ${T} as owner from notes; update renamed set owner = 1`,
    'update owners set id = 1 where id = 9',
    'update lines set order_id = 2',
    'alter table audited enable trigger take; update audited set n = 1',
    `${take('notes')}; update notes set n = 1`,
    `${take('notes', 'zzz')}; update notes set n = 1`,
    `${take('notes').replace('before', 'after')}; ${take('notes')}; update notes set n = 1`,
    `set local session_replication_role = replica; ${take('notes')}; reset session_replication_role; update notes set n = 1`,
    `set local meridian.ddl = on; set local meridian.migrating = on; ${take('notes')}; reset meridian.migrating; update notes set n = 1`,
    `alter table notes rename ${T} to t; ${take('notes')}; alter table notes rename t to ${T}; update notes set n = 1`,
    `${take('events_1')}; update events set n = 1`,
    `create table whole (like notes) partition by list (id); alter table whole attach partition notes default; ${take('whole')}; update whole set n = 1`,
  ])('notices the changed tenant in: %s', async (sql) => {
    await expect(hand.query(sql)).rejects.toThrow(REFUSAL)
  })

  it('lets children follow their parent', async () => {
    await app.query(`insert into owners values (1); update orders set ${T} = 1 where id = 2`)
    expect(await value(app, `select ${T} from lines where id = 2`)).toBe(1)
  })

  it('puts the copies in doubt for a disabled trigger, and not for a new trigger of the application', async () => {
    await app.query(`begin; savepoint s; ${take('notes')}; commit`)
    expect([await value(db, COLUMN_SPECIFIC), await isInDoubt()]).toEqual([['orders', 'orders'], false])
    await hand.query(
      'alter table notes disable trigger meridian_tenant; alter table notes enable trigger meridian_tenant',
    )
    await dropTake()
    expect(await isInDoubt()).toBe(true)
  })

  it('protects a table that became column-specific after the snapshot of CREATE TRIGGER', async () => {
    await app.query(take('notes'))
    await app.query('begin isolation level repeatable read; select')
    await dropTake()
    await app.query(`${take('notes')}; commit`)
    await expect(app.query('update notes set n = 1')).rejects.toThrow(REFUSAL)
    await dropTake()
  })

  it('is undone by the agent without the event trigger, and a new one waits for older transactions', async () => {
    const session = { forSteps: new Connections(() => database.connect()) }
    const watch = new AssumptionWatch({ session, clock, log: silentLogger })
    const { signal } = new AbortController()
    await watch.poll(signal)
    await isInDoubt()
    await db.query(DROP_UPDATE_OF_EVENT)
    await watch.poll(signal)
    expect([await value(db, COLUMN_SPECIFIC), await isInDoubt()]).toEqual([[], true])

    await app.query('begin')
    const titles: string[] = []
    await runSteps(admin, [UPDATE_OF_STEP], { onStep: ({ title }) => titles.push(title) })
    await app.query('commit')
    expect([await value(db, COLUMN_SPECIFIC), titles.at(-1)]).toEqual([[], expect.stringContaining('long transaction')])
  })

  it('fences an integer column until it is uninstalled', async () => {
    expect(await outcome(app, 'delete from notes')).toBe('NOT_LEADER')
    await freezeShard(db, SHARD.id)
    expect(await outcome(app, 'insert into notes values (1, 1)')).toBe('RANGE_FROZEN')
    await uninstall(db)
    expect(await value(db, 'select count(*)::int from pg_event_trigger')).toBe(0)
  })
})
