import { expect, test } from 'vitest'
import { findingsOf } from './table-watch.ts'

test.each([
  ['following', ['eu', 'ap'], ['users'], []],
  ['copying', ['eu', 'ap'], ['users'], [/in eu may read old global rows: its copy is copying/]],
  ['copying', ['eu', 'ap'], [], []],
  ['following', ['ap'], ['users'], [/are in eu without its global rows/]],
])('copies of the home that are %s in %j, with the global tables %j', (state, standbys, global, wanted) => {
  const ranges = [
    { keyspace: 'shop', owner: 'us', standbys },
    { keyspace: 'shop', owner: 'eu', standbys: ['us'] },
  ]
  const told = new Map([['us', { unlisted: [], breaches: [], tables: { global, nullable: [] } }]])
  const found = findingsOf(ranges as never, told as never, () => state)
  expect(found.map(({ text }) => text)).toEqual(wanted.map((each) => expect.stringMatching(each)))
})

test('names each breach once, with the regions that have it', () => {
  const tables = { global: [], nullable: [] }
  const told = new Map([
    ['us', { unlisted: [], breaches: ['the table a is unlogged', 'the table b is unlogged'], tables }],
    ['eu', { unlisted: [], breaches: ['the table a is unlogged'], tables }],
  ])
  expect(findingsOf([{ keyspace: 'shop' }] as never, told as never, () => 'following')).toEqual([
    { kind: 'table-changed', text: 'shop in us, eu: the table a is unlogged' },
    { kind: 'table-changed', text: 'shop in us: the table b is unlogged' },
  ])
})
