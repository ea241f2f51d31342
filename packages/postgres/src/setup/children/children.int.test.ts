import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { findPostgres } from '../../db/local/programs.ts'
import { tablesFile } from '../../db/tables-file.ts'
import type { Tables } from '../../db/tables-file.ts'
import { REFRESH_REFERENCES } from '../../stored/catalog-references.ts'
import { startPostgres } from '../../testing/index.ts'
import type { PostgresServer } from '../../testing/index.ts'
import { installedTables } from '../adopt/installed-tables.ts'
import { check } from '../check/check.ts'
import { install, installSteps } from '../install/install.ts'
import { uninstall } from '../install/uninstall.ts'
import { readDirectory } from './find-directory.ts'

// Tests child tables: `install` gives them a tenant column, which triggers fill from the parent row of the foreign key `via`.

const file = (tables: readonly unknown[], more: object = {}): Tables =>
  tablesFile.parse({ keyspace: 'shop', column: 't', tables, setting: 'app.tenant', ...more })
/** The findings of `check`, without the warning that two regions could take the same id: these tests choose their own ids. */
const found = async (db: Database, tables?: Tables): Promise<string[]> =>
  ((await check([db], tables)).databases[0]?.findings ?? [])
    .filter(({ code }) => code !== 'unique-across-tenants')
    .map(({ severity, code, subject }) => `${severity} ${code} ${subject}`)
const OPTIONS = { keyType: 'bigint', adopt: true } as const

const SHOP = `create table orders (id int primary key, t int not null, unique (t, id));
  alter table orders replica identity using index orders_t_id_key;
  create table lines (id int primary key, order_id int not null references orders on delete cascade deferrable initially deferred, n int);
  create table notes (id int primary key, line int references lines on delete set null, body json);
  insert into orders values (1, 1), (2, 1), (3, 2); insert into lines values (1, 1), (3, 3); insert into notes values (1, 3), (2, null)`
const TABLES = file([{ name: 'notes', via: 'line' }, { name: 'lines', via: 'order_id' }, 'orders'])
const tenantsOf = (db: Database, table: string): Promise<string | undefined> =>
  value(db, `select string_agg(concat(id, ':', t), ' ' order by id) from public.${table}`)

describe.each(findPostgres())('child tables on PostgreSQL $major', (programs) => {
  let server: PostgresServer
  beforeAll(async () => void (server = await startPostgres({ programs })))
  afterAll(() => server[Symbol.asyncDispose]())

  it('get the tenant of their parent, also of one that comes later, and never that of another', async () => {
    const database = await server.createDatabase(
      'traps',
      `${SHOP}; revoke all on orders from app; grant insert on orders to app`,
    )
    const [db, app] = [await database.connect(), await database.session()]
    expect(await found(db, TABLES)).toEqual([
      'warning child lines',
      'warning child notes',
      'warning tenant-nullable notes',
    ])
    await install(db, TABLES, OPTIONS)
    expect(await found(db)).toEqual(['warning tenant-nullable notes'])
    expect((await installSteps(db, TABLES, OPTIONS)).filter(({ locks }) => locks)).toEqual([])

    const childFirst = (id: number, tenant: number, before = ''): string =>
      `${before} insert into lines values (${id}, ${id}); insert into orders values (${id}, ${tenant})`
    await app.query(`insert into lines values (2, 1, 0); update lines set order_id = 2 where id = 2;
      with o as (insert into orders values (4, 2) returning 4 as id) insert into lines select id, id from o;
      insert into notes values (3, 2), (4, null)`)
    await app.query(childFirst(5, 1, `set local meridian.key = '1';`))
    await app.query(childFirst(6, 2, `set local app.tenant = '2'; insert into notes values (5, null);`))
    await app.query('update notes set line = 6 where id = 5; delete from lines where id = 3')
    await db.query('alter table public.lines add later int')
    await app.query(childFirst(7, 1))
    await app.query(childFirst(8, 1, `set local meridian.key = '2';`))
    await app.query(`update lines set order_id = 9 where id = 1; insert into orders values (9, 2);
      update notes set line = 1 where id = 2`)
    // A row of a tenant that some region may not hold must not be replicated under another tenant.
    await db.query(`insert into meridian.filter values ('f', 'eu', '[{"start":"","end":"1"}]', '[]', 1)`)
    for (const [sql, code, hint] of [
      [childFirst(10, 1), '23503', /name its tenant/],
      [childFirst(10, 1, `set local meridian.key = '2';`), '23503', /name its tenant/],
      ['insert into lines values (10, 1, 0, 77)', '23503', /List the columns/],
      ['insert into lines values (10, null)', '23502', /parent first/],
    ] as const)
      await expect(app.query(sql), sql).rejects.toMatchObject({ code, hint: expect.stringMatching(hint) as unknown })
    expect(await tenantsOf(db, 'lines')).toBe('1:2 2:1 4:2 5:1 6:2 7:1 8:1')
    expect(await tenantsOf(db, 'notes')).toBe('1:2 2:2 3:1 4: 5:2')
  })

  it('follow a key of several columns to a partitioned parent', async () => {
    const database = await server.createDatabase(
      'composite',
      `create table runs (id int, day int, t text not null, primary key (id, day)) partition by list (day);
       create table runs1 partition of runs default; insert into runs values (1, 1, 'a'), (1, 2, 'b'), (1, 3, 'a');
       create table steps (id int primary key, run int not null, day int not null, foreign key (run, day) references runs);
       insert into steps values (1, 1, 1)`,
    )
    const [db, app] = [await database.connect(), await database.session()]
    await install(db, file(['runs', { name: 'steps', via: 'run' }]), { keyType: 'text', adopt: true })
    await app.query('insert into steps values (2, 1, 2); update steps set day = 3 where id = 1')
    expect(await tenantsOf(db, 'steps')).toBe('1:a 2:b')
    await app.query(`update steps set day = 2 where id = 1; update runs set t = 'c' where day = 2`)
    expect(await tenantsOf(db, 'steps')).toBe('1:c 2:c')
  })

  it('follow with a tenant column of their own, in whichever order the application changes it', async () => {
    const database = await server.createDatabase(
      'own',
      `create table boards (id int primary key, t int not null); insert into boards values (1, 1);
       create table cards (id int primary key, board int not null references boards, t int not null); insert into cards values (1, 1, 1)`,
    )
    const [db, app] = [await database.connect(), await database.session()]
    await install(db, file(['boards', { name: 'cards', via: 'board' }]), OPTIONS)
    await app.query('update cards set t = 2; update boards set t = 2')
    await app.query('update boards set t = 3; update cards set t = 3')
    await expect(app.query('update cards set t = 4')).rejects.toThrow('different tenants')
    expect(await tenantsOf(db, 'cards')).toBe('1:3')
  })

  it('follow renamings, and let migrations drop the key, the parent and the child', async () => {
    const database = await server.createDatabase('migrated', SHOP)
    const [db, app] = [await database.connect(), await database.session('meridian')]
    await install(db, TABLES, OPTIONS)
    await app.query(`alter table lines rename order_id to purchase; alter table orders rename id to number;
      alter table orders rename to purchases; alter table lines drop constraint lines_order_id_fkey;
      alter table lines add foreign key (purchase) references purchases; insert into lines values (4, 3)`)
    expect(await found(db)).toEqual(['warning tenant-nullable notes'])
    await app.query('alter table lines drop purchase; drop table purchases, notes')
    await app.query(`set local meridian.key = '7'; insert into lines (id) values (5); update lines set n = 1`)
    expect(await tenantsOf(db, 'lines')).toBe('1:1 3:2 4:2 5:7')
    const left = file([{ name: 'lines', via: 'order_id' }])
    expect(await found(db, left)).toEqual(['warning child lines'])
    await install(db, left, OPTIONS)
    await app.query('drop table lines')
    await uninstall(db)
  })

  it('are filled in batches under writes, after interruptions, without the triggers of the application', async () => {
    const database = await server.createDatabase(
      'busy',
      `create extension citext; create table "o'r" (code citext primary key, t int not null); alter table "o'r" replica identity full;
       create table "l""$$" (id int primary key, "o %s" citext not null references "o'r", n int default 0, fired int default 0);
       create table parts (id int primary key, line int not null references "l""$$") partition by hash (id);
       create table part0 partition of parts for values with (modulus 2, remainder 0);
       create table part1 partition of parts for values with (modulus 2, remainder 1);
       insert into "o'r" select 'a' || n, n from generate_series(0, 9) n;
       insert into "l""$$" select n, 'A' || n % 10 from generate_series(1, 15000) n; insert into parts select n, n from generate_series(1, 100) n;
       create function fire() returns trigger language plpgsql as 'begin new.fired := new.fired + 1; return new; end';
       create trigger fire before update on "l""$$" for each row execute function fire()`,
    )
    const tables = file([{ name: 'parts', via: 'line' }, { name: 'l"$$', via: 'o %s' }, "o'r"])
    const [db, app] = [await database.connect(), await database.session()]
    const shape = `select string_agg(concat_ws(' ', relname, relreplident, attname, attnotnull), ',' order by relname, attname)
      from pg_class c join pg_attribute on attrelid = c.oid and attnum > 0 and not attisdropped
      where relnamespace = 'public'::regnamespace and relname !~ '^part'`
    const before = await value(db, shape)
    const state = { isDone: false }
    const writing = (async () => {
      for (let id = 20_000; !state.isDone; id++) {
        await app.query(`insert into "l""$$" values (${id}, 'a${id % 10}'); insert into parts values (${id}, ${id});
          update "l""$$" set n = n + 1 where id = ${(id * 7919) % 15_000}`)
        // Without a pause, the writer adds rows nearly as fast as the batches fill them.
        await delay(20)
      }
    })()
    writing.catch(() => {})

    const titles = new Set<string>()
    const onStep = ({ title }: { title: string }): void => {
      if (titles.has(title) || !titles.add(title)) return
      if (/^(give|fill|require|validate|make|build|set) .*l"/.test(title)) throw new Error('interrupted')
    }
    for (;;) {
      const failure = await install(db, tables, { ...OPTIONS, onStep }).catch((error: unknown) => error)
      if (failure === undefined) break
      expect(failure).toEqual(new Error('interrupted'))
      expect((await found(db, tables)).filter((each) => each.startsWith('refused'))).toEqual([])
    }
    expect([...titles].filter((title) => /^fill l.* %$/.test(title)).length).toBeGreaterThan(2)
    expect(await found(db, tables)).toEqual(['warning new-partitions parts'])
    expect(await value(db, `select bool_and(t = id % 10 and fired = n) from public."l""$$"`)).toBe(true)
    expect(await value(db, 'select bool_and(t = id % 10) from public.parts')).toBe(true)
    expect(
      await value(db, `select array_agg(is_nullable::text) from information_schema.columns where column_name = 't'`),
    ).toEqual(Array(5).fill('NO'))

    await db.query('create view public.seen as select t from public.parts')
    await uninstall(db)
    await app.query('insert into parts values (0, 1)')
    state.isDone = true
    await writing
    await db.query('drop view public.seen')
    expect(await value(db, shape)).toBe(before)
  })

  it('may be in the directory, where they get no column, and are global tables that know their tenant', async () => {
    const database = await server.createDatabase(
      'directory',
      `${SHOP}; create table teams (id int primary key, t bigint, label text); insert into teams values (1, 7), (2, null);
       create table seats (id int primary key, team int references teams, "o'r" int references orders);
       insert into seats values (1, 1, null), (2, 2, 3), (3, 2, null)`,
    )
    const db = await database.connect()
    const fileWith = (...directory: unknown[]): Tables => file(TABLES.tables, { directory })
    for (const wrong of [{ column: 'none' }, { column: 'label' }, { via: 'id' }])
      expect(await found(db, fileWith({ name: 'teams', ...wrong }, { name: 'seats', via: 'team' }))).toEqual(
        expect.arrayContaining(['refused directory teams', 'refused directory seats']),
      )
    expect(() => fileWith({ name: 'seats', via: 'team', column: 't' })).toThrow('not both')
    expect(() => file(['orders'], { directory: ['teams'], global: ['teams'] })).toThrow('listed twice')

    const tables = fileWith({ name: 'seats', via: ['team', "o'r"] }, 'teams')
    expect((await found(db, tables)).filter((each) => each.startsWith('refused'))).toEqual([])
    await install(db, tables, OPTIONS)
    expect(await installedTables(db)).toMatchObject({ directory: tables.directory, global: tables.global })
    await db.query('alter table public.teams rename t to org; alter table public.seats rename team to crew')
    const tenants = async (): Promise<unknown[]> => {
      const all = []
      for (const { name, tenantSql } of await readDirectory(db, await installedTables(db)))
        all.push(await value(db, `select json_agg(${tenantSql('r')} order by id)::text from public.${name} r`))
      return all
    }
    expect(await tenants()).toEqual(['[7, null]', '[7, 2, null]'])
    await db.query(`${REFRESH_REFERENCES}; alter table public.teams drop org`)
    await expect(tenants()).rejects.toThrow('teams has no column org')
    await install(db, file(TABLES.tables, { global: ['seats', 'teams'] }), OPTIONS)
    expect(await tenants()).toEqual([])
    await uninstall(db)
  })

  it('are refused without a parent, and with rows that reach another tenant or none', async () => {
    const database = await server.createDatabase(
      'refused',
      `${SHOP}; create table tree (id int primary key, up int references tree); create table below (id int primary key references tree);
       create table loose (id int primary key, order_id int not null); insert into loose values (1, 9);
       create table keyless (order_id int); alter table loose add foreign key (order_id) references orders not valid;
       create table links (id int primary key references orders, line int references lines); insert into links values (1, 3)`,
    )
    const vias = { tree: 'up', below: 'id', loose: 'order_id', keyless: 'order_id', links: 'id' }
    const tables = file([...TABLES.tables, ...Object.entries(vias).map(([name, via]) => ({ name, via }))])
    const db = await database.connect()
    expect((await found(db, tables)).filter((each) => each.startsWith('refused'))).toEqual([
      ...['tree', 'below', 'loose', 'keyless'].map((name) => `refused child ${name}`),
      'refused foreign-key links',
    ])
    await expect(install(db, tables, OPTIONS)).rejects.toThrow('tree is its own parent')
  })
})
