import { MemoryCluster } from '@meridian/store/memory'
import { keyOfText } from '@meridian/topology'
import { expect, test, vi } from 'vitest'
import { CITIES, EAST, nextOperation, openGlobalServer } from '../../test/world.ts'

type Server = Awaited<ReturnType<typeof openGlobalServer>>

const LETTERS = 'BCDEFGHIJKLMNOPQ'.split('')

/** @returns the id of the new range */
async function split({ service, signal }: Server, ...at: string[]): Promise<number> {
  const command = { kind: 'split', keyspace: CITIES, at: at.map(keyOfText) } as const
  return (await service.mutate(nextOperation(), command, signal)).ranges.at(-1)?.rangeId ?? 0
}

/** A server of a cluster that has a range for each letter, with the ids up to 17. */
async function firstServer(cluster: MemoryCluster): Promise<Server> {
  const server = await openGlobalServer(cluster, 'a')
  const create = { kind: 'create-keyspace', keyspace: CITIES, owner: EAST, standbys: [] } as const
  await server.service.mutate(nextOperation(), create, server.signal)
  await split(server, ...LETTERS)
  return server
}

async function idsOf({ service, view, signal }: Server): Promise<number[]> {
  await service.catchUp(signal)
  return view.ranges.list(CITIES).map(({ rangeId }) => rangeId)
}

test('a few splits leave no gaps, whichever server makes them', async () => {
  const cluster = new MemoryCluster()
  await using a = await firstServer(cluster)
  await using b = await openGlobalServer(cluster, 'b')
  expect([await split(a, 'B1'), await split(b, 'C1'), await split(a, 'D1')]).toEqual([18, 19, 20])
})

test('splits of different ranges seldom refuse each other, and get different ids', async () => {
  const cluster = new MemoryCluster()
  await using a = await firstServer(cluster)
  await using b = await openGlobalServer(cluster, 'b')
  let refused = 0
  for (const { store } of [a, b]) {
    const txn = store.txn.bind(store)
    store.txn = async (...call) => {
      const outcome = await txn(...call)
      if (!outcome.committed) refused += 1
      return outcome
    }
  }
  const rounds = 32
  for (let round = 10; round < 10 + rounds; round += 1)
    await Promise.all(LETTERS.map((letter, at) => split(at < 8 ? a : b, `${letter}${round}`)))
  expect(refused).toBeLessThan((rounds * LETTERS.length) / 3)
  expect(new Set(await idsOf(a)).size).toBe(17 + rounds * LETTERS.length)
})

test('a server that loses the counter twice takes a block, and is not refused again', async () => {
  const cluster = new MemoryCluster()
  await using near = await firstServer(cluster)
  await using far = await openGlobalServer(cluster, 'far')
  const txn = far.store.txn.bind(far.store)
  let trips = 0
  far.store.txn = async (...call) => {
    trips += 1
    if (trips !== 3) await split(near, `B${trips}`)
    return txn(...call)
  }
  await split(far, 'P1')
  await split(far, 'P2')
  expect(trips).toBe(4)
})

test('a new id is above those of the ranges on both sides of the cut, also from a server with an older block', async () => {
  for (const [theirs, own] of [
    ['B1', 'B2'],
    ['B2', 'B1'],
  ] as const) {
    const cluster = new MemoryCluster()
    await using a = await firstServer(cluster)
    for (const letter of LETTERS.slice(-8)) await split(a, `${letter}1`)
    await using b = await openGlobalServer(cluster, 'b')
    const beside = await split(b, theirs)
    await a.service.catchUp(a.signal)
    expect(await split(a, 'D1')).toBeLessThan(beside)
    expect(await split(a, own)).toBeGreaterThan(beside)
  }
})

test('no id is given twice after lost answers and restarts, and most ids are used', async () => {
  const cluster = new MemoryCluster()
  await using first = await firstServer(cluster)
  for (let life = 0; life < 4; life += 1) {
    await using server = await openGlobalServer(cluster, `life-${life}`)
    for (const [at, letter] of LETTERS.entries()) {
      if (at % 4 === life) server.store.faults.next('unknown-after')
      await split(server, `${letter}${life}`)
      if (at % 4 === life) await split(first, `${letter}${life}5`)
    }
  }
  const ids = await idsOf(first)
  expect(new Set(ids).size).toBe(ids.length)
  expect(Math.max(...ids)).toBeLessThan(2 * ids.length)
})

test('a cut takes the ids of those that follow it, so they commit side by side', async () => {
  await using server = await firstServer(new MemoryCluster())
  const cut = (letter: string, later = 0) => {
    const command = {
      kind: 'cut',
      keyspace: CITIES,
      at: [keyOfText(`${letter}1`)],
      job: nextOperation(),
      ended: [],
      later,
    } as const
    return server.service.mutate(nextOperation(), command, server.signal)
  }
  await cut('A', LETTERS.length)
  using sent = vi.spyOn(server.store, 'txn')
  await Promise.all(LETTERS.map((letter) => cut(letter)))
  expect(sent).toHaveBeenCalledTimes(LETTERS.length)
  expect(new Set(await idsOf(server))).toEqual(new Set(Array.from({ length: 34 }, (_, at) => at + 1)))
})
