import { readFileSync } from 'node:fs'
import type { HistoryEntry } from '@meridian/history'
import { expect, it } from 'vitest'
import { END, ns, sampleWrites } from '../../../../test/sample-writes.ts'
import type { SampleOperation, SampleWrites } from '../../../../test/sample-writes.ts'
import { judgeWorkload } from '../../judge-workload.ts'
import { DOCUMENTED_SQLSTATES } from './error-checks.ts'
import { TABLES_SQL } from './tables.ts'

const manual = (page: string): string =>
  readFileSync(new URL(`../../../../../../docs/${page}`, import.meta.url), 'utf8')

/** The claims that are not valid, each as `name verdict`. */
const findings = (sample: SampleWrites): string[] =>
  judgeWorkload(sampleWrites(sample)).claims.flatMap(({ claim, verdict }) =>
    verdict === 'valid' ? [] : [`${claim} ${verdict}`],
  )

type More = Partial<SampleOperation>
const operation = (name: SampleOperation['operation'], more: More = {}): SampleOperation => ({
  operation: name,
  region: 'eu',
  range: 'eu',
  at: 20,
  ...more,
})
const having = (...operations: SampleOperation[]): SampleWrites => ({ operations })
const changing = <Kind extends HistoryEntry['kind']>(
  kind: Kind,
  change: Partial<Extract<HistoryEntry, { kind: Kind }>>,
): SampleWrites => ({ edit: (entry) => (entry.kind === kind ? { ...entry, ...change } : entry) })
const without = (...kinds: HistoryEntry['kind'][]): SampleWrites => ({
  edit: ({ ...entry }) => (kinds.includes(entry.kind) ? undefined : entry),
})
const withRowsOfEu = (change: (rows: readonly (readonly [string, string | null])[]) => typeof rows): SampleWrites => ({
  edit: (entry) =>
    entry.kind === 'sql.stored' && entry.table === 'entries' && entry.range === 'eu'
      ? { ...entry, rows: change(entry.rows) }
      : entry,
})

const REFUSED = { status: 'failed', code: '40001' } as const
const UNKNOWN = { status: 'unknown', code: '08007' } as const
const increment = (value: number, more?: More) => operation('counter', { subject: 'counter', value, ...more })
const register = (value: number, more?: More) => operation('register', { subject: 'register of eu', value, ...more })
const read = (region: string, at: number, value: number) =>
  operation('register-read', { subject: 'register of eu', region, at, value })
/** A global write in eu, which the next request in us does not see. */
const missed = (more?: More): SampleWrites =>
  having(
    operation('global', { range: 'global rows', id: 'op-901', ...more }),
    operation('next-request', { range: 'global rows', region: 'us', at: 21, subject: 'op-901', value: 0 }),
  )
/** An insert in eu, which a search in us does not find. */
const unfound = (more?: More): SampleWrites =>
  having(
    operation('routed-insert', { id: 'op-901', ...more }),
    operation('search', { region: 'us', at: 20.2, subject: 'op-901', value: 0 }),
  )
const ORPHAN = changing('sql.verified', {
  orphans: ['meridian_drill_entries (tenant, run, name)=(2, drill-1, op-901)'],
})

const PLANTED: readonly [string, SampleWrites, string][] = [
  ['an acknowledged insert is gone', having(operation('insert', { present: [] })), 'writes'],
  ['a refused insert is stored', having(operation('routed-insert', { ...REFUSED, present: ['entries'] })), 'writes'],
  ['a refused insert is listed', having(operation('insert', { ...REFUSED, listed: ['entries'] })), 'writes'],
  ['a stored insert is listed', having(operation('insert', { present: ['entries'], listed: ['entries'] })), 'writes'],
  ['an insert is listed twice', having(operation('insert', { listed: ['entries', 'entries'] })), 'writes'],
  ['a row has no writer', withRowsOfEu((rows) => [...rows, ['op-999', null]]), 'writes'],
  ['a sum lacks a tenant', having(operation('sum', { value: 200 })), 'total'],
  ['two regions win one value', having(operation('unique', { subject: 'summit' })), 'unique'],
  [
    'a free value is refused',
    having(operation('unique', { subject: 'free', status: 'failed', code: '23505' })),
    'unique',
  ],
  ['the global half is gone', having(operation('mixed', { present: ['entries'] })), 'mixed'],
  ['an unanswered commit has left one half', having(operation('mixed', { ...UNKNOWN, present: ['users'] })), 'mixed'],
  ['one half is listed, and one is gone', having(operation('mixed', { present: [], listed: ['users'] })), 'mixed'],
  [
    'a takeover by default settings has left one half',
    {
      ...having(operation('mixed', { ...UNKNOWN, listed: ['users'] })),
      more: [[0, { kind: 'drill.begin', drill: { objectives: { lostWrites: 'accepted' } } }]],
    },
    'mixed',
  ],
  ['the next request misses a row', missed(), 'next-request'],
  [
    "another region misses a mixed transaction's rows",
    having(
      operation('mixed', { id: 'op-901' }),
      operation('next-request', { region: 'us', at: 20.2, subject: 'op-901', value: 0 }),
    ),
    'next-request',
  ],
  ["a search misses another region's row", unfound(), 'search'],
  ['two holders of a lock write one number', having(increment(2)), 'counters'],
  ['an increment is doubled', having(increment(4)), 'counters'],
  [
    'the counter lacks an increment',
    withRowsOfEu((rows) => rows.map(([name, n]) => [name, name === 'counter' ? '1' : n])),
    'counters',
  ],
  ["a read misses its own region's write", having(register(3), read('eu', 20.2, 2)), 'registers'],
  ["a read misses another region's write of 10 ms ago", having(read('us', 10.11, 1)), 'registers'],
  ['a read goes back', having(register(3, { took: 5 }), read('us', 21, 3), read('us', 22, 2)), 'registers'],
  ['a read sees a refused write', having(register(3, REFUSED), read('us', 21, 3)), 'registers'],
  ['a read finds no register', having(read('us', 0.5, -1)), 'registers'],
  [
    'a restricted row was elsewhere for a while',
    { more: [[50, { kind: 'sql.residency', region: 'us', rows: 1 }]] },
    'restricted',
  ],
  ['a transaction stays prepared', changing('sql.leftovers', { prepared: ['gid'] }), 'prepared'],
  ['a lock stays', changing('sql.leftovers', { locks: ['process 7'] }), 'locks'],
  ['a claim is surplus', changing('sql.claims', { tenants: [{ tenant: '1', claims: 2, values: 1 }] }), 'claims'],
  ['a claim is missing', changing('sql.claims', { tenants: [{ tenant: '1', claims: 0, values: 1 }] }), 'claims'],
  ['a standby differs', changing('sql.verified', { differences: ['a row'] }), 'verify'],
  ['a row refers to a user that is not listed', ORPHAN, 'verify'],
  ['a read gets XX000', having(operation('sum', { status: 'failed', code: 'XX000' })), 'errors'],
  ['an insert finds no table', having(operation('insert', { status: 'failed', code: '42P01' })), 'errors'],
  [
    'a transfer gets XX000',
    {
      more: [
        [5, { kind: 'txn', client: 'us', t0: ns(4), tenant: '1', id: 'a', status: 'failed', error: '', code: 'XX000' }],
      ],
    },
    'errors',
  ],
  ['an insert meets its own row', having(operation('insert', { status: 'failed', code: '23505' })), 'supported'],
  ['a write gets 0A000', having(operation('mixed', { status: 'failed', code: '0A000' })), 'supported'],
  [
    'a kind of write has worked only before the end',
    {
      ...changing('sql.workload', { lanes: [{ operation: 'unique', region: 'us', range: 'us' }] }),
      ...having(operation('unique', { region: 'us', range: 'us', at: END + 1, status: 'failed', code: '57P03' })),
    },
    'heals',
  ],
]

it.each(PLANTED)('finds that %s', (_, sample, claim) => expect(findings(sample)).toEqual([`${claim} invalid`]))

it('has a planted fault for each claim', () => {
  const judged = judgeWorkload(sampleWrites({})).claims.map(({ claim }) => claim)
  // `judge-workload.test.ts` plants the faults of the transfers.
  expect(new Set(judged)).toEqual(new Set(['no-loss', 'sums', ...PLANTED.map(([, , claim]) => claim)]))
})

it.each<[string, SampleWrites]>([
  ['a healthy run', {}],
  ['a lost insert that is listed', having(operation('insert', { listed: ['entries'] }))],
  [
    'unanswered inserts, stored or not',
    having(operation('insert', UNKNOWN), operation('insert', { ...UNKNOWN, present: ['entries'] })),
  ],
  ['a second winner whose value is listed', having(operation('unique', { subject: 'summit', listed: ['values'] }))],
  [
    'a lost half that is listed, and its orphan',
    { ...ORPHAN, ...having(operation('mixed', { id: 'op-901', listed: ['users'] })) },
  ],
  ['a read that was sent before the write was acknowledged', having(read('us', 10.05, 1))],
  ['a search that misses a row that a takeover has lost', unfound({ listed: ['entries'] })],
  ['a missed row that a takeover has lost', missed({ listed: ['users'] })],
  ['an increment that repeats a lost one', having(increment(3, { listed: ['entries'] }), increment(3, { at: 30 }))],
  ['a late commit of a session that has lost its lock', having(increment(2, { ...UNKNOWN, present: ['entries'] }))],
  [
    'reads that go back behind a lost write',
    having(register(3, { listed: ['entries'] }), read('eu', 21, 3), read('eu', 30, 2)),
  ],
  ['a broken connection', having(operation('insert', { status: 'unknown' }))],
])('accepts %s', (_, sample) => expect(findings(sample)).toEqual([]))

it.each<[string, SampleWrites, string[]]>([
  [
    'without direct access to the databases',
    without('sql.residency', 'sql.leftovers', 'sql.claims', 'sql.verified'),
    ['restricted', 'prepared', 'claims', 'locks', 'verify'],
  ],
  ['without the final rows', without('sql.stored'), ['writes', 'unique', 'mixed', 'counters', 'registers']],
  ['without a restricted tenant', changing('sql.workload', { restricted: null }), ['restricted']],
  ['if a copy was not compared', changing('sql.verified', { unchecked: ['eu'] }), ['verify']],
  ['if the run was cut short', without('sql.end'), ['heals']],
  [
    'after a loss, while the quarantine is not complete',
    { ...changing('sql.listed', { complete: false }), ...having(operation('insert', { present: [] })) },
    ['writes'],
  ],
])('does not know %s', (_, sample, claims) =>
  expect(findings(sample)).toEqual(claims.map((claim) => `${claim} unknown`)),
)

it('names the claim that it leaves out in synchronous mode', () => {
  const { claims, notJudged } = judgeWorkload(sampleWrites(changing('sql.workload', { synchronous: true })))
  expect(notJudged.map(({ claim }) => claim)).toEqual(['mixed'])
  expect(claims.map(({ claim }) => claim)).not.toContain('mixed')
})

it('counts the lost writes of every kind for the objectives', () => {
  const lost = having(
    operation('mixed', { id: 'a', listed: ['users'] }),
    operation('insert', { id: 'b', at: 21, present: [] }),
  )
  expect(judgeWorkload(sampleWrites(lost)).lost).toMatchObject([
    { key: 'a', declared: true, lostIn: 'global rows' },
    { key: 'b', declared: false },
  ])
})

it("has the SQLSTATEs of the manual's table of errors", () => {
  const table = /^## Errors$(.*?)^## /ms.exec(manual('postgres/proxy.md'))?.[1] ?? ''
  const codes = [...table.matchAll(/^\|([^|]*)\|/gm)].flatMap(
    ([, cell]) => cell?.match(/\b\d[\dA-Z]{4}\b|\bXX\d{3}\b/g) ?? [],
  )
  expect(new Set([...DOCUMENTED_SQLSTATES, '01000', 'XX000'])).toEqual(new Set(codes))
})

it('creates the tables that the manual shows', () => expect(manual('reference/workloads.md')).toContain(TABLES_SQL))
