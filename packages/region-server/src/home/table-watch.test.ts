import { expect, test } from 'vitest'
import { conditionsOf } from '../nodes/copy-troubles.ts'
import { findingsOf, globalRowsState } from './table-watch.ts'

test.each([
  ['following', ['eu', 'ap'], ['users'], []],
  ['copying', ['eu', 'ap'], ['users'], [/in eu may be unable to read global rows: its copy is copying/]],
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

test.each([
  ['tenant 5 is set aside', true, 'following'],
  ['process 77 holds a lock', false, 'stopped: process 77 holds a lock'],
  ['tenant 5 is set aside', undefined, 'stopped: tenant 5 is set aside'],
])('the state of the global rows if %s, and the agent reports following: %s', (obstacle, following, wanted) => {
  const places = { shards: [{ shardId: '1.0', standbys: new Map([['eu', ['agent']]]) }] }
  const heard = new Map([['agent', new Map([['1.0', { obstacle, globalRows: { following } }]])]])
  const trouble = conditionsOf('us' as never, places as never, heard as never).get('eu' as never)
  const server = { copies: { standbyFacts: () => ({ trouble }) } }
  expect(globalRowsState(server as never, {} as never, 'eu' as never)).toBe(wanted)
})
