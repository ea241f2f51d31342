import { seededRandom, seedOf } from '@meridian/testkit'
import { describe, expect, it } from 'vitest'
import { randomStatement } from '../testing/random-statements.ts'
import { Analyzer, MAY_NEED_HOME } from './analyzer.ts'
import { parseCatalog } from './catalog.ts'
import { fold } from './fold.ts'
import { namedBy } from './values.ts'

const table = (name: string): object => ({
  schema: 'public',
  name,
  id: name,
  root: name,
  view: null,
  uniques: [],
  foreignKeys: [],
  hooks: [],
  columns: ['id', 't', 'x', 'p'].map((column) => ({ name: column, type: 'bigint', notNull: true })),
})
/** The catalog lacks the function `system_user`, as that of PostgreSQL 15 does. */
const analyzer = new Analyzer(
  parseCatalog(
    JSON.stringify({
      listed: ['a', 'b', 'c', 'g'].map((name) => ({ schema: 'public', name, column: name === 'g' ? '' : 't' })),
      relations: ['a', 'b', 'c', 'g', 'jobs'].map(table),
      routines: ['Take Lock', 'json_value'].map((name) => ({
        schema: 'public',
        name,
        source: 'select pg_advisory_lock(1)',
      })),
      builtIn: [
        { schema: 'pg_catalog', names: ['pg_advisory_lock', 'pg_notify', 'nextval', 'count', 'now', 'unnest'] },
      ],
      mutableFunctions: ['pg_advisory_lock', 'pg_notify', 'nextval', 'now'],
      everywhere: [],
    }),
  ),
)

function outcome(sql: string, hasStandardStrings = true): string {
  const analyzed = analyzer.analyze(sql, hasStandardStrings)
  return [analyzed.analysis.reach, ...(namedBy(analyzed)?.tenants.toSorted() ?? ['?'])].join(' ')
}

/** Joins 5,000 items, of which only one in the middle is `odd`. */
const many = (usual: string, odd: string, separator = ','): string =>
  Array.from({ length: 5_000 }, (_, at) => (at === 3_000 ? odd : usual).replace('#', String(at))).join(separator)
const DEEP = `1${'+1'.repeat(8_100)}`

describe('long statements', () => {
  it.each([
    ['insert 5 6', `insert into a (id, t) values ${many('(#, 5)', '(#, 6)')}`],
    [
      'insert 5 6',
      `insert into a (id, t, x) values ${many('(#, 5, array[1,2,3,4])', `(#, '6', null)`)} returning 1, 1, 1`,
    ],
    ['open ?', `insert into a (id, t) values ${many('(#, 5)', '(#, 5 + 1)')}`],
    ['open ?', `insert into a (id, t) values ${many('(#, 5)', '((select count(*) from b), 5)')}`],
    ['insert 5 6', `insert into a (id, t) select * from unnest(array[${many('#', '#')}], array[${many('5', '6')}])`],
    [
      'insert 5 6',
      `insert into a (t, x) select * from unnest('{${many('5', '6')}}'::int[], '{${many('#', '#')}}'::int[])`,
    ],
    ['insert 5 6', `insert into a (t) select p0::int from (values ${many('(5, #)', '(6, #)')}) v (p0, n) order by n`],
    ['open ?', `insert into a (t) select p0 from (values ${many('(5, #)', '(5 + 1, #)')}) v (p0, n)`],
    ['pinned 5 6', `update a set x = n from (values ${many('(5, #)', '(6, #)')}) v (t, n) where a.t = v.t`],
    ['insert 5 6', `insert into a (t, x) values ${many('(5, null)', '(6, null)')}`],
    ['pinned 7', `delete from a where id in (${many('#', '#')}) and t = 7`],
    ['pinned 5 6', `select from a where (id, t) in (${many('(#, 5)', '(#, 6)')})`],
    ['pinned 500 600', `select from a where t = any(array[${many('500', '600')}])`],
    ['pinned 1 2 3 4', many('delete from a where t in (1, 2, 3)', 'delete from a where t in (1, 2, 4)', ';')],
    ['pinned 7', `update a set x = case ${many('when id = # then 1', '', ' ')} end where t = 7`],
    ['pinned ?', `select from a where t in (${Array.from({ length: 11_000 }, (_, tenant) => tenant).join(',')})`],
  ])('name their tenants exactly: %s, case %#', (expected, sql) => expect(outcome(sql)).toBe(expected))

  it('are folded only where the position of an item has no meaning', () => {
    const shape = (sql: string): string | undefined => fold(sql, true)?.shape
    expect(shape('insert into a values (1,2,3),(4,5,6),(7,8,9),(0,0,0)')).toBe(
      'insert into a values (1,1,1),(1,1,1),(1,1,1)',
    )
    for (const sql of ['select values,(1),(1),(1),x', 'select s.values(1),(1),(1),x', 'select x in (select 1,1,1)'])
      expect(shape(sql)).toBe(sql)
  })

  it('have the same outcome as without folding', () => {
    const random = seededRandom(seedOf('folding'))
    for (let round = 0; round < 200; round++) {
      const sql = randomStatement(random)
      const text = [0, 1, 2, 3].map((n) => `${sql.replaceAll(/\b\d\b/g, (digit) => `${digit}${n}`)};`).join('')
      expect([text, outcome(`${text} --${' '.repeat(20_000)}`)]).toEqual([text, outcome(text)])
    }
  })
})

describe('a statement that is not parsed', () => {
  const forms: Record<string, (select: string) => string> = {
    'is nested too deeply': (rest) => `select ${DEEP}, ${rest}`,
    'has more than 1048576 characters': (rest) => `select ${' '.repeat(2 ** 20)}${rest}`,
    'has a syntax error': (rest) => `select future syntax here, ${rest}`,
    'has a name that is not in UTF-8': (rest) => `select 1 as \ud8e9, ${rest}`,
    'has a quote or comment': (rest) => `select U&'a' uescape /**/ '!', ${rest}`,
    'runs code': (rest) => String.raw`do E'begin perform\n${rest}; end'`,
  }
  it.each(Object.entries(forms))('keeps its effects if it %s', (why, form) => {
    for (const [rest, expected] of [
      ['PG_ADVISORY_LOCK(1)', { perDatabase: ['locks'] }],
      ['"Take Lock"()', { perDatabase: ['locks'] }],
      ['1; notify news', { perDatabase: ['notify'] }],
      ['nextval(1)', { perDatabase: ['ids'] }],
      ['1 from g for/**/share', { locks: new Set(['global', 'tenant']) }],
      ['1; delete from a', { writes: new Set(['tenant']) }],
      ['1 from jobs', { regional: 'uses the local table jobs' }],
      ['1', { perDatabase: [], writes: new Set(), locks: new Set() }],
    ] as const)
      expect(analyzer.analyze(form(rest)).analysis).toMatchObject({ why: expect.stringContaining(why), ...expected })
  })

  it('does not reach the parser if it would overflow the stack', () => {
    for (const sql of [
      `select ${DEEP}`,
      `select 1${' union select 1, 1'.repeat(9_000)}`,
      `select ${'not '.repeat(9_000)}x`,
    ])
      expect(analyzer.analyze(sql).analysis.why).toBe('is nested too deeply')
  })
})

describe('unusual valid SQL', () => {
  it.each([
    `update a set x = 'caf\ufffd' where t = 12`,
    `update a set x = 'caf\ud8e9' where t = 12`,
    `update a set system_user = 'anna' where t = 12`,
    `select SYSTEM_USER from a where t = 12`,
    `select from a where t = '1' -- and\n '2'`,
    `select E'a'\n'\\' from b --' from a where t = 12`,
    String.raw`select u&1 from U&"\0061" where t = U&'!0031!+000032' uescape '!'`,
  ])('is confined: %j', (sql) => expect(outcome(sql)).toBe('pinned 12'))

  it('follows standard_conforming_strings', () => {
    const sql = String.raw`select from a where x = '\' and t = 1 --' and t = 2`
    expect([outcome(sql), outcome(sql, false)]).toEqual(['pinned 1', 'pinned 2'])
  })

  it('hides no lock', () => {
    const escaped = String.raw`select U&"pg_advisory_l\006fck"(1)`
    for (const sql of [escaped, `select json_value(1, '')`, `select ${many('now()', 'pg_advisory_lock(1)')}`])
      expect(analyzer.analyze(sql).analysis.perDatabase).toEqual(['locks'])
    for (const sql of [escaped, 'select from g for /* all */ update']) expect(sql).toMatch(MAY_NEED_HOME)
  })
})
