import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { findPostgres } from '../../db/local/programs.ts'
import { tablesFile } from '../../db/tables-file.ts'
import type { Tables } from '../../db/tables-file.ts'
import { startPostgres } from '../../testing/index.ts'
import type { PostgresServer } from '../../testing/index.ts'
import { install } from '../install/install.ts'
import { check } from './check.ts'
import type { Finding } from './finding.ts'

// Tests what `meridian postgres check` finds in databases that are to be sharded, and that its SQL fixes work.

const file = (tables: readonly unknown[], shared: readonly string[] = []): Tables =>
  tablesFile.parse({ keyspace: 'shop', column: 't', tables, shared })
const named = (findings: readonly Finding[] = [], wanted = 'refused'): string[] =>
  findings.flatMap(({ severity, code, subject }) => (severity === wanted ? [`${code} ${subject}`] : [])).toSorted()

async function fix(db: Database, findings: readonly Finding[] = []): Promise<void> {
  for (const statement of findings.flatMap((each) => (each.severity === 'refused' ? each.fix : [])))
    await db.query(statement)
}

describe.each(findPostgres())('check on PostgreSQL $major', (programs) => {
  let server: PostgresServer
  beforeAll(async () => {
    server = await startPostgres({ programs })
  })
  afterAll(() => server[Symbol.asyncDispose]())

  it('prints fixes after which a published table takes updates, whatever its name', async () => {
    const odd = `a"; drop $$ 'é`
    const database = await server.createDatabase(
      'fixable',
      `create table "a""; drop $$ 'é" (id int primary key, "T x" int);
       create table fitting (id int primary key, t int not null, unique (id, t));
       create table included (id int, t int not null, primary key (id) include (t));
       create table deferred (id int, t int, primary key (t, id) deferrable);
       create unlogged table keyless (t int not null, n int);
       create table parts (id int primary key, t bigint not null) partition by range (id);
       create table part partition of parts default;
       create table secure (t int primary key); alter table secure enable row level security, force row level security`,
    )
    const tables = file([{ name: odd, column: 'T x' }, 'fitting', 'included', 'deferred', 'keyless', 'parts', 'secure'])
    const db = await database.connect()
    const [before] = (await check([db], tables)).databases
    expect(named(before?.findings)).toEqual([
      ...[odd, 'deferred', 'fitting', 'included', 'keyless', 'parts'].map((name) => `replica-identity ${name}`),
      // On 15 the owner is a superuser, whom no policy binds.
      ...(programs.major > 15 ? ['row-security secure'] : []),
      'unlogged keyless',
    ])
    await fix(await database.connect('postgres'), before?.findings)
    expect(named((await check([db], tables)).databases[0]?.findings)).toEqual([])
    await install(db, tables, { keyType: 'bigint', adopt: true })
    for (const [at, { name, column }] of tables.tables.entries()) {
      const table = `public."${name.replaceAll('"', '""')}"`
      await db.query(`create publication p${at} for table ${table} where ("${column}" > 0) with (publish_via_partition_root);
        insert into ${table} ("${column}"${['keyless', 'secure'].includes(name) ? ') values (1)' : ', id) values (1, 1)'}; delete from ${table}`)
    }
    await db.query('create table public.later partition of public.parts for values from (5) to (6)')
    await db.query('alter table public.fitting disable trigger meridian_write')
    await db.query(
      'create trigger "über" before insert on public.keyless for each row execute function suppress_redundant_updates_trigger()',
    )
    const [after] = (await check([db], { ...tables, tables: tables.tables.slice(1) })).databases
    expect(named(after?.findings)).toEqual(['fence-changed fitting', `installed ${odd}`, 'replica-identity parts'])
    expect(named(after?.findings, 'warning')).toContain('fence-missing later')
    expect(named(after?.findings, 'warning').filter((each) => each.startsWith('late-'))).toEqual([
      'late-trigger keyless',
    ])
  })

  it('names what it refuses and cannot fix', async () => {
    const database = await server.createDatabase(
      'refused',
      `create table good (t int, id int, mail text unique, picture oid, primary key (t, id), unique (id));
       create table lookup (id int primary key); create table unlisted (id int primary key, good int references good (id));
       create table within (t int primary key, id int, kind int references lookup, foreign key (t, id) references good);
       create table loose (t int primary key, good int references good (id));
       create table across (t int primary key, good int references good (id));
       create table outward (t int primary key, id int references unlisted);
       insert into good values (1, 1); insert into loose values (1, 1); insert into across values (2, 1);
       create table negative (t int primary key); insert into negative values (-7);
       create table decimals (t numeric primary key); create table texts (t text primary key); create table bare (id int);
       create table parent (t int primary key); create table child () inherits (parent);
       create table documents (t int not null, body json); alter table documents replica identity full;
       create domain doc as json; create table domains (t int not null, body doc); alter table domains replica identity full;
       create table computed (t int not null, n int, twice int generated always as (2 * n) stored);
       create view seen as select 1 as t`,
    )
    const listed =
      'good within loose across outward negative decimals texts bare parent documents domains computed seen Lookup'.split(
        ' ',
      )
    const [checked] = (await check([await database.connect()], file(listed, ['lookup']))).databases
    expect(named(checked?.findings)).toEqual([
      ...['across', 'outward', 'unlisted'].map((name) => `foreign-key ${name}`),
      'kind parent',
      'kind seen',
      'no-key documents',
      'no-key domains',
      'no-table Lookup',
      'replica-identity computed',
      ...['bare', 'decimals', 'texts'].map((name) => `tenant-column ${name}`),
      'tenant-negative negative',
    ])
    expect(named(checked?.findings, 'warning')).toEqual([
      'foreign-key loose',
      'large-object good',
      'shared lookup',
      'unique-across-tenants good',
      'unique-across-tenants good',
      'unlisted child, unlisted',
    ])
  })

  it('gives each database its own ids, above those in use, and compares the databases', async () => {
    const schema = 'create table a (t int, id bigint generated always as identity, n bigserial, primary key (t, id))'
    const databases = [await server.createDatabase('one', schema), await server.createDatabase('two', schema)]
    const all = await Promise.all(databases.map((each) => each.connect()))
    const generateIds = (db?: Database): Promise<unknown> | undefined =>
      db?.query('insert into public.a (t) select 1 from generate_series(1, 100)')
    await generateIds(all[0])
    const before = (await check(all, file(['a']))).databases
    expect(before.map(({ findings }) => named(findings))).toEqual(
      Array(2).fill(['sequence a_id_seq', 'sequence a_n_seq']),
    )
    // The application goes on between the check and the fix.
    await generateIds(all[0])
    for (const [at, db] of all.entries()) await fix(db, before[at]?.findings)
    expect((await check(all, file(['a']))).databases.flatMap(({ findings }) => findings)).toEqual([])
    const ids: number[] = []
    for (const db of all) {
      await generateIds(db)
      ids.push(...((await value<number[]>(db, 'select array_agg(id::int) from public.a')) ?? []))
    }
    expect(new Set(ids).size).toBe(400)
    await all[1]?.query('alter table public.a add extra text; alter sequence public.a_n_seq restart with 17')
    const again = await check([...all, await (databases[0] ?? server.database('')).connect()], file(['a']))
    expect(named(again.databases[1]?.findings)).toEqual(['columns-differ a', 'rows-twice database', 'sequence a_n_seq'])
    expect(named(again.databases[2]?.findings)).toContain('same-database database')
  })

  it('finds what differs behind equal names, and a second database that is adopted', async () => {
    const schemaOf = (n: number): string => `create type mood as enum ('ok', 'm${n}'); create sequence ids;
      create domain id as bigint default nextval('ids'); create table c (t int primary key, id id);
      create table a (t int primary key, g int generated always as (${n} * t) stored); create table b (t int primary key, m mood)`
    const all: Database[] = []
    for (const n of [1, 2]) all.push(await (await server.createDatabase(`unlike${n}`, schemaOf(n))).connect())
    for (const db of all) await install(db, file(['a']), { keyType: 'bigint', adopt: true })
    expect(named((await check(all, file(['a', 'b', 'c']))).databases[1]?.findings)).toEqual([
      'columns-differ a',
      'columns-differ b',
      'rows-twice database',
      'sequence ids',
    ])
    await expect(all[0]?.query('insert into public.a values (-1)')).rejects.toMatchObject({ code: '23514' })
  })

  it('lets the tenant column be renamed, but not be replaced by another', async () => {
    const db = await (
      await server.createDatabase('renamed', 'create table a (t int, u int, primary key (t, u))')
    ).connect()
    await install(db, file(['a']), { keyType: 'bigint' })
    await db.query('alter table public.a rename t to tenant')
    const refusals = async (column: string) =>
      named((await check([db], file([{ name: 'a', column }]))).databases[0]?.findings)
    expect([await refusals('tenant'), await refusals('u')]).toEqual([[], ['installed a']])
  })

  it('prints the rights that a role lacks, and the settings of a server', async () => {
    const database = await server.createDatabase('rights', 'create table a (t int primary key)')
    const superuser = await database.connect('postgres')
    await superuser.query(`alter system set max_slot_wal_keep_size = -1`)
    const reserve = programs.major < 16 ? 'superuser_reserved_connections' : 'reserved_connections'
    await superuser.query(`alter system set ${reserve} = 3`)
    await superuser.query(`alter system set wal_level = replica`)
    await server.stop()
    await server.start()
    const [before] = (await check([await database.connect('app')], file(['a']))).databases
    expect(named(before?.findings)).toEqual(['rights a', 'rights role app', 'setting wal_level'])
    expect(named(before?.findings, 'warning')).toEqual([
      ...(programs.major < 16 ? [] : ['connections role app']),
      // The check runs as app, so the agent's usual role is only another login that may replicate.
      'role-skipped role meridian',
      'setting max_connections',
      'setting max_slot_wal_keep_size',
      `setting ${reserve}`,
    ])
    await fix(await database.connect('postgres'), before?.findings)
    const app = await database.connect('app')
    expect(named((await check([app], file(['a']))).databases[0]?.findings)).toEqual(['setting wal_level'])
    expect(await value(app, 'show is_superuser')).toBe(programs.major > 15 ? 'off' : 'on')
  })
})
