import { toWireSpan } from '@meridian/protocol'
import { EMPTY_KEY, EVERY_KEY, keyOfText, nodeId, poolName } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { expect, test } from 'vitest'
import { takeoverWorld } from '../../test/takeover-world.ts'
import { CITIES, EAST, nextOperation, WEST } from '../../test/world.ts'
import { endlessKey } from './endless-record.ts'
import { endlessHandlers } from './handlers.ts'

const POOL = poolName('shop')
const NODE = { nodeId: nodeId('pg'), pool: POOL, nodeEpoch: 2n }

async function world() {
  const w = await takeoverWorld(7, POOL)
  const openings = [{ start: EMPTY_KEY, bounds: [] }]
  await w.ownership.mutate(nextOperation(), { kind: 'activate', keyspace: CITIES, openings }, w.call.signal)
  const calls = endlessHandlers(() => ({
    region: EAST,
    globalStore: w.store,
    globalView: w.view,
    nodesOf: () => [NODE],
  }))
  const get = () => calls.getEndlessKeys({ ...NODE, keyspace: CITIES }, w.call)
  const set = async (keys: KeyRange[], more = {}) =>
    calls.setEndlessKeys({ ...NODE, keys: keys.map(toWireSpan), revision: (await get()).revision, ...more }, w.call)
  const assignments = [{ start: EMPTY_KEY, owner: EAST, standbys: [] }]
  const removeStandby = () =>
    w.ownership.mutate(nextOperation(), { kind: 'assign', keyspace: CITIES, assignments }, w.call.signal)
  return { ...w, get, set, removeStandby }
}

test('only a range without a standby is offered', async () => {
  await using w = await world()
  expect((await w.get()).wanted).toEqual([])
  await w.removeStandby()
  await w.seconds(1)
  expect((await w.get()).wanted).toEqual([toWireSpan(EVERY_KEY)])
})

test.each(['the record lets them go', 'the region is powered off'])(
  'recorded keys are taken over only when %s',
  async (when) => {
    await using w = await world()
    await w.set([{ start: keyOfText('a'), end: keyOfText('b') }])
    w.lose()
    await w.failOver()
    await w.seconds(30)
    expect(w.owner()).toBe(EAST)
    await (when === 'the record lets them go' ? w.set([]) : w.failOver(true))
    await w.seconds(3)
    expect(w.owner()).toBe(WEST)
  },
)

test('the record has exactly the keys that were set', async () => {
  await using w = await world()
  const keys = [{ start: keyOfText('10'), end: keyOfText('é') }]
  await w.set(keys)
  expect((await w.get()).recorded).toEqual(keys.map(toWireSpan))
})

test('a record that comes between the plan of a takeover and its commit wins', async () => {
  await using w = await world()
  w.hooks.beforeCommit = async (count) => count === 1 && w.set([EVERY_KEY])
  w.lose()
  await w.failOver()
  await w.seconds(20)
  expect(w.owner()).toBe(EAST)
})

test('a late request and a former life change nothing, and an unreadable record has every key', async () => {
  await using w = await world()
  await w.set([])
  await expect(w.set([], { revision: 0n })).rejects.toMatchObject({ code: 'RANGE_BUSY' })
  await expect(w.set([], { nodeEpoch: 1n })).rejects.toMatchObject({ code: 'NODE_EPOCH_STALE' })
  await w.put(endlessKey(EAST, POOL), Buffer.from('{"keys":7}'))
  await w.seconds(1)
  expect((await w.get()).recorded).toEqual([toWireSpan(EVERY_KEY)])
})
