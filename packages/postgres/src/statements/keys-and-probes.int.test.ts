import { EMPTY_KEY } from '@meridian/topology'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { keyOfTenant } from '../db/keys.ts'
import { startPostgres } from '../testing/index.ts'
import type { PostgresServer } from '../testing/index.ts'
import { Analyzer } from './analyzer.ts'
import { UNLISTED_CATALOG_SQL } from './catalog-sql.ts'
import { parseCatalog } from './catalog.ts'
import { Probing } from './probe.ts'
import type { Results } from './probe.ts'
import { namedBy } from './values.ts'
import type { Bound } from './values.ts'

// This database owns tenant 5, and has a copy of the global rows. Another database is the home, and owns tenant 77.

const CHILDREN = { addresses: ['cart', 'bill'], deputies: ['chief', 'deputy'], badges: 'clerk', alerts: 'cart' }
const SCHEMA = `
  create table orgs (id int primary key, open boolean, title text);
  create table carts (id int primary key, t int not null, paid boolean);
  create table bills (id int primary key, t int not null, cart int references carts);
  create table folders (id int primary key, t int not null, root int, due boolean);
  create table visits (token text, kind int, t int not null, day date, primary key (token, kind), unique (kind, day));
  create table shares (id int primary key, t int not null, code text, slug text, name text, gone timestamptz, live boolean);
  create unique index on shares (code) where code <> '';
  create unique index on shares (slug) where gone is null and live;
  create unique index on shares (name) where length(name) > 3;
  create table clerks (id varchar(9) primary key, t int);
  create table profiles (t int not null, clerk varchar(9) unique references clerks);
  create table scopes (org int, cart int);
  create table logs (id int primary key, t int, cart int references carts, clerk varchar(9) references clerks);
  create table addresses (id int, t int, cart int references carts, bill int unique references bills);
  create table deputies (t int, chief varchar(9) references clerks, deputy varchar(9) references clerks, unique (chief, deputy));
  create table badges (t int, clerk varchar(9) not null references clerks, other varchar(9) references clerks);
  create table alerts (t int, person int, cart int references carts);
  create table overrides (t int, clerk varchar(9) references clerks);
  insert into scopes values (5, 6), (77, 77), (8, 5), (8, 77);
  insert into orgs values (5, true, 'five'), (77, false, 'far');
  insert into carts values (5, 5, true), (6, 5, true), (77, 77, false);
  insert into bills values (5, 5, 5), (6, 5, null), (77, 77, 77);
  insert into folders values (-5, 5, -5, false), (5, 5, -5, false), (77, 77, 77, null);
  insert into visits values ('a', 0, 5), ('b', 1, 5), ('a', 1, 77);
  insert into shares values (1, 5, 'one', 'post', 'ann', null, true), (2, 5, '', 'old', null, null, true),
    (3, 77, '', 'post', 'ann', now(), true);
  insert into clerks values ('a5', 5), ('b5', 5), ('a77', 77), ('all', null);
  insert into logs values (1, 5, 5, 'a5'), (2, 5, 77, 'a77'), (3, 77, 5, 'a5'), (4, 5, null, null), (5, 5, null, 'all');
  insert into addresses values (1, 5, 5, null), (2, 5, null, 5), (3, 77, null, 77);
  insert into deputies values (5, 'a5', 'b5'), (77, 'all', 'a77');
  insert into badges values (5, 'a5'), (null, 'all'), (77, 'all'), (77, 'a77');
  insert into overrides values (77, 'all')`
const TENANT_TABLES = 'carts bills folders visits shares clerks profiles logs'.split(' ')
const TABLES = {
  tables: [
    ...TENANT_TABLES.map((name) => ({ schema: 'public', name, column: 't' })),
    ...Object.entries({ ...CHILDREN, overrides: 'clerk' }).map(([name, via]) => ({
      schema: 'public',
      name,
      column: 't',
      via,
    })),
  ],
  global: ['orgs', 'scopes'].map((name) => ({ schema: 'public', name })),
  shared: [],
}

const casesOf = (table: string): string[] => table.trim().split(/\n\s*/)

/**
 * Each statement is followed by its reach, the tenants that it names, and the values of the keys that it names. A key with `!`
 * leaves the statement open if its row is global.
 */
const PINS = casesOf(`
  select from visits where token = 'a' and kind = 0 => keyed visits(a,0)
  select from visits where (kind, token) in ((0, 'a')) => keyed visits(a,0)
  select from visits where (kind, token) in ((0, 'a'), (1, 'b')) => keyed visits(a,0) visits(b,1)
  select from visits where token = 'a' and kind in (0, 1) => keyed visits(a,0) visits(a,1)
  select from visits where token = 'a' and (kind = 0 or t = 5) => keyed 5 visits(a,0)
  select from visits v join orgs o on o.id = v.kind where o.id = 0 and token = 'a' => keyed visits(a,0)
  select from visits v join carts c using (t) where token = 'a' and kind = -1 => keyed visits(a,-1)
  select from visits where token = 'a' and kind = 0 and t = 5 => pinned 5
  select from visits where token = 'a' => open
  select from visits where token = 'a' or kind = 0 => open
  select from visits where token = 'a' and kind > 0 => open
  select from visits where kind = 0 and day = '2020-01-01' => open
  select from visits a, visits b where a.token = 'a' and b.kind = 0 => open
  select from visits where (kind, token) not in ((0, 'a')) => open
  insert into visits (token, kind) values ('a', 0) => open
  select from folders where id = -5 => keyed folders(-5)
  select from folders where id = - -5 => open
  select from folders where id = 0-5 => open
  select from folders where t = -1 and id = 5 => keyed folders(5)
  select from carts c join bills b on b.cart = c.id where c.id = 5 or b.id = 6 => keyed carts(5) bills(6)
  select from carts c left join bills b on b.cart = c.id where c.t = 5 or b.t = 6 => pinned 5 6
  select from carts c join bills b on b.cart = c.id where c.id = 5 or b.id > 6 => open
  select from carts c left join bills b on b.cart = c.id where c.t = 5 or b.id is null => open
  select from carts c, bills b where c.t = 5 or b.t = 5 => open
  select from bills b left join addresses a on a.bill = b.id where b.id = 5 => keyed bills(5)
  select from addresses where cart = 5 or bill = 6 => keyed carts(5) bills(6)
  select from addresses where cart is null => open
  select from carts where t = 5 and id in (select a.cart from bills b left join addresses a on a.bill = b.id) => pinned 5
  select from carts where t = 5 and id not in (select a.cart from bills b left join addresses a on a.bill = b.id) => open
  select from carts where t = 5 and id in (select a.cart from bills b full join addresses a on a.bill = b.id) => open
  select from clerks c join badges b on b.clerk = c.id where c.id = 'a5' => keyed clerks(a5)!
  select from badges where clerk = 'all' => keyed clerks(all)!
  select from badges where other = 'a5' => open
  with u as (update badges set clerk = 'a77' where t = 5 returning t) select from u join carts using (t) => open
  select from overrides where clerk = 'a5' => keyed clerks(a5)!
  select from deputies where chief = 'a5' => keyed clerks(a5)!
  select from deputies d join clerks c on c.id = d.chief where c.t = 5 for update => pinned 5
  select from deputies d join badges b on b.clerk = d.chief where b.t = 5 => open
  select from deputies d join clerks c on c.id = d.deputy where d.chief = 'a5' for update of d => keyed clerks(a5)!
  select from deputies d join clerks c on c.id = d.deputy join badges b on b.clerk = c.id where d.t = 5 => open
  select from deputies d join clerks c on c.id = d.deputy where d.t = 5 for update => open
  update clerks c set t = t from deputies d where c.id = d.deputy and d.t = 5 => open
  select c.xmin from deputies d join clerks c on c.id = d.deputy where d.t = 5 => open
  select from deputies d join clerks c on c.id = d.deputy join overrides o on o.clerk = c.id where d.t = 5 => open
  select from deputies d join overrides o on o.clerk = d.deputy where d.t = 5 => open
  insert into deputies (chief, deputy) values ('a5', 'b5') on conflict do nothing => keyed clerks(a5)!
  insert into deputies (chief, deputy) values (null, 'b5') on conflict do nothing => open
  insert into deputies (t, chief, deputy) values (5, 'all', 'b5') on conflict do nothing => keyed clerks(all)!
  select from logs where cart = 5 => open
  insert into badges (clerk, other) values ('a5', null) => insert clerks(a5)
  insert into deputies (chief, deputy) values ('a5', 'b5') => insert clerks(a5) clerks(b5)
  insert into addresses (cart, bill) values (null, 5), (6, default) => insert carts(6) bills(5)
  insert into addresses (cart, bill) values (5, 2 + 3) => open
  insert into addresses (cart, bill) values (null, null::int) => insert
  insert into alerts (person) values (1) => insert
  insert into alerts (person, cart) values (1, null) => insert
  insert into alerts (person, cart) values (1, null) on conflict do nothing => open
  insert into overrides (t, clerk) values (5, 'all') => insert 5
  insert into overrides (t, clerk) values (null, 'a5') => insert clerks(a5)`)

/**
 * Each statement is followed by what probes find: `local` if they settle it without the other owner, `asked` if that has no rows
 * for it, and else `far`.
 */
const PROBES = casesOf(`
  select c.id from carts c join orgs o on o.id = c.t where o.open = true or o.id in (5) => local
  select c.id from carts c join orgs o on o.id = c.t where false <> o.open => local
  select c.id from carts c join orgs o on o.id = c.t where o.open is true => local
  select c.id from carts c join orgs o on o.id = c.t where o.open = 't' => local
  select c.id from carts c join orgs o on o.id = c.t where o.open = false => far
  select c.id from carts c join orgs o on o.id = c.t where o.open <> true => far
  select c.id from carts c join orgs o on o.id = c.t where o.open is not true => far
  select c.id from carts c join orgs o on o.id = c.t where o.open = 'no' => far
  select c.id from carts c join orgs o on o.id = c.t where (o.id > 9) = true => far
  select c.id from carts c join orgs o on o.id = c.t where o.open and c.paid or o.title = 'five' => local
  select f.id from folders f join carts c using (t) where c.t = 5 or (c.id <> 0 and f.due) => asked
  select f.id from folders f left join carts c on c.t = f.t where c.paid or f.due => asked
  select f.id from folders f join carts c using (t) where c.t = 5 or (c.id <> 0 and f.due is null) => far
  select f.id from folders f left join bills b on b.id = f.id + 1 where f.t = 5 or b.id is null => far
  select id from folders where root in (select root from folders where id = -5) => asked
  select c.id from logs l left join carts c on c.id = l.cart where l.id = 1 => local
  select c.id from logs l left join clerks c on c.id = l.clerk where l.id = 1 => local
  select c.id from logs l left join clerks c on c.id = l.clerk where l.id = 4 => local
  select c.id from logs l left join carts c on c.id = l.cart where l.id = 2 => far
  select c.id from logs l left join clerks c on c.id = l.clerk where l.id in (1, 2) => far
  select l.id from logs l join carts c on c.id = l.cart where c.id = 5 => far
  select id from logs where cart = 5 => far
  select c.id from deputies d join clerks c on c.id = d.deputy where d.chief = 'a5' => local
  select c.id from deputies d join clerks c on c.id = d.deputy where d.chief = 'b5' => local
  select d.t from deputies d join clerks c on c.id = d.chief join orgs o on o.id = c.t where o.open => local
  select d.t from deputies d join clerks c on c.id = d.chief where c.id = 'all' => far
  select t from deputies where chief = 'all' => far
  select id from carts where t in (select id from orgs where open) or id in (select cart from scopes where org = 5) => local
  select id from carts where t in (select id from orgs where open) or id in (select cart from scopes where org = 8) => far
  select t from overrides where clerk = 'all' => far
  select t from overrides where clerk = 'a5' => local
  select t from profiles where clerk = 'a5' => local
  select t from profiles where clerk = 'all' => asked
  select id from clerks where t = 5 or t is null => local
  select c.id from logs l join clerks c on c.id = l.clerk where l.id = 5 => local
  select b.clerk from clerks c join badges b on b.clerk = c.id where c.t = 5 or c.t is null => far
  select t from badges where clerk = 'all' => far
  select d.t from clerks c join deputies d on d.chief = c.id where c.t = 5 or c.t is null => far
  select o.t from badges b join overrides o using (clerk) where b.t is null => far
  select t from addresses where bill = 6 => local
  select t from bills where id = 99 and cart = 5 => local
  select t from bills where id = 99 => asked
  select t from visits where token = 'a' and kind = 0 => local
  select t from visits where token = 'a' and kind in (0, 1) => far
  select t from visits where token = 'a' and kind = 2 => asked
  select t from shares where code = 'one' => local
  select t from shares where code = '' => far
  select t from shares where slug = 'post' and gone is null and live = true => local
  select t from shares where slug = 'post' and live => far
  select t from shares where slug = 'post' and (gone is null or id > 0) and live => far
  select t from shares where name = 'ann' => far`)

const text = (content: string | null, type = 0): Bound => ({
  value: content === null ? null : Buffer.from(content),
  isBinary: false,
  type,
})
const areHere = (tenants: readonly string[]): boolean => tenants.every((tenant) => tenant === '5')
const ask = (db: Database, queries: readonly string[]): Promise<Results> =>
  Array.fromAsync(queries, async (sql) => (await value<string>(db, `select (${sql})::text`)) ?? undefined)

describe('keys and probes', () => {
  let server: PostgresServer
  let [here, whole] = [] as unknown as [Database, Database]
  let analyzer: Analyzer
  /** The probes that went to the other owner. */
  let sent: string[] = []

  beforeAll(async () => {
    server = await startPostgres()
    const database = await server.createDatabase('shop', SCHEMA)
    ;[here, whole] = [await database.session('postgres'), await database.session('postgres')]
    analyzer = new Analyzer(parseCatalog((await value<string>(whole, UNLISTED_CATALOG_SQL)) ?? '', TABLES))
    await here.query('begin; set local session_replication_role = replica')
    for (const { name } of TABLES.tables) await here.query(`delete from ${name} where t = 77`)
  })
  afterAll(() => server[Symbol.asyncDispose]())

  function pinsIn(sql: string, parameters: Bound[] = []): string {
    const analyzed = analyzer.analyze(sql)
    const { tenants, lookUps, openIf } = namedBy(analyzed, parameters) ?? {}
    if (tenants === undefined) return 'open'
    const keys = lookUps?.map((each) => {
      const [, table, condition = ''] = /"(\w+)" where (.*)/.exec(each) ?? []
      return `${table}(${[...condition.matchAll(/'(.*?)'/g)].map(([, key]) => key).join()})${openIf?.get(each) === '0' ? '!' : ''}`
    })
    return [analyzed.analysis.reach, ...tenants, ...(keys ?? [])].join(' ')
  }

  function probingOf(sql: string, parameters: Bound[] = []): Probing {
    sent = []
    const ranges = [
      { start: EMPTY_KEY, end: keyOfTenant('bigint', '5') },
      { start: keyOfTenant('bigint', '6'), end: EMPTY_KEY },
    ]
    return new Probing(analyzer.analyze(sql), parameters, {
      askHere: (queries) => ask(here, queries),
      async askOthers(queriesFor) {
        sent.push(...queriesFor(ranges))
        return [await ask(whole, queriesFor(ranges))]
      },
      areHere,
      canGoTo: () => false,
    })
  }

  async function probed(sql: string, parameters: Bound[] = []): Promise<string> {
    const tenants = await probingOf(sql, parameters).findTenants()
    return tenants === undefined || !areHere(tenants) ? 'far' : sent.length > 0 ? 'asked' : 'local'
  }

  it('confines by composite keys, by each parent of a child, and by the branches of an OR', () => {
    const statements = PINS.map((line) => line.split(' => ')[0] ?? '')
    expect(statements.map((sql) => `${sql} => ${pinsIn(sql)}`)).toEqual(PINS)
  })

  it.each<[string, Bound[], string]>([
    ['select from visits where (token, kind) in (($1, $2))', [text('a'), text('-1')], 'keyed visits(a,-1)'],
    ['select from visits where (token, kind) in (($1, $2))', [text('a'), text(null)], 'keyed'],
    ['select from visits where (token, kind) in (($1, $2))', [text('a'), text('1.0', 1700)], 'open'],
    ['insert into addresses (cart, bill) values ($1, $2)', [text(null), text('5')], 'insert bills(5)'],
    ['insert into addresses (cart, bill) values ($1, $2)', [text(null), text(null)], 'insert'],
    ['insert into alerts (cart) values ($1) on conflict (cart) do nothing', [text(null)], 'open'],
  ])('reads the parameters of %s, case %#', (sql, parameters, expected) => {
    expect(pinsIn(sql, parameters)).toBe(expected)
  })

  it('keeps all columns of a composite key, and the sign of a number, in a folded text', () => {
    const list = `(-1, 'a'), ${`(-1, 'a'), `.repeat(2_000)}(-2, 'a')`
    expect(pinsIn(`select from visits where (kind, token) in (${list})`)).toBe('keyed visits(a,-1) visits(a,-2)')
  })

  it('settles by probes only statements whose answer is the same without the rows of the other owner', async () => {
    const outcomes: string[] = []
    for (const [sql = ''] of PROBES.map((line) => line.split(' => '))) {
      const outcome = await probed(sql)
      outcomes.push(`${sql} => ${outcome}`)
      const [part, all] = [await rows(here, `${sql} order by 1`), await rows(whole, `${sql} order by 1`)]
      // Each near miss has rows of the other owner, so that a rule which settled it would give a wrong answer.
      expect(JSON.stringify(part) === JSON.stringify(all), sql).toBe(outcome !== 'far')
    }
    expect(outcomes).toEqual(PROBES)
  })

  it.each<[Bound, string]>([
    [text('t'), 'local'],
    [text('TRUE', 16), 'local'],
    [{ value: Buffer.of(1), isBinary: true, type: 16 }, 'local'],
    [{ value: Buffer.of(0), isBinary: true, type: 16 }, 'far'],
    [text('f'), 'far'],
    [text('t', 25), 'far'],
  ])('reads a boolean parameter, case %#', async (parameter, expected) => {
    expect(await probed('select from carts c join orgs o on o.id = c.t where o.open = $1', [parameter])).toBe(expected)
  })

  it.each([
    ['select from clerks where t is null for update', ['0']],
    ['delete from clerks where t is null', ['0']],
    ['select xmin from clerks where t is null', ['0']],
    ['select from clerks where t = 0 or t is null', ['0']],
    ['select from clerks where t is null', []],
  ])('needs the home for global rows, unless it only reads them: %s', async (sql, expected) => {
    await here.query(`savepoint before; insert into clerks values ('lowest', 0)`)
    const tenants = await probingOf(sql).findTenants()
    await here.query('rollback to before')
    expect(tenants).toEqual(expected)
  })

  it('does not take the tenant of a new row for that of its conflicts, if their parent may be global', async () => {
    const rowsOfOpen = `select c.t, 'all', c.id from clerks c join orgs o on o.id = c.t where o.open`
    expect(await probed(`insert into deputies (t, chief, deputy) ${rowsOfOpen} on conflict do nothing`)).toBe('far')
  })

  it("sends no text of a tenant's rows to another owner", async () => {
    await probed('select from logs l join clerks c on c.id = l.clerk and c.t > 0 where l.id in (1, 2)')
    expect(sent.length).toBeGreaterThan(0)
    expect(sent.filter((sql) => /a5|a77|"clerk"/.test(sql))).toEqual([])
  })

  it('notices that a key which it has followed leads to another owner now', async () => {
    const probing = probingOf('select from logs l left join clerks c on c.id = l.clerk where l.id = 1')
    expect([await probing.findTenants(), probing.hasFollowedJoins]).toEqual([['5'], true])
    const isUnchanged = (): Promise<boolean> => probing.isUnchanged((queries) => ask(here, queries))
    expect(await isUnchanged()).toBe(true)
    await here.query(`savepoint before; update logs set clerk = 'a77' where id = 1`)
    expect(await isUnchanged()).toBe(false)
    await here.query('rollback to before')
  })
})
