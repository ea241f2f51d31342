import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { SCHEMA, startReading } from '../../support/postgres-reads.ts'
import { connectWriter, sharedServers } from '../../support/postgres-regions.ts'

// Deletes of global rows to which a tenant of another region refers, beside one plain PostgreSQL. The home is `us`, with tenant 1.
// Tenant 57 moves to `eu`, is then restricted to it, and at last tenant 1 is restricted to `us`.

/** The tenant tables, each with the foreign key of its column `ref`. */
const REFERRING = {
  no_action: 'references users',
  deferred: 'references users deferrable initially deferred',
  restricted: 'references users on delete restrict on update restrict',
  cascaded: 'references users on delete cascade on update cascade',
  nulled: 'references users on delete set null on update set null',
  defaulted: 'default 0 references users on delete set default on update set default',
  without_default_row: 'default -1 references users on delete set default',
  never_null: 'not null references users on delete set null',
  checked: 'check (ref is not null) references users on delete set null',
  with_child: 'references users on delete cascade',
  with_trigger: 'references users on delete cascade',
  of_global_child: 'references keys',
}
/** Tables whose rows refer to one user twice, with the two foreign keys in the order of their creation. */
const REFERRING_TWICE = {
  cascade_then_check: ['on delete cascade', ''],
  cascade_then_restrict: ['on delete cascade', 'on delete restrict'],
  check_then_cascade: ['', 'on delete cascade'],
  deferred_then_cascade: ['deferrable initially deferred', 'on delete cascade'],
  deferred_then_null: ['deferrable initially deferred', 'on delete set null'],
}
const TABLES = [...Object.keys(REFERRING), ...Object.keys(REFERRING_TWICE), 'children']
const OWN_SCHEMA = `${SCHEMA};
  create table users (id int primary key, name text);
  create table keys (id int primary key references users on delete cascade);
  create table farewells (id int primary key);
  ${Object.entries(REFERRING)
    .map(([table, key]) => `create table ${table} (tenant bigint, id int, ref int ${key}, primary key (tenant, id));`)
    .join('\n')}
  ${Object.entries(REFERRING_TWICE)
    .map(
      ([table, [first, second]]) => `create table ${table}
        (tenant bigint, id int references users ${first}, ref int references users ${second}, primary key (tenant, id));`,
    )
    .join('\n')}
  create table children (tenant bigint, id int, ref int, primary key (tenant, id), foreign key (tenant, id) references with_child);
  create function keep() returns trigger language plpgsql as $$ begin raise 'a secret of the tenant'; end $$;
  create trigger keep before delete on with_trigger for each row execute function keep();
  create function remove_user(n int) returns void language sql as 'delete from users where id = n';
  create function say_farewell() returns trigger language plpgsql as 'begin delete from users where id = new.id; return null; end';
  create trigger say_farewell after insert on farewells for each row execute function say_farewell()`

const DELETE = 'delete from users where id = ID'
const pay = (tenant: number): string => `update accounts set balance = balance + 1 where tenant = ${tenant}`
/** The ways to delete a user: the session, and its statements. */
const WAYS = {
  'a function': ['us', 'select remove_user(ID)'],
  'a trigger': ['us', 'insert into farewells values (ID)'],
  MERGE: ['us', 'merge into users u using (values (ID)) s (id) on u.id = s.id when matched then delete'],
  'a writable CTE': ['us', `with gone as (${DELETE} returning id) select from gone`],
  'REPEATABLE READ': ['us', 'begin isolation level repeatable read', DELETE, 'commit'],
  SERIALIZABLE: ['direct', 'begin isolation level serializable', DELETE, 'commit'],
  'immediate constraints': ['us', 'begin', 'set constraints all immediate', DELETE, 'commit'],
  'a rollback after the check': [
    'us',
    'begin',
    'savepoint s',
    DELETE,
    'set constraints all immediate',
    'rollback to s',
    `update users set name = 'kept' where id = ID`,
    'commit',
  ],
  'a session at the home': ['direct', DELETE],
  'the other proxy': ['eu', DELETE],
  'a mixed transaction at the home': ['us', 'begin', pay(1), DELETE, 'commit'],
  'a mixed transaction in eu': ['eu', 'begin', pay(57), DELETE, 'commit'],
}

const servers = sharedServers(2)
const stack = new AsyncDisposableStack()
let regions, sessions, oracle
let lastId = 0

beforeAll(async () => {
  const tables = { tables: ['accounts', 'members', ...TABLES], global: ['people', 'users', 'keys', 'farewells'] }
  const reading = await startReading(stack, servers, { database: 'refs', schema: OWN_SCHEMA, ...tables })
  regions = reading.regions
  const eu = await reading.startProxy('eu')
  sessions = { us: await reading.connect(), eu: await eu.connect(), direct: await connectWriter(regions.us) }
  oracle = await (await servers[0].createDatabase('oracle', OWN_SCHEMA)).session()
  for (const session of [...Object.values(sessions), oracle]) stack.defer(() => session.end())
  for (const db of [sessions.direct, oracle]) await db.query('insert into users values (0)')
}, 400_000)
afterAll(() => stack.disposeAsync())

const ownerOf = (tenant: number) => (tenant === 1 ? regions.us : regions.eu)

/** Returns `ok`, or the SQLSTATE of the first statement that fails. */
async function outcome(session, statements: readonly string[], id: number): Promise<string> {
  try {
    for (const sql of statements) await session.query(sql.replaceAll('ID', String(id)))
    return 'ok'
  } catch (error) {
    await session.query('rollback')
    expect(session === oracle ? '' : error.message).not.toContain('secret')
    return error.code
  }
}

/** Creates a user in the cluster and in the oracle, and a row that refers to it if `table` is given. */
async function newUser(table?: string, tenant = 57): Promise<number> {
  const id = ++lastId
  const user = `insert into users values (${id}); insert into keys values (${id})`
  await Promise.all([regions.us.sql(user), oracle.query(user)])
  await regions.until(
    'eu has the user',
    async () => (await regions.eu.sql(`select from keys where id = ${id}`)).length > 0,
  )
  for (const each of table === 'with_child' ? [table, 'children'] : table ? [table] : []) {
    const row = `insert into ${each} values (${tenant}, ${id}, ${id})`
    await Promise.all([ownerOf(tenant).sql(row), oracle.query(row)])
  }
  return id
}

/** Waits until the user and the tenant's rows are as in the oracle. */
async function expectSameRows(id: number, tenant = 57): Promise<void> {
  const user = `select t::text from users t where id = ${id} union all select 'key' from keys where id = ${id}`
  const referring = TABLES.map(
    (table) => `select '${table}' || t::text from ${table} t where (tenant, id) = (${tenant}, ${id})`,
  )
  const queries = [
    [regions.us, user],
    [regions.eu, user],
    [ownerOf(tenant), referring.join(' union all ')],
  ]
  for (const [site, sql] of queries) {
    const { rows } = await oracle.query(`${sql} order by 1`)
    await regions.until(
      `the rows in ${site.name}`,
      async () => (expect(await site.sql(`${sql} order by 1`)).toEqual(rows), true),
    )
  }
}

async function expectAsOracle(
  [session, ...statements]: readonly string[],
  table?: string,
  tenant = 57,
): Promise<string> {
  const id = await newUser(table, tenant)
  const expected = await outcome(oracle, statements, id)
  expect(await outcome(sessions[session], statements, id)).toBe(expected)
  await expectSameRows(id, tenant)
  return expected
}

async function sessionInEu() {
  const session = await regions.eu.connectApp()
  onTestFinished(() => session.end())
  return session
}

const waitsInEu = (query: string) =>
  regions.until(`${query} waits`, async () => {
    const waiting = `select from pg_locks join pg_stat_activity using (pid) where not granted and application_name ${query}`
    return (await regions.eu.sql(waiting)).length > 0
  })

describe.each(['move shop/57 --to eu', 'restrict shop/57 --to eu', 'restrict shop/1 --to us'])(
  'after tenant %s',
  (command) => {
    beforeAll(async () => {
      await regions.until(command, () => regions.command(`tenant ${command} --force`), MOVE_ABORTED)
      await regions.settled(0)
      const [site, tenant] = command.includes('57') ? [regions.us, 57] : [regions.eu, 1]
      if (command.startsWith('restrict'))
        await regions.until(
          'the copy is gone',
          async () => (await site.sql(`select from accounts where tenant = ${tenant}`)).length === 0,
        )
    }, 400_000)

    it.each(Object.keys(REFERRING))('deletes a user with a row in %s as PostgreSQL does', async (table) => {
      const id = await newUser(table)
      const expected = await outcome(oracle, [DELETE], id)
      expect(expected === 'ok').toBe(['cascaded', 'nulled', 'defaulted'].includes(table))
      expect(await outcome(sessions.us, [DELETE], id)).toBe(expected)
      await expectSameRows(id)
    })

    it.each(Object.entries(WAYS))('deletes only an unreferenced user by %s', async (_, way) => {
      expect([await expectAsOracle(way), await expectAsOracle(way, 'no_action')]).toEqual(['ok', '23503'])
    })

    it.each(['no_action', 'never_null'])('refuses a mixed delete in eu for a row of %s at the home', async (table) => {
      expect(await expectAsOracle(WAYS['a mixed transaction in eu'], table, 1)).toMatch(/^2350[23]$/)
    })

    it.each([
      'update users set id = -ID where id = ID',
      'insert into users values (ID) on conflict (id) do update set id = -ID',
      'merge into users u using (values (ID)) s (id) on u.id = s.id when matched then update set id = -ID',
      'truncate users cascade',
    ])('changes nothing by: %s', async (sql) => {
      for (const table of ['no_action', 'deferred', 'restricted', 'cascaded', 'nulled', 'defaulted']) {
        const id = await newUser(table)
        const result = await outcome(
          sessions.direct,
          ['begin', ...(sql.includes('ID') ? ['delete from keys where id = ID'] : []), sql, 'commit'],
          id,
        )
        expect(result, table).toMatch(/^(?:0A000|23503|23001)$/)
        await expectSameRows(id)
      }
    })

    it.each([
      ['commit', '23503'],
      ['rollback', 'ok'],
    ])('waits for a running insert of a referring row, which ends with %s', async (end, expected) => {
      const [id, inserter] = [await newUser(), await sessionInEu()]
      await inserter.query(`begin; insert into no_action values (57, ${id}, ${id})`)
      const deleted = outcome(sessions.us, [DELETE], id)
      await waitsInEu(`= 'meridian peer'`)
      await inserter.query(end)
      expect(await deleted).toBe(expected)
    })

    it.each([
      ['direct', 'commit', '23503'],
      ['direct', 'rollback', 'ok'],
    ])(
      'lets an insert wait for a checked delete in the session %s, which ends with %s',
      async (session, end, expected) => {
        const [id, inserter] = [await newUser(), await sessionInEu()]
        expect(await outcome(sessions[session], ['begin', DELETE, 'set constraints all immediate'], id)).toBe('ok')
        const inserted = outcome(inserter, ['insert into no_action values (57, ID, ID)'], id)
        await waitsInEu(`<> 'meridian peer'`)
        await sessions[session].query(end)
        expect(await inserted).toBe(expected)
      },
    )
  },
)

it('checks a thousand keys, and several transactions at once', async () => {
  await regions.us.sql('insert into users select generate_series(10001, 11000)')
  await regions.until('the insert', () => regions.eu.sql('insert into no_action values (57, 11000, 11000)'), ['23503'])
  expect(await outcome(sessions.direct, ['delete from users where id > 10000'], 0)).toBe('23503')
  const others = await Promise.all(Array.from({ length: 10 }, () => connectWriter(regions.us)))
  for (const session of others) onTestFinished(() => session.end())
  const results = others.map((session, at) =>
    session.query(`delete from users where id > 10000 and id % 10 = ${at}`).then(() => 'ok', String),
  )
  expect(await Promise.all(results)).toEqual([expect.stringContaining('no_action_ref_fkey'), ...Array(9).fill('ok')])
  const count = 'select count(*) from users where id > 10000'
  await regions.until('eu has the same users', async () => (await regions.eu.sql(count))[0].count === '100')
})

it.each(Object.keys(REFERRING_TWICE))(
  'deletes a user to whom a row of %s refers twice as PostgreSQL does',
  async (table) => {
    const result = await expectAsOracle(['us', DELETE], table)
    expect(result).toBe(['check_then_cascade', 'deferred_then_null'].includes(table) ? '23503' : 'ok')
  },
)

const CHECK = 'set constraints all immediate'
const deleteAndCheck = (id: number): string[] => [`delete from users where id = ${id}`, CHECK]
const checksInEu = async (): Promise<number> =>
  (await regions.eu.sql(`select from pg_locks where relation = 'users'::regclass and mode = 'RowExclusiveLock'`)).length

async function newUsers(count: number): Promise<number[]> {
  const ids: number[] = []
  while (ids.length < count) ids.push(await newUser())
  return ids
}

describe.each([
  ['direct', 1],
  ['eu', 57],
])('one transaction in the session %s', (session, tenant) => {
  async function expectCommit(statements: readonly string[], ids: readonly number[]): Promise<void> {
    for (const db of [oracle, sessions[session]])
      expect(await outcome(db, ['begin', pay(tenant), ...statements, 'commit'], 0)).toBe('ok')
    for (const id of ids) await expectSameRows(id)
  }

  it('is checked more often than transactions may run at once', async () => {
    const ids = await newUsers(10)
    await expectCommit(ids.flatMap(deleteAndCheck), ids)
  })

  it('deletes a row again after a rollback to a savepoint, and keeps another', async () => {
    const ids = await newUsers(3)
    const [first, again, kept] = ids.map(deleteAndCheck)
    await expectCommit([...first, 'savepoint s', ...again, ...kept, 'rollback to s', ...again], ids)
  })
})

it('keeps the locks of earlier checks, and releases those of a refused or undone one', async () => {
  const [deleted, undone, referred] = [await newUser(), await newUser(), await newUser('no_action')]
  const [{ direct }, inserter] = [sessions, await sessionInEu()]
  const insert = ['insert into no_action values (57, ID, ID)']
  expect(await outcome(direct, ['begin', ...deleteAndCheck(deleted), 'savepoint s', DELETE, CHECK], undone)).toBe('ok')
  await direct.query(`delete from users where id = ${referred}`)
  await expect(direct.query(CHECK)).rejects.toMatchObject({ code: '23503' })
  await direct.query('rollback to s')
  expect(await outcome(inserter, insert, undone)).toBe('ok')
  const inserted = outcome(inserter, insert, deleted)
  await waitsInEu(`<> 'meridian peer'`)
  await direct.query('commit')
  expect(await inserted).toBe('23503')
})

it('does not wait for its own earlier check when a cascade locks the deleted row', async () => {
  const [first, second] = [await newUser(), await newUser('cascaded')]
  await regions.eu.sql(`create function lock_first() returns trigger language plpgsql security definer as
      'begin perform from public.users where id = ${first} for key share; return old; end';
    create trigger lock_first before delete on cascaded for each row execute function lock_first()`)
  onTestFinished(() => regions.eu.sql('drop function lock_first cascade'))
  expect(await outcome(sessions.direct, ['begin', ...[first, second].flatMap(deleteAndCheck), 'commit'], 0)).toBe('ok')
})

it('refuses a ninth open transaction with the limit, and lets the eight go on', async () => {
  const [ninth, further, ...ids] = await newUsers(10)
  const open = await Promise.all(ids.map(() => connectWriter(regions.us)))
  for (const session of open) onTestFinished(() => session.end())
  for (const [at, id] of ids.entries()) expect(await outcome(open[at], ['begin', DELETE, CHECK], id)).toBe('ok')
  await expect(sessions.direct.query(`delete from users where id = ${ninth}`)).rejects.toMatchObject({
    code: '53400',
    message: expect.stringContaining('the limit is 8'),
  })
  expect(await outcome(open[0], [DELETE, CHECK, 'commit'], further)).toBe('ok')
  expect(await outcome(sessions.direct, [DELETE], ninth)).toBe('ok')
  for (const session of open.slice(1)) await session.query('rollback')
  await regions.until('all locks have ended', async () => (await checksInEu()) === 0)
})

it('has kept every lock until its delete arrived', () => {
  expect(regions.log.filter((line) => /has ended early|cannot check a delete/.test(line))).toEqual([])
})

it('refuses what it cannot check while a region is down, and goes on with plain cascades', async () => {
  const id = await newUser()
  regions.cutStreams('eu', true)
  onTestFinished(() => regions.cutStreams('eu', false))
  await expect(sessions.direct.query(`delete from users where id = ${id}`)).rejects.toMatchObject({
    code: '57P03',
    message: expect.stringContaining('cannot check whether other regions refer to the deleted global rows: eu-pg'),
  })
  expect(await outcome(sessions.direct, ['delete from people where id = 2'], 0)).toBe('ok')
})
