import { seededRandom, seedOf } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { value } from '../db/connection.ts'
import { startPostgres } from '../testing/index.ts'
import { randomStatement } from '../testing/random-statements.ts'
import { Analyzer } from './analyzer.ts'
import { UNLISTED_CATALOG_SQL } from './catalog-sql.ts'
import { parseCatalog } from './catalog.ts'
import { Probing } from './probe.ts'
import type { Results } from './probe.ts'
import { namedBy } from './values.ts'

// The tenant columns are nullable, and the rows have only what the triggers of child tables enforce: a child has the tenant of
// each parent that has one. Row 3 of `a` is global, and has children of both tenants.

const SCHEMA = `
  create table a (id int primary key, t int, x int, p int);
  create table b (id int primary key, t int, x int, p int references a);
  create table c (id int primary key, t int, x int references b, p int references a);
  create table g (id int primary key, t int, x int, p int);
  insert into a values (1, 1, 1, 2), (2, 2, 1, 3), (3, null, 2, 1), (4, 1, null, 3);
  insert into b values (1, null, 1, 3), (2, 2, 1, 3), (3, 1, 2, 3), (4, 1, 1, 1), (5, 2, 3, 2), (6, 2, null, null);
  insert into c values (1, 1, 1, 1), (2, 2, 1, 2), (3, 1, 3, 3), (4, 2, 2, 3), (5, null, 1, 3), (6, 2, null, null);
  insert into g values (1, 1, 1, 3), (2, 2, 3, 1), (3, 1, 2, 2);
  analyze`
const table = (name: string) => ({ schema: 'public', name, column: 't' })
const TABLES = {
  tables: [table('a'), { ...table('b'), via: 'p' }, { ...table('c'), via: ['p', 'x'] }],
  global: [table('g')],
  shared: [],
}
const STATEMENTS = 300

const areHere = (tenants: readonly (string | undefined)[]): boolean => tenants.every((tenant) => tenant === '1')

it('settles only reads whose answer is the same with one tenant and the global rows', async () => {
  await using server = await startPostgres()
  const db = await (await server.createDatabase('shop', SCHEMA)).session('postgres')
  await db.query('set jit = off; set session_replication_role = replica')
  const analyzer = new Analyzer(parseCatalog((await value<string>(db, UNLISTED_CATALOG_SQL)) ?? '', TABLES))
  const ask = async (queries: readonly string[]): Promise<Results> => {
    const sql = `select array[${queries.map((query) => `(${query})::text`).join()}]::text[]`
    return ((await value<(string | null)[]>(db, sql)) ?? []).map((result) => result ?? undefined)
  }
  const isSettled = async (sql: string): Promise<boolean> => {
    const analyzed = analyzer.analyze(sql)
    const named = namedBy(analyzed)
    if (named !== undefined) {
      const found = await ask(named.lookUps)
      // The home could serve a look-up that finds a global row, unless that leaves the statement open.
      const tenants = found.filter((tenant, at) => tenant !== '0' || named.openIf?.has(named.lookUps[at] ?? ''))
      if (areHere([...named.tenants, ...tenants])) return true
    }
    // This database stands for all owners.
    const databases = { askHere: ask, askOthers: async () => [], areHere, canGoTo: () => false }
    const tenants = await new Probing(analyzed, [], databases).findTenants()
    return tenants !== undefined && areHere(tenants)
  }

  const random = seededRandom(seedOf('global parents'))
  const settled: string[] = []
  while (settled.length < STATEMENTS) {
    const sql = randomStatement(random)
    if (await isSettled(sql)) settled.push(sql)
  }
  const answers = (): Promise<Results> =>
    ask(settled.map((sql) => `select string_agg(z::text, '' order by z::text) from (${sql}) z`))
  const whole = await answers()
  await db.query('delete from a where t = 2; delete from b where t = 2; delete from c where t = 2')
  const part = await answers()
  expect(settled.filter((_, at) => whole[at] !== part[at])).toEqual([])
  expect(whole.filter((answer) => answer !== undefined).length).toBeGreaterThan(10)
})
