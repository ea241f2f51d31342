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
  const told = new Map([['us', { unlisted: [], tables: { global, nullable: [] } }]])
  const found = findingsOf(ranges as never, told as never, () => state)
  expect(found.map(({ text }) => text)).toEqual(wanted.map((each) => expect.stringMatching(each)))
})
