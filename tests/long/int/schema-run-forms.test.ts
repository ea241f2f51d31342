import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { check, findPostgres, runSteps, UPDATE_OF_STEP, withDatabase } from '@meridian/postgres'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { at } from '../../support/postgres-bank.ts'
import { startLoginRegions } from '../../support/postgres-login.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import { run } from '../../support/run-command.ts'

type Shop = Awaited<ReturnType<typeof startLoginRegions>>

const kindsOf = ({ tables }: Awaited<ReturnType<Shop['psql']>>): string[] =>
  tables.map(({ name, kind, column }) => [name, kind, column].join(' ').trim())

async function expectRefusal(shop: Shop, sql: string, why: RegExp, flags?: string): Promise<void> {
  const report = await shop.psql(sql, flags)
  expect(report.stderr).toMatch(why)
  expect(report).toMatchObject({ version: null, pauses: [{ outcome: 'rolled back' }] })
}

// One cluster goes through all cases, under writes.
describe('schema run', () => {
  const servers = sharedServers(2)
  let shop: Shop
  beforeAll(async () => void (shop = await startLoginRegions({ servers })), 400_000)
  afterAll(() => shop?.[Symbol.asyncDispose]())

  it('keeps the triggers for a changed tenant column-specific until a migration adds a BEFORE trigger', async () => {
    // Only one region has the event trigger, so this case and all later ones meet both forms.
    const admin = await shop.regions.us.database.connect('postgres')
    await shop.regions.until('the event trigger is enabled', async () => {
      await runSteps(admin, [UPDATE_OF_STEP])
      return (await admin.query(`select from pg_event_trigger where evtenabled = 'A'`)).rowCount !== 0
    })
    const specific = `select count(*) from pg_trigger where tgrelid = 'public.drafts'::regclass and tgattr[0] > 0`
    await shop.migrate('create table drafts (tenant int not null, id int, primary key (tenant, id))')
    expect(await shop.everywhere(specific)).toContain('2')
    await shop.migrate('alter table drafts alter tenant type bigint')
    await shop.migrate(`create function take() returns trigger language plpgsql as 'begin new.tenant := 1; return new; end';
      create trigger take before update on drafts for each row execute function take()`)
    expect(await shop.everywhere(specific)).toEqual(['0', '0'])
    await shop.migrate('drop table drafts; drop function take')
    await shop.sound()
  })

  it('runs a backfill in code, with prepared statements, savepoints, a cursor and ids', async () => {
    const script = `
      const { Client } = require(require.resolve('pg', { paths: [${JSON.stringify(import.meta.dirname)}] }))
      const db = new Client({ connectionString: process.env.DATABASE_URL, options: '-c app.author=ann' })
      const sql = (text, values, name) => db.query({ text, values, name })
      db.connect().then(async () => {
        await sql("create type color as enum ('red', 'blue'); create table notes (id serial primary key, tenant bigint not null, text text, color color)")
        await sql('begin isolation level serializable')
        await sql("set local timezone = 'Asia/Tokyo'")
        await sql('savepoint a')
        await sql('insert into notes (tenant) values (1)')
        await sql('rollback to a')
        await sql('savepoint b')
        await sql('select 1 / 0').catch(() => sql('rollback to b'))
        for (const { tenant } of (await db.query({ text: 'select tenant from accounts', rows: 3 })).rows) {
          const { rows } = await sql('insert into notes (tenant, color) values ($1, $2) returning id', [tenant, 'red'], 'add')
          await sql("update notes set text = current_setting('app.author') || ' ' || $2::timestamptz where id = $1", [rows[0].id, '2030-01-01 00:00Z'])
        }
        await sql('declare c cursor for select * from notes')
        console.log((await sql('fetch all from c')).rowCount, 'notes')
        await sql('commit')
        await db.end()
      })`
    const report = await shop.command(`${process.execPath} ${await shop.file(script, 'cjs')}`)
    expect([report.exit, report.stderr]).toEqual([0, expect.stringContaining('4 notes')])
    expect(await shop.everywhere(`select count(*) from notes where text = 'ann 2030-01-01 09:00:00+09'`)).toEqual([
      '4',
      '4',
    ])
    await shop.sound()
  })

  it('takes COPY and TRUNCATE, and keeps the ids of the regions apart after setval', async () => {
    const { us, eu } = shop.regions
    await shop.migrate(
      `truncate notes;\ncopy notes (tenant, text) from stdin;\n1\tone\n11\televen\n\\.\nselect setval('notes_id_seq', 1000);`,
    )
    const ids = [
      ...(await us.sql('insert into notes (tenant) values (1) returning id')),
      ...(await eu.sql('insert into notes (tenant) values (11) returning id')),
    ].map(({ id }) => Number(id))
    expect([new Set(ids).size, Math.min(...ids) > 1000]).toEqual([2, true])
    expect(await shop.everywhere('select count(text) from notes')).toEqual(['2', '2'])
    await shop.sound()
  })

  it('makes children, also of children and by a key that comes later', async () => {
    const { eu } = shop.regions
    const report = await shop.migrate(
      `create table marks (id serial primary key, reply int not null);
       begin;
       create table replies (id serial primary key, note int not null references notes on delete cascade);
       insert into replies (note) select id from notes where text is not null order by id;
       create table caches (key text primary key);
       commit;
       alter table marks add other int not null references replies;`,
      '--local caches',
    )
    expect(kindsOf(report)).toEqual(['marks tenant tenant', 'replies tenant tenant', 'caches local'])
    await eu.sql('insert into marks (reply, other) select 0, id from replies where tenant = 11')
    await shop.sound()
    expect(await shop.everywhere('select tenant from marks')).toEqual(['11', '11'])
    await shop.migrate('alter table replies add tenant bigint')
    expect(await shop.everywhere('select sum(tenant) from replies')).toEqual(['12', '12'])
    await eu.sql('insert into replies (note) select id from notes where tenant = 11')
    await shop.migrate('alter table marks drop constraint marks_other_fkey, add tenant bigint not null default 11')
    await eu.sql('update marks set reply = 1')
    await shop.sound()
  })

  it('follows renamed, retyped and dropped tables and columns, and a tenant that becomes nullable', async () => {
    const { us, eu } = shop.regions
    await shop.migrate(`drop table marks, replies, caches;
      alter table notes rename to memos; alter table memos rename tenant to owner;
      alter table memos alter owner type integer;
      alter table memos alter owner drop not null;
      begin; alter table memos disable trigger user; insert into memos (text) values ('built in'); alter table memos enable trigger user; commit;`)
    await us.sql(`update memos set color = 'blue' where owner is null or owner = 1`)
    await eu.sql(`update memos set color = 'blue' where owner = 11`)
    await expect(eu.sql(`update memos set color = 'red' where owner is null`)).rejects.toThrow('NOT_HOME')
    await expect(us.sql(`update memos set color = 'red' where owner = 11`)).rejects.toThrow('NOT_LEADER')
    await shop.sound()
    expect(await shop.everywhere(`select bool_and(color = 'blue') from memos`)).toEqual([true, true])
    const { databases } = await withDatabase(us.address, (db) => check([db]))
    expect(databases[0]?.findings.filter(({ severity }) => severity === 'refused')).toEqual([])
  })

  it('lets a function make partitions that take updates at once', async () => {
    const { eu } = shop.regions
    await shop.migrate(`create table events (tenant bigint not null, day int not null, n int) partition by range (day);
      create function add_day(d int) returns void language plpgsql as $$ begin
        execute format('create table events_%s partition of events for values from (%s) to (%s)', d, d, d + 1);
      end $$;`)
    for (const day of [1, 2]) {
      await shop.migrate(`select add_day(${day})`)
      await eu.sql(`insert into events values (11, ${day}, 0); update events set n = 1 where tenant = 11`)
    }
    await shop.migrate('alter table events detach partition events_1 concurrently; drop table events_1')
    await shop.sound()
    expect(await shop.everywhere('select sum(n) from events')).toEqual(['1', '1'])
  })

  it('keeps copies equal if the notes of the fence miss a write, or a table is altered after one', async () => {
    await shop.migrate(`create table dice (tenant bigint not null, id int, roll float8, primary key (tenant, id));
      insert into dice select 1 + n % 2 * 10, n from generate_series(1, 20) n;
      create function roll() returns void language sql as 'update dice set roll = random()';
      create function deep() returns void language sql as 'select roll()';
      begin; set constraints all deferred; update dice set roll = random() where id > 0; create index on dice (roll); commit;
      begin; savepoint a; delete from dice; rollback to a; update dice set roll = random() where id < 5; commit;
      begin; update dice set roll = random() where id > 0; alter table dice alter roll type numeric; commit;
      begin; truncate dice; insert into dice values (1, 1, random()), (11, 2, random()); commit;
      begin; alter table dice disable trigger user; update dice set roll = random() where id > 0; alter table dice enable trigger user; commit;
      select deep();
      begin; create table events_9 partition of events for values from (9) to (10);
        insert into events values (1, 9, random() * 1e9); update events set day = 9, n = random() * 1e9 where tenant > 0; create index on events (n); commit;`)
    await shop.sound()
    const hidden = 'alter table dice disable trigger meridian_write; select deep();'
    await expectRefusal(shop, `begin; ${hidden} commit`, /begin the transaction with: LOCK TABLE dice/)
    await shop.migrate(`begin; lock table dice; ${hidden} commit; drop function deep, roll`)
    await shop.sound()
  })

  it('changes the own rows of a local table in each region, and lets no tool read them', async () => {
    const { us, eu } = shop.regions
    await us.sql(`insert into jobs (task) values ('a')`)
    await eu.sql(`insert into jobs (task) values ('b'), ('c')`)
    await shop.migrate(`update jobs set task = upper(task); insert into jobs (task) values ('D')`)
    expect(await shop.everywhere(`select string_agg(task, '' order by id) from jobs`)).toEqual(['AD', 'BCD'])
    await expectRefusal(shop, 'select task from jobs', /different rows in jobs/)
    await expectRefusal(shop, 'insert into users (mail) select task from jobs', /may come from jobs/)
  })

  it('refuses what would stop a stream or lose rows, and a transaction that is too long', async () => {
    await expectRefusal(shop, 'alter table memos drop owner cascade', /would lose its tenant column/)
    await expectRefusal(shop, 'create table bodies (tenant bigint not null, body json)', /has no primary key/)
    await expectRefusal(
      shop,
      'begin; drop table memos; select pg_sleep(60); commit',
      /longer than the 4.0+ s|after a pause of/,
      '--pause 4s',
    )
    const idle = await shop.psql(`begin; drop table memos;\n\\! sleep 5\ncommit;`, '--pause 4s')
    expect(idle).toMatchObject({
      pauseLimitError: expect.stringMatching(/longer than the 4.0+ s.*--pause|after a pause of/),
    })
    await shop.sound()
    await shop.regions.us.sql(
      `set session_replication_role = replica; update memos set text = 'odd' where owner = 11; reset session_replication_role`,
    )
    await expectRefusal(shop, `update memos set color = 'red'`, /differed before/)
    await expectRefusal(shop, `update memos set color = 'red' where owner = 11`, /differed before/)
    await shop.migrate('drop table memos')
  })

  it('keeps transfers, rollouts and a second run away, and is followed by schema apply', async () => {
    const { command, until, eu, serverOf } = shop.regions
    const [folder, flag] = [join(shop.folder, 'migrations'), join(shop.folder, 'go')]
    await mkdir(folder)
    await writeFile(
      join(folder, '1_plans.sql'),
      '-- meridian: global\ncreate table plans (id int primary key); alter table users add age int; alter table users drop mail;',
    )
    const running = shop.migrate(
      `alter table users add name text;\n\\! while [ -e ${folder} -a ! -e ${flag} ]; do sleep 0.1; done`,
    )
    await until('the status shows the run', async () => (await command('schema status shop')).includes('schema run'))
    expect(await shop.psql('select 1')).toMatchObject({
      exit: 4,
      stderr: expect.stringContaining('another `schema run`'),
    })
    expect(await run(serverOf('ap'), `schema apply shop ${folder} --yes`)).toMatchObject({
      exit: 4,
      stderr: expect.stringContaining('`schema run` is changing'),
    })
    expect(await command(`range transfer ${at(10)} --to us`, [4])).toContain('`schema run` is changing')
    await writeFile(flag, '')
    await running
    await command(`schema apply shop ${folder} --yes --soak 0s`)
    await expect(eu.sql('insert into plans values (1)')).rejects.toThrow('NOT_HOME')
    expect(await command('schema show shop users')).toContain('-- meridian: global')
    await shop.migrate('insert into plans values (1)')
    await command(`range transfer ${at(10)} --to us`)
    await command(`range transfer ${at(10)} --to eu`)
    await shop.sound()
    expect(await shop.bank.missing()).toEqual([])
  })
})

describe('schema run, if a database lacks tenants', () => {
  const servers = sharedServers(3)

  it('runs what each can compute from its own rows, and refuses the rest', async () => {
    await using shop = await startLoginRegions({ servers, global: [], local: ['jobs', 'users'] }, ['eu'])
    await shop.migrate(`begin; alter table accounts add n int, add at timestamptz default now();
      update accounts set n = id; alter table accounts alter n set default 0, alter n set not null;
      create table goose_db_version (id serial primary key, at timestamptz default now()); insert into goose_db_version default values; commit;`)
    expect(await shop.everywhere('select sum(n) from accounts')).toEqual(['6', '6', null])
    await shop.migrate('update accounts set n = random() * 1e9')
    const [us, eu, ap] = await shop.everywhere('select sum(n) from accounts')
    expect([eu, ap]).toEqual([us, null])
    await expectRefusal(shop, 'insert into accounts values (2, 1, 0, 0, null)', /ap-pg would get rows of a tenant/)
    await expectRefusal(shop, 'select * from accounts', /would see only the rows of one/)
    await shop.bank.wrote(shop.regions.eu, 2, [11])
    expect(await shop.regions.differences()).toEqual([])
  })
})

describe('schema run, with the oldest PostgreSQL', () => {
  const servers = sharedServers(2, { programs: findPostgres().at(-1) ?? findPostgres()[0] })

  it('streams no row of the migration, and makes the first global table', async () => {
    await using shop = await startLoginRegions({ servers, global: [], local: ['jobs', 'users'] })
    await shop.migrate(`begin; insert into accounts values (2, 1, 0), (12, 1, 0); delete from accounts where tenant = 2;
      create table people (id serial primary key); insert into people default values;
      create table cards (id serial primary key, tenant bigint not null, person int references people on delete cascade);
      insert into cards (tenant, person) values (1, 1), (11, 1); commit;`)
    await shop.regions.us.sql('delete from people')
    await shop.regions.until('the delete has cascaded', async () =>
      (await shop.everywhere('select count(*) = 0 from cards')).every(Boolean),
    )
    await shop.sound()
  })
})
