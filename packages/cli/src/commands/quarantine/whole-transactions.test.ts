import type { QuarantinedEntry } from '@meridian/protocol'
import { EVERY_KEY, keyBytes, nodeId, regionId, spanOfTenant } from '@meridian/topology'
import { expect, test } from 'vitest'
import { isChosen, isOnlyOf } from './choice.ts'
import type { Choice } from './choice.ts'
import { wholeTransactions } from './whole-transactions.ts'
import type { NodeEntries } from './whole-transactions.ts'

let index = 0n
const entry = (id: string, ms: number, document: object, sql = '', generation = 1n): QuarantinedEntry => ({
  entry: { index: ++index, token: { generation, epoch: 0n }, session: '', items: [] },
  committed: true,
  supersededBy: generation + 1n,
  remains: false,
  transaction: { id, committedWallMs: ms, document: JSON.stringify(document), sql },
})
const of = (...tenants: (string | null)[]) => ({ changes: tenants.map((tenant) => ({ tenant })) })
const node = (name: string, ...entries: QuarantinedEntry[]): NodeEntries => ({
  region: regionId(name),
  node: nodeId(name),
  entries,
})
const whole = (...nodes: NodeEntries[]) => wholeTransactions(nodes, 'bigint')
const span = (tenant: string) => spanOfTenant('bigint', tenant)

test('the log orders the transactions of a database whose clock went back, and the clocks those of two', () => {
  const us = node('us', entry('8', 10, { ...of('1'), lsn: 200 }), entry('7', 20, { ...of('2'), lsn: 100 }))
  const eu = node('eu', entry('7', 5, { ...of('3'), lsn: 900 }), entry('7', 30, { ...of('3'), lsn: 901 }))
  expect(whole(us, eu).map(({ region, id }) => `${region} ${id}`)).toEqual(['eu 7', 'us 7', 'us 8', 'eu 7'])
})

test('a transaction that two standbys list after a promotion is in the script once, with the tenants of both', () => {
  const lost = (sql: string, ...tenants: string[]): QuarantinedEntry =>
    entry('0/7', 1, { ...of(...tenants), places: tenants.map((_, at) => at + 1), source: 'us' }, sql)
  const later = entry('0/9', 2, { ...of('2'), places: [1], source: 'us' }, '-- head\nD;')
  const all = whole(node('eu', lost('-- head\nA;\nB;', '1', '2')), node('ap', lost('-- head\nB;\nC;', '2', '3'), later))
  expect(all.map(({ sql, keepers }) => [sql, keepers.map((keeper) => keeper.node)])).toEqual([
    ['-- head\nA;\nB;\nC;', ['eu', 'ap']],
    ['-- head\nD;', ['ap']],
  ])
})

test("the global rows of a mixed transaction come once, if its tenant's database lists them as a standby too", () => {
  const own = entry('7', 1, { ...of('0'), ofTenant: '1', request: 'r' }, '-- head\nA;')
  const received = entry('7', 2, { ...of('0'), places: [1], source: 'us', request: 'r' }, '-- head\nA;')
  const all = whole(node('eu', own, received))
  expect(all.map(({ sql, keepers }) => [sql, keepers.flatMap(({ indexes }) => indexes).length])).toEqual([
    ['-- head\nA;', 2],
  ])
})

test('a change that every shard lists is in the script once, at its place', () => {
  const [lost, ...others] = whole(
    node(
      'us',
      entry('7', 1, { ...of('1', null, '1'), places: [1, 3, 4] }, '-- head\nSELECT 1;\nA;\nC;\nD;'),
      entry('7', 1, { ...of('2', null), places: [2, 3] }, '-- head\nSELECT 2;\nB;\nC;'),
    ),
  )
  expect([lost?.sql, others]).toEqual(['-- head\nSELECT 1;\nSELECT 2;\nA;\nB;\nC;\nD;', []])
  expect(JSON.parse(lost?.document ?? '')).toEqual(of('1', '2', null, '1'))
})

test('entries of 0.5.0 are joined too, and a transaction with a part that is too large has no script', () => {
  const parts = [entry('7', 1, of('1'), 'A;'), entry('7', 1, of('2'), 'B;')]
  expect(whole(node('us', ...parts)).map(({ sql }) => sql)).toEqual(['A;\nB;'])
  expect(whole(node('us', ...parts, entry('7', 1, { tooLarge: '' })))).toMatchObject([
    { sql: '', tenants: ['1', '2', null] },
  ])
})

const hexOf = (tenant: string): string[] =>
  [span(tenant).start, span(tenant).end].map((key) => Buffer.from(keyBytes(key)).toString('hex'))

test.each([
  ['its own', '7', of('42'), true, true],
  ['of a neighbour', '7', of('43'), false, false],
  ['of both', '7', of('42', '43'), true, false],
  ['of a row that it got', '7', { changes: [{ tenant: '43', newTenant: '42' }] }, true, false],
  ['of an unknown tenant', '7', of(null), true, false],
  ['unlisted, of unknown keys', 'unlisted', { unlisted: 'why' }, true, false],
  ['unlisted, of its own range', 'unlisted', { unlisted: 'why', keys: hexOf('42') }, true, true],
  ['unlisted, of another range', 'unlisted', { unlisted: 'why', keys: hexOf('41') }, false, false],
])('for a tenant, an entry that is %s', (_, id, document, isListed, isDropped) => {
  const choice = { tenants: [span('42')] }
  const found = whole(node('us', entry(id, 1, document)))
  expect(found.map((each) => [isChosen(each, choice), isOnlyOf(each, choice)])).toEqual([[isListed, isDropped]])
})

test('an outage has what its takeovers lost, and nothing of an earlier one or of another region', () => {
  const taken = [{ ...EVERY_KEY, start: span('5').start, generation: 4n }]
  const choice: Choice = { tenants: [], outage: { region: regionId('us'), taken } }
  const all = whole(
    node('us', entry('earlier', 1, of('9')), entry('other keys', 2, of('4'), '', 3n), entry('it', 3, of('9'), '', 3n)),
    node('eu', entry('elsewhere', 4, of('9'), '', 3n), entry('unlisted', 5, {}, '', 3n)),
  )
  expect(all.filter((each) => isChosen(each, choice)).map(({ id }) => id)).toEqual(['unlisted', 'it'])
})
