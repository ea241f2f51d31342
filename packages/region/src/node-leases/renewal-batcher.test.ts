import { setImmediate as turn } from 'node:timers/promises'
import { silentLogger } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { campaign } from '@meridian/store'
import { MemoryCluster, MemoryStore } from '@meridian/store/memory'
import { Mirror } from '@meridian/store/mirror'
import {
  encodeNode,
  encodePage,
  MeridianError,
  nodeEpoch,
  nodeId,
  nodeKey,
  openPage,
  pageKey,
  revision,
  zoneId,
} from '@meridian/topology'
import type { NodeRecord } from '@meridian/topology'
import { expect, it, vi } from 'vitest'
import { vacate } from '../pages/page-leaders.ts'
import { REGION_TIMING } from '../region-timing.ts'
import { REGION_VIEW_PREFIXES, RegionView } from '../region-view.ts'
import { RenewalBatcher } from './renewal-batcher.ts'
import { EU, NODE_LEASE_MS } from '../../test/rig.ts'
import { range } from '../../test/rig-ranges.ts'

const node: NodeRecord = {
  nodeId: nodeId('a'),
  region: EU,
  zone: zoneId('z1'),
  address: 'a.test:7001',
  capacity: 1,
  nodeEpoch: nodeEpoch(1),
  status: 'up',
  duty: 'serving',
}

it('a renewal is answered only after this server has applied its commit and everything before it (R4, R6)', async () => {
  const clock = new ManualClock()
  await using cluster = new MemoryCluster({ clock })
  await using store = new MemoryStore(cluster)
  await using lagging = new MemoryStore(cluster)
  const ending = new AbortController()
  const { signal } = ending
  const base = { clock, log: silentLogger, random: () => 0.5 }
  const opened = openPage(range('1:-'), [], [node], 1, new Map())
  if (!opened.ok) throw opened.error
  const [shard] = opened.page.shards
  if (shard === undefined) throw new Error('no shard')
  const put = (key: string, value: Uint8Array) =>
    cluster.apply({ guards: [], operations: [{ kind: 'put', key, value }] }).revision
  put(nodeKey(node.nodeId), encodeNode(node))
  put(pageKey(opened.page.rangeId), encodePage(opened.page))

  const leadership = await campaign(store, { ...base, role: 'controller', value: 's1', ttlMs: 60_000, signal })
  await using mirror = await Mirror.open(lagging, { ...base, prefixes: REGION_VIEW_PREFIXES }, signal)
  const view = new RegionView(mirror, clock)
  const batcher = new RenewalBatcher({
    ...base,
    store,
    view,
    leadership,
    timing: REGION_TIMING,
    nodeLeaseMs: () => NODE_LEASE_MS,
    onReport: () => {},
    onTrouble: () => {},
  })
  const running = batcher.run(signal)
  await clock.advance(1000)
  const applied = view.revision

  lagging.faults.isolate()
  const removed = put(pageKey(opened.page.rangeId), encodePage(vacate(opened.page, 0)))
  let answer: unknown
  const request = { nodeId: node.nodeId, nodeEpoch: node.nodeEpoch, appliedRevision: applied }
  const renewing = batcher.renew(request, signal).then(
    (lease) => (answer = lease),
    (error: unknown) => (answer = error),
  )
  await clock.advance(1000)
  expect(view.revision).toBe(applied)
  expect(answer).toBeUndefined()
  lagging.faults.heal()
  await renewing
  expect(answer).toMatchObject({ code: 'UNAVAILABLE', details: { behind: String(removed), applied: String(applied) } })

  const stopped = batcher.renew({ ...request, appliedRevision: removed }, signal)
  await clock.advance(1000)
  await expect(stopped).resolves.toMatchObject({ leaseMs: NODE_LEASE_MS })
  ending.abort(new Error('done'))
  await running
  await leadership.resign()
})

it('a node needs only the first commit of a controller, also if its answer was lost', async () => {
  const clock = new ManualClock()
  await using cluster = new MemoryCluster({ clock })
  await using store = new MemoryStore(cluster)
  const ending = new AbortController()
  const { signal } = ending
  const base = { clock, log: silentLogger, random: () => 0.5 }
  cluster.apply({ guards: [], operations: [{ kind: 'put', key: nodeKey(node.nodeId), value: encodeNode(node) }] })
  const leadership = await campaign(store, { ...base, role: 'controller', value: 's1', ttlMs: 60_000, signal })
  await using mirror = await Mirror.open(store, { ...base, prefixes: REGION_VIEW_PREFIXES }, signal)
  const view = new RegionView(mirror, clock)
  vi.spyOn(store, 'txn').mockImplementationOnce((txn) => {
    cluster.apply(txn)
    return Promise.reject(new MeridianError('OUTCOME_UNKNOWN', 'no answer'))
  })
  const hooks = { nodeLeaseMs: () => NODE_LEASE_MS, onReport: () => {}, onTrouble: () => {} }
  const batcher = new RenewalBatcher({ ...base, ...hooks, store, view, leadership, timing: REGION_TIMING })
  const running = batcher.run(signal)
  await clock.advance(2000)
  expect(view.revision).toBeGreaterThan(view.electedRevision)
  expect(batcher.requiredRevision(node.nodeId)).toBe(view.electedRevision)
  ending.abort(new Error('done'))
  await running
  await leadership.resign()
})

it.each([
  [0, 10],
  [60, 3],
])('if a turn of the event loop takes %d ms, 2,500 renewals are answered in %d turns', async (turnMs, expected) => {
  const clock = new ManualClock()
  await using cluster = new MemoryCluster({ clock })
  await using store = new MemoryStore(cluster)
  const ending = new AbortController()
  const { signal } = ending
  const base = { clock, log: silentLogger, random: () => 0.5 }
  const nodes = Array.from({ length: 2500 }, (_, at) => ({ ...node, nodeId: nodeId(`n${at}`) }))
  for (const each of nodes)
    cluster.apply({ guards: [], operations: [{ kind: 'put', key: nodeKey(each.nodeId), value: encodeNode(each) }] })
  const leadership = await campaign(store, { ...base, role: 'controller', value: 's1', ttlMs: 60_000, signal })
  await using mirror = await Mirror.open(store, { ...base, prefixes: REGION_VIEW_PREFIXES }, signal)
  let turns = 0
  const batcher = new RenewalBatcher({
    ...base,
    clock: { nowMs: () => turnMs * turns, sleep: (ms, abort) => clock.sleep(ms, abort) },
    store,
    view: new RegionView(mirror, clock),
    leadership,
    timing: REGION_TIMING,
    nodeLeaseMs: () => NODE_LEASE_MS,
    onReport: () => {},
    onTrouble: () => {},
  })
  const answeredIn: number[] = []
  for (const each of nodes)
    void batcher.renew({ ...each, appliedRevision: revision(1_000_000) }, signal).then(() => answeredIn.push(turns))
  const running = batcher.run(signal)
  for (; answeredIn.length < nodes.length; turns += 1) await turn()
  expect(new Set(answeredIn).size).toBe(expected)
  ending.abort(new Error('done'))
  await running
  await leadership.resign()
})
