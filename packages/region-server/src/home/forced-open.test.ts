import { systemClock as clock } from '@meridian/loop'
import { MemoryCluster, MemoryStore } from '@meridian/store/memory'
import { keyspaceName } from '@meridian/topology'
import { expect, test } from 'vitest'
import { auditOrders, forcedFindings } from './forced-open.ts'

const order = (sinceWallMs: number, endedWallMs?: number) => ({
  nodeId: 'us-pg',
  sinceWallMs,
  untilWallMs: sinceWallMs + 100,
  endedWallMs,
  reason: 'outage',
  who: 'ann',
})

test.each([
  ['that two agents tell', [order(10), order(10)], 1],
  ['whose end only one of them knows', [order(10), order(10, 20)], 0],
  ['that a later one has replaced, which has ended', [order(10), order(20, 30)], 0],
  ['that follows an ended one', [order(10, 20), order(20)], 1],
  ['whose time is over', [order(-60)], 0],
])('an order %s', (_, orders, count) => {
  expect(forcedFindings(keyspaceName('shop'), orders, 50)).toHaveLength(count)
})

test('the start and the end of each order are committed once', async () => {
  await using cluster = new MemoryCluster()
  const store = new MemoryStore(cluster)
  const written: string[] = []
  const regionStore = {
    get: store.get.bind(store),
    txn: (txn, signal) => {
      const { since, ended } = JSON.parse(Buffer.from(txn.operations[0].value).toString())
      written.push(`${Date.parse(since)}${ended ? ' ends' : ''}`)
      return store.txn(txn, signal)
    },
  }
  for (const orders of [
    [],
    [order(10)],
    [order(10)],
    [order(10, 20), order(20, 30), order(40)],
    [order(20, 30), order(40)],
  ])
    await auditOrders({ regionStore, clock }, orders, new AbortController().signal)
  expect(written).toEqual(['10', '10 ends', '20', '20 ends', '40'])
})
