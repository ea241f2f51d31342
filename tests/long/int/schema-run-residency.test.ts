import { systemClock } from '@meridian/loop'
import { MigrationLogin, splitStatements } from '@meridian/postgres/migrations'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { errorIn, queryOf } from '../../../packages/postgres/src/schema/run/wire.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { startLoginRegions } from '../../support/postgres-login.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import { restrictTenants } from '../../support/restricted-tenants.ts'

type Shop = Awaited<ReturnType<typeof startLoginRegions>>

/** A global table whose name does not reveal that it is the history of a migration tool. */
const RELEASES = `create table releases (id serial primary key, name text, at timestamptz default now(),
  local_at timestamp(0) default now(), exact_at timestamp default clock_timestamp())`

/** Adds columns, fills them in a statement that also reads a tenant table, and records its version. */
const migrationSql = (name: string): string => `alter table notes add ${name} text, add ${name}_at timestamptz;
  update notes set ${name} = old.text, ${name}_at = now() from notes old where old.id = notes.id;
  insert into releases (name) values ('${name}') returning id;`

async function expectMigrated({ everywhere }: Shop, name: string): Promise<void> {
  for (const rows of [`releases t where name = '${name}'`, 'notes t where tenant in (1, 11)']) {
    const [us, eu] = await everywhere(`select json_agg(t order by id) from ${rows}`)
    expect(us).not.toBeNull()
    expect(eu).toEqual(us)
  }
  expect(await everywhere(`select bool_and(${name} = text and ${name}_at is not null) from notes`)).toEqual([
    true,
    true,
  ])
}

// One cluster goes through all cases, under writes. Both databases hold the tenants 1 and 11.
describe('schema run, with tenant 2 restricted to us and tenant 12 to eu', () => {
  const servers = sharedServers(2)
  let shop: Shop
  const SECRETS = ['secret-of-us', 'secret-of-eu']

  async function expectRefusal(sql: string, why: RegExp): Promise<string> {
    const report = await shop.psql(sql)
    expect(report.stderr).toMatch(why)
    expect(report).toMatchObject({ exit: 3, version: null, pauses: [{ outcome: 'rolled back' }] })
    return report.stderr
  }
  const expectUnseen = async (sql: string): Promise<void> =>
    expect(await expectRefusal(sql, /would see only the rows of one.*through the proxy/)).not.toContain('secret-of')

  beforeAll(async () => {
    shop = await startLoginRegions({ servers })
    const { us, eu } = shop.regions
    await shop.migrate('create table notes (id serial primary key, tenant bigint not null, text text)')
    await restrictTenants(shop.regions, { us: 2, eu: 12 })
    await shop.regions.command('residency allow shop plans releases archive')
    await us.sql(`insert into notes (tenant, text) values (1, 'one'), (2, $1)`, [SECRETS[0]])
    await eu.sql(`insert into notes (tenant, text) values (11, 'eleven'), (12, $1), (12, 'more')`, [SECRETS[1]])
  }, 400_000)
  afterAll(() => shop?.[Symbol.asyncDispose]())

  it('runs DDL after sequences were used, with a new history table and new global rows', async () => {
    await shop.migrate(`begin;
      alter table notes add size int, alter id type bigint; alter sequence notes_id_seq as bigint;
      create table goose_db_version (id serial primary key, at timestamptz default clock_timestamp());
      insert into goose_db_version default values returning id;
      create table plans (id serial primary key, at timestamptz default clock_timestamp());
      insert into plans default values returning id;
      insert into users (mail) values ('ann') returning id;
      commit;
      select setval('notes_id_seq', 1000);`)
    for (const table of ['goose_db_version', 'plans', 'users']) {
      const [us, eu] = await shop.everywhere(`select json_agg(t) from ${table} t`)
      expect([us, eu]).toEqual([[expect.objectContaining({ id: expect.any(Number) })], us])
    }
  })

  it('gives the holders of a tenant the same random values and times', async () => {
    await shop.migrate(`alter table notes add token uuid not null default gen_random_uuid(), add changed timestamptz;
      create function touch() returns trigger language plpgsql as 'begin new.changed = clock_timestamp(); return new; end';
      create trigger touch before update on notes for each row execute function touch();
      begin; update notes set size = length(text) where tenant > 0; insert into goose_db_version default values; commit;
      drop trigger touch on notes;`)
    const [us, eu] = await shop.everywhere('select json_agg(notes order by id) from notes where tenant in (1, 11)')
    expect(eu).toEqual(us)
    const sizes = `select string_agg(tenant || ':' || size, ' ' order by tenant, size) from notes where changed is not null`
    expect(await shop.everywhere(sizes)).toEqual(['1:3 2:12 11:6', '1:3 11:6 12:4 12:12'])
  })

  it('adds a column, fills it and records its version in one transaction', async () => {
    await shop.migrate(`${RELEASES}; begin; ${migrationSql('title')} commit`)
    await expectMigrated(shop, 'title')
  })

  it('counts the rows of the database that has changed most, so that a loop of batches ends late enough', async () => {
    const { stderr } = await shop.migrate('update notes set size = 0 where tenant = 12;\n\\echo changed :ROW_COUNT')
    expect(stderr).toContain('changed 2')
  })

  it('lets a function make partitions', async () => {
    await shop.migrate(`create table events (tenant bigint not null, day int not null) partition by range (day);
      create function add_day(d int) returns void language plpgsql as $$ begin
        perform from notes; execute format('create table events_%s partition of events for values from (%s) to (%s)', d, d, d + 1);
      end $$;
      select add_day(1);`)
    await shop.regions.eu.sql('insert into events values (12, 1)')
  })

  it('shows the tool no restricted row, which it could send to all databases', async () => {
    await shop.migrate(`create function texts() returns setof text stable language sql as 'select text from notes';
      create function nested() returns setof text stable language sql as 'select texts()'`)
    await expectUnseen('begin; select text from notes; commit')
    await expectUnseen('begin; update notes set size = 1 returning text; commit')
    await expectUnseen('begin; create temp table t as select text from notes; select * from t; commit')
    await expectUnseen('prepare q as select text from notes; execute q')
    await expectUnseen('select nested()')
  })

  it('tells a person the values in an error, and not the tool, which may store it', async () => {
    const { stderr } = await shop.psql('alter table notes alter text type int using text::int')
    expect(stderr).toMatch(/ERROR: +invalid input syntax for type integer: "\.\.\."/)
    expect(stderr).toMatch(/The tool is not given these values.*integer: "\w/)
  })

  it('refuses to make global rows of the rows of tenants', async () => {
    // Both databases would count one row.
    const count = `insert into users (mail) select count(*) from notes where text like 'secret%'`
    await expectRefusal(count, /its rows would depend on notes/)
    await expectRefusal('insert into users (mail) select nested()', /may come from notes, whose rows must stay/)
    await expectRefusal('create table archive as select text from notes', /may come from notes, whose rows must stay/)
    expect(await shop.everywhere('select count(*) from users')).toEqual(['1', '1'])
  })

  it("refuses new ids in rows of tenants, and values that depend on other tenants' rows", async () => {
    const ids = /rows of \w+ in different regions would get the same ids.*through the proxy/
    await expectRefusal(`insert into notes (tenant) select tenant from notes where text like 'secret%'`, ids)
    await expectRefusal('alter table notes add number serial', ids)
    await expectRefusal(
      'begin; create table marks (id serial primary key, tenant bigint not null); insert into marks (tenant) select tenant from notes; commit',
      ids,
    )
    await expectRefusal(
      'update notes set size = (select count(*) from notes)',
      /depend on other tenants' rows in notes/,
    )
  })

  it('says that a backfill in code needs a database with every tenant', async () => {
    expect((await shop.psql('select 1', '--rows')).stderr).toMatch(/must hold every tenant.*through the proxy/)
  })

  it('has left each secret in its region, equal copies, and no lost write', async () => {
    const { regions, bank } = shop
    const secrets = `select string_agg(text, ' ') from notes where text like 'secret%'`
    expect(await shop.everywhere(secrets)).toEqual(SECRETS)
    expect(servers[0]?.logs()).not.toContain(SECRETS[1])
    expect(servers[1]?.logs()).not.toContain(SECRETS[0])
    await bank.wrote(regions.us, 2, [1])
    await bank.wrote(regions.eu, 2, [11])
    await regions.until('the copies are equal', async () => {
      const [us, eu] = await shop.everywhere('select json_agg(notes order by id) from notes where tenant in (1, 11)')
      return JSON.stringify(us) === JSON.stringify(eu)
    })
    expect(await bank.missing()).toEqual([])
  })
})

describe('schema run --rows, with tenant 12 restricted to eu', () => {
  const servers = sharedServers(2, { settings: { log_statement: 'mod' } })
  let shop: Shop
  const SECRET = 'secret-of-eu'
  const texts = (column: string): Promise<unknown[]> =>
    shop.everywhere(`select string_agg(${column}::text, ' ' order by tenant) from notes`)
  const expectRefusal = async (sql: string, why: RegExp): Promise<void> =>
    expect(await shop.psql(sql, '--rows')).toMatchObject({ exit: 3, stderr: expect.stringMatching(why) })

  beforeAll(async () => {
    shop = await startLoginRegions({ servers })
    const { us, eu, until, command } = shop.regions
    await shop.migrate(`create table notes (id serial primary key, tenant bigint not null, text text, copy text, size int);
      create table schema_migrations (version text primary key)`)
    await until('tenant 12 is only in eu', () => command('tenant restrict shop/12 --to eu'), MOVE_ABORTED)
    await command('residency allow shop releases')
    await shop.regions.settled(0)
    await us.sql(`insert into notes (tenant, text) values (1, 'one')`)
    await eu.sql(`insert into notes (tenant, text) values (11, 'eleven'), (12, $1)`, [SECRET])
  }, 400_000)
  afterAll(() => shop?.[Symbol.asyncDispose]())

  it('runs a backfill in code at the owners, which reads its own writes, and pauses only for its history', async () => {
    const script = `
      const { Client } = require(require.resolve('pg', { paths: [${JSON.stringify(import.meta.dirname)}] }))
      const db = new Client(process.env.DATABASE_URL)
      db.connect().then(async () => {
        await db.query('begin')
        for (;;) {
          const [note] = (await db.query('select id, text from notes where copy is null order by id limit 1')).rows
          if (note === undefined) break
          const { rowCount } = await db.query('update notes set copy = $1 where id = $2', [note.text, note.id])
          console.log('changed', rowCount)
        }
        await db.query("insert into schema_migrations values ('2')")
        await db.query('commit')
        await db.end()
      })`
    const line = `${process.execPath} ${await shop.file(script, 'cjs')}`
    expect((await shop.command(line)).stderr).toMatch(/would see only the rows of one.*--rows/)
    const report = await shop.command(line, '--rows')
    expect(report, report.stderr).toMatchObject({ exit: 0, rowStatements: 3, pauses: [{ outcome: 'committed' }] })
    expect(report.stderr.match(/changed \d/g)).toEqual(['changed 1', 'changed 1', 'changed 1'])
    expect(await texts('copy')).toEqual(['one eleven', `one eleven ${SECRET}`])
    expect(await shop.everywhere('select version from schema_migrations')).toEqual(['2', '2'])
  })

  it('adds the counts of several owners, writes global rows at the home, and says what a rollback leaves', async () => {
    const report = await shop.migrate(
      `begin; update notes set size = length(text);\n\\echo changed :ROW_COUNT
       insert into users (mail) values ('ann'); select 'users', count(*) from users; rollback;`,
      '--rows',
    )
    expect(report).toMatchObject({ pauses: [], version: null })
    expect(report.stderr).toMatch(/changed 3[^]*users\|1/)
    expect(report.stderr).toContain('a rollback leaves the rows of 2 statements')
    await shop.regions.until('us has the sizes', async () => (await texts('size')).join() === '3 6,3 6 12')
  })

  it('refuses what the owners cannot do alone, and what could carry a restricted value away', async () => {
    const seen = 'select text from notes where tenant = 12 \\gset\n'
    await expectRefusal(
      'update notes set size = 0 where id in (select id from notes limit 3)',
      /must be a plain UPDATE/,
    )
    await expectRefusal('update notes set size = (select count(*) from notes) where tenant = 1', /us-pg lacks tenants/)
    await expectRefusal(`${seen}update notes set copy = :'text'`, /us-pg would get a statement that may hold values/)
    await expectRefusal(
      `${seen}begin; alter table notes add x int; update notes set copy = :'text' where tenant = 12`,
      /would go to all regions/,
    )
    await expectRefusal('begin isolation level repeatable read; delete from notes', /must be READ COMMITTED/)
    await expectRefusal('update notes set size = 1 / (tenant - 1)', /division by zero/)
    await expectRefusal('begin; savepoint a; update notes set size = size; rollback to a', /commits by itself/)
    expect(await texts('size')).toEqual(['3 6', '3 6 12'])
    expect(servers.map((server) => server.logs().includes(SECRET))).toEqual([false, true])
    expect(await shop.bank.missing()).toEqual([])
  })

  it('deletes rows that it has read by a list, of which each owner gets only its part', async () => {
    const report = await shop.migrate(
      `select text from notes where tenant = 12 \\gset
       DELETE FROM "notes" WHERE "notes"."text" IN ('one', :'text', 'none');\n\\echo deleted :ROW_COUNT`,
      '--rows',
    )
    expect(report.stderr).toContain('deleted 2')
    await shop.regions.until('both have one note', async () => (await texts('text')).join() === 'eleven,eleven')
    expect(servers.map((server) => server.logs().includes(SECRET))).toEqual([false, true])
  })

  it('without --rows, adds a column, fills it and records its version in one transaction, in any time zone', async () => {
    await shop.regions.us.sql(`insert into notes (tenant, text) values (1, 'one')`)
    await shop.regions.eu.sql('insert into notes (tenant, text) values (12, $1)', [SECRET])
    await shop.migrate(`${RELEASES}; begin; ${migrationSql('title')} commit;
      set timezone = 'Asia/Tokyo'; begin; ${migrationSql('label')} update notes set title_at = now(); commit`)
    await expectMigrated(shop, 'title')
    await expectMigrated(shop, 'label')
  })

  it('copies no restricted value with the present time, nor into the history of a migration tool', async () => {
    await shop.regions.eu.sql(`update notes set title_at = '1990-01-01' where tenant = 12`)
    for (const sql of [
      'insert into schema_migrations select max(text) from notes',
      'insert into releases (name) select max(text) from notes',
      'insert into releases (at) select min(title_at) from notes',
      'update notes set label_at = now(), label = (select max(text) from notes) where tenant = 1',
    ]) {
      const report = await shop.psql(sql)
      expect(report, sql).toMatchObject({ exit: 3, pauses: [{ outcome: 'rolled back' }] })
      expect(report.stderr).toMatch(/may (come from|depend on other tenants' rows in) notes.*transaction of its own/)
    }
  })

  it('repeats such a migration with the same times in a database that has missed the commit', async () => {
    const { us, eu, until } = shop.regions
    const replays = us.count('migration replay')
    let journals: unknown[] = []
    {
      using login = await MigrationLogin.open({
        keyspace: 'shop',
        addresses: [us.address, eu.address],
        pauseMs: 150_000,
        chosenKinds: {},
        clock: systemClock,
        note: () => {},
        beforeChanges: (hold) => hold(),
        async onStep(step) {
          if (step !== 'finished') return
          journals = await shop.everywhere(`select journal ->> 'patches' from meridian.migration`, [us])
          login.databases.members[1]?.follower?.close()
        },
      })
      const session = await login.session(new Map())
      const child = 'create table pins (id int primary key, note int not null references notes on delete cascade);'
      for (const statement of splitStatements(child + migrationSql('slug')))
        expect(errorIn(await session.run(statement, queryOf, true))).toBeUndefined()
      expect(errorIn(await session.sync())).toBeUndefined()
      await session.close()
    }
    await until('us has repeated it', () => us.count('migration replay') > replays)
    await until('us takes writes', () => us.sql('insert into pins (id, note) select 1, id from notes where tenant = 1'))
    await until('eu has the row', async () => (await eu.sql('select from pins where tenant = 1')).length === 1)
    await expectMigrated(shop, 'slug')
    expect(journals.join()).toContain('eleven')
    expect(journals.join()).not.toContain(SECRET)
  })
})
