import { EMPTY_KEY, nodeId, poolName, waitMsOf } from '@meridian/topology'
import { expect, test } from 'vitest'
import { takeoverWorld } from '../../test/takeover-world.ts'
import { CITIES, EAST, nextOperation, WEST } from '../../test/world.ts'
import { readerHandlers } from './handlers.ts'

const POOL = poolName('shop')
const READERS = [EAST, WEST].map((region) => ({ nodeId: `${region}-pg`, region, boot: 'a', leaving: false }))

async function world(clusterVersion = 8) {
  const w = await takeoverWorld(clusterVersion, POOL)
  const openings = [{ start: EMPTY_KEY, bounds: [] }]
  await w.ownership.mutate(nextOperation(), { kind: 'activate', keyspace: CITIES, openings }, w.call.signal)
  const nodesOf = (region: string) => [{ nodeId: nodeId(`${region}-pg`), pool: POOL, nodeEpoch: 3n }]
  const agent = { confirm: () => ({ remainingMs: 7000.5, confirmed: [] }) }
  const callsOf = (region) =>
    readerHandlers(() => ({ region, globalStore: w.store, globalView: w.view, agent, nodesOf }))
  const set = (revision = 0n, region = EAST, nodeEpoch = 3n) => {
    const list = { readers: READERS, takeableGeneration: 0n, revision }
    return callsOf(region).setReaders({ nodeId: `${region}-pg`, nodeEpoch, keyspace: CITIES, list }, w.call)
  }
  const get = () => callsOf(WEST).getReaders({ nodeId: `${WEST}-pg`, keyspace: CITIES }, w.call)
  return { ...w, set, get }
}

test('a reader learns the list, its right and the home', async () => {
  await using w = await world()
  const { revision } = await w.set()
  expect(await w.get()).toEqual({
    list: { readers: READERS, takeableGeneration: 0n, revision },
    home: `${EAST}-pg`,
    rightMs: 7000,
    owners: { [EAST]: `${EAST}-pg` },
    waitMs: { [EAST]: waitMsOf(9000), [WEST]: waitMsOf(9000) },
  })
})

test('only the present agent of the home changes the list, and only the one that it has read', async () => {
  await using w = await world()
  const { revision } = await w.set()
  await expect(w.set()).rejects.toMatchObject({ code: 'RANGE_BUSY' })
  await expect(w.set(revision, WEST)).rejects.toMatchObject({ code: 'NOT_LEADER' })
  await expect(w.set(revision, EAST, 2n)).rejects.toMatchObject({ code: 'NODE_EPOCH_STALE' })
})

test('a silent home cannot drop a reader, and nobody has to wait for its right', async () => {
  await using w = await world()
  const { revision } = await w.set()
  w.lose()
  await w.seconds(13)
  await expect(w.set(revision)).rejects.toMatchObject({ code: 'NO_REGION_LEASE' })
  expect(await w.get()).toMatchObject({ owners: {}, waitMs: { [EAST]: 0 } })
})

test('nothing is listed before the upgrade is finalized', async () => {
  await using w = await world(7)
  await expect(w.set()).rejects.toMatchObject({ code: 'VERSION_MISMATCH' })
  expect(await w.get()).toMatchObject({ list: undefined, rightMs: 0 })
})
