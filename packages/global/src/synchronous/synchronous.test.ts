import { EMPTY_KEY, encodeRegion, memberKey, nodeId, poolName } from '@meridian/topology'
import { expect, test } from 'vitest'
import { takeoverWorld } from '../../test/takeover-world.ts'
import { CITIES, EAST, nextOperation, WEST } from '../../test/world.ts'
import { synchronousHandlers } from './handlers.ts'
import { synchronousCodec, synchronousKey } from './synchronous-record.ts'

const POOL = poolName('shop')
const KEY = synchronousKey(EAST, POOL)

async function world() {
  const w = await takeoverWorld(7, POOL)
  await w.put(memberKey(WEST), encodeRegion({ region: WEST, displayName: 'West', servers: ['w:1'] }))
  const openings = [{ start: EMPTY_KEY, bounds: [] }]
  await w.ownership.mutate(nextOperation(), { kind: 'activate', keyspace: CITIES, openings }, w.call.signal)
  const nodesOf = (region: string) => [{ nodeId: nodeId(`${region}-pg`), pool: POOL }]
  const parts = { region: EAST, globalStore: w.store, globalView: w.view, ownership: w.ownership, nodesOf }
  const calls = synchronousHandlers(() => parts)
  const set = async (state: string, revision = 0n, standby = `${WEST}-pg`) =>
    (await calls.setSynchronous({ nodeId: `${EAST}-pg`, record: { state, standby, revision } }, w.call)).record
  const get = async () => (await calls.getSynchronous({ nodeId: `${EAST}-pg` }, w.call)).record
  return { ...w, set, get, join: async () => set('in-step', (await set('alone')).revision) }
}

test('a standby that is in step takes over by itself', async () => {
  await using w = await world()
  expect(await w.join()).toMatchObject({ state: 'in-step', standby: `${WEST}-pg` })
  w.lose()
  await w.seconds(13)
  expect(w.owner()).toBe(WEST)
})

test('after the owner has gone on alone, only an operator takes its range', async () => {
  await using w = await world()
  await w.join()
  await w.set('alone')
  w.lose()
  await w.seconds(30)
  expect(w.owner()).toBe(EAST)
  await w.failOver()
  await w.seconds(13)
  expect(w.owner()).toBe(WEST)
})

test('a region that has lost its lease cannot go on alone', async () => {
  await using w = await world()
  await w.join()
  const answers: unknown[] = []
  w.hooks.beforeCommit = async (count) => count === 2 && answers.push(await w.set('alone').catch(({ code }) => code))
  w.lose()
  await w.seconds(13)
  expect([answers, w.owner()]).toEqual([['NO_REGION_LEASE'], WEST])
})

test('a change of the record between the plan of a takeover and its commit wins', async () => {
  await using w = await world()
  await w.join()
  w.hooks.beforeCommit = async (count) => count === 2 && w.put(KEY, synchronousCodec.encode({}))
  w.lose()
  await w.seconds(20)
  expect(w.owner()).toBe(EAST)
})

test('a late "in-step" undoes no "alone", and makes no record', async () => {
  await using w = await world()
  await expect(w.set('in-step')).rejects.toMatchObject({ code: 'RANGE_BUSY' })
  const { revision } = await w.set('alone')
  await w.set('alone')
  await expect(w.set('in-step', revision)).rejects.toMatchObject({ code: 'RANGE_BUSY' })
  expect(await w.get()).toMatchObject({ state: 'alone' })
  expect(await w.set('none')).toEqual({ state: 'none', standby: '', revision: 0n })
})

test('an unknown state or standby is refused, and an unreadable record means "alone"', async () => {
  await using w = await world()
  await expect(w.set('fine')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  await expect(w.set('in-step', (await w.set('alone')).revision, 'nobody')).rejects.toMatchObject({
    code: 'NODE_UNKNOWN',
  })
  await w.put(KEY, Buffer.from('{"inStep":7}'))
  await w.seconds(1)
  expect(await w.get()).toMatchObject({ state: 'alone' })
})
