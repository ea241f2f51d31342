import { MemoryCluster } from '@meridian/store/memory'
import {
  encodeRegionStore,
  decodeRange,
  decodeRegionStore,
  EMPTY_KEY,
  generation,
  incarnation,
  INCARNATION_KEY,
  keyOfText,
  rangeId,
  regionStoreKey,
  restoreFloor,
} from '@meridian/topology'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { CITIES, EAST, nextOperation, openGlobalServer, WEST } from '../../test/world.ts'
import { beginRestore, endRestore, KEPT_RULE_PREFIX, restoreRanges } from './restore.ts'

let opened: AsyncDisposableStack
let server: Awaited<ReturnType<typeof openGlobalServer>>

beforeEach(async () => {
  opened = new AsyncDisposableStack()
  const cluster = opened.use(new MemoryCluster())
  server = opened.use(await openGlobalServer(cluster, EAST))
  const { store, service, signal } = server
  const value = encodeRegionStore({
    incarnation: incarnation(3),
    state: 'established',
    id: 'a',
    lost: new Map([[rangeId(1), generation(1)]]),
    sinceWallMs: 1,
  })
  await store.txn({ guards: [], operations: [{ kind: 'put', key: regionStoreKey(EAST), value }] })
  const transition = { kind: 'create-keyspace', keyspace: CITIES, owner: EAST, standbys: [WEST] } as const
  await service.mutate(nextOperation(), transition, signal)
})
afterEach(() => opened.disposeAsync())

const begin = (of: number) => beginRestore(server.store, server.hlc, incarnation(of), 2, 5, server.signal)
const keys = async (prefix: string) => (await server.store.list(prefix)).records.map(({ key }) => key)

/** A range of a backup, over all keys. */
function range(of: number) {
  const floor = restoreFloor(incarnation(of))
  return {
    range: {
      rangeId: rangeId(Number(floor) + 1),
      keyspace: CITIES,
      start: EMPTY_KEY,
      end: EMPTY_KEY,
      owner: WEST,
      standbys: [],
      generation: generation(floor + 1n),
      status: 'active',
      failover: 'auto',
      budgetMs: 0,
      operation: nextOperation(),
    },
    shardBounds: [keyOfText('m')],
  } as const
}

it('a restore ends all old incarnations and ranges, and no range is served until the restore has ended', async () => {
  const { store, hlc, signal } = server
  await expect(begin(3)).rejects.toMatchObject({ code: 'GENERATION_MISMATCH' })
  expect(await keys('/range/')).toHaveLength(1)
  await begin(4)
  expect(await keys('/range/')).toEqual([])
  expect(await keys('/op/')).toEqual([])
  expect(Buffer.from((await store.get(INCARNATION_KEY))?.value ?? []).toString()).toBe('4')
  const known = decodeRegionStore((await store.get(regionStoreKey(EAST)))?.value ?? Buffer.of())
  expect(known).toMatchObject({ incarnation: 4n, state: 'beginning', replaces: true, lost: new Map() })

  await restoreRanges(store, hlc, incarnation(4), [range(4)], signal)
  // Repeated calls keep what has been restored.
  await begin(4)
  await restoreRanges(store, hlc, incarnation(4), [range(4)], signal)
  expect([await keys('/range/'), await keys('/opening/'), await keys('/restore')]).toMatchObject([[{}], [{}], [{}]])
  await endRestore(store, incarnation(4), signal)
  await endRestore(store, incarnation(4), signal)
  expect(await keys('/restore')).toEqual([])
})

it('a restore does not end if a standby has taken over a range before it had its data', async () => {
  const { store, hlc, signal } = server
  await begin(4)
  await restoreRanges(store, hlc, incarnation(4), [range(4)], signal)
  const taken = { ...range(4), range: { ...range(4).range, generation: generation(restoreFloor(incarnation(4)) + 2n) } }
  await restoreRanges(store, hlc, incarnation(4), [taken], signal)
  await expect(endRestore(store, incarnation(4), signal)).rejects.toMatchObject({ code: 'RANGE_BUSY' })
  expect(await keys('/restore')).toHaveLength(1)
})

it('no range is restored while its owner still has its old store', async () => {
  const { store, hlc, signal } = server
  await begin(4)
  const [owned, key] = [{ ...range(4), range: { ...range(4).range, owner: EAST } }, regionStoreKey(EAST)]
  const restore = () => restoreRanges(store, hlc, incarnation(4), [owned], signal)
  await expect(restore()).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  expect(await keys('/range/')).toEqual([])
  const known = decodeRegionStore((await store.get(key))?.value ?? Buffer.of())
  const value = encodeRegionStore({ ...known, state: 'established', id: 'b' })
  await store.txn({ guards: [], operations: [{ kind: 'put', key, value }] })
  await restore()
  expect(await keys('/range/')).toHaveLength(1)
})

it('residency rules outlast any number of interrupted restores, until one ends', async () => {
  const { store, service, hlc, signal } = server
  await service.mutate(nextOperation(), { kind: 'set-residency', keyspace: CITIES, regions: [WEST, EAST] }, signal)
  await begin(4)
  await begin(5)
  await restoreRanges(store, hlc, incarnation(5), [range(5)], signal)
  const { records } = await store.list(KEPT_RULE_PREFIX)
  expect(records.map(({ value }) => decodeRange(value).keyspaceResidency)).toEqual([[WEST, EAST]])
  await endRestore(store, incarnation(5), signal)
  expect(await keys(KEPT_RULE_PREFIX)).toEqual([])
})

it('a later restore ends an earlier one', async () => {
  const { store, hlc, signal } = server
  await begin(4)
  await begin(5)
  const busy = { code: 'RANGE_BUSY' }
  await expect(restoreRanges(store, hlc, incarnation(4), [range(4)], signal)).rejects.toMatchObject(busy)
  await expect(endRestore(store, incarnation(4), signal)).rejects.toMatchObject(busy)
  await expect(begin(4)).rejects.toMatchObject({ code: 'GENERATION_MISMATCH' })
  await restoreRanges(store, hlc, incarnation(5), [range(5)], signal)
  expect(await keys('/range/')).toHaveLength(1)
})
