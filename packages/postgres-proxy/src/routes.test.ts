// Checks the routes that the proxy derives from the map, also while a region's record of a range's shards (its page) is
// missing.

import { RouteMap } from '@meridian/router'
import type { Router } from '@meridian/router'
import {
  encodeNode,
  encodePage,
  encodeRange,
  generation,
  nodeEpoch,
  nodeId,
  nodeKey,
  pageKey,
  poolName,
  rangeKey,
  regionId,
  zoneId,
} from '@meridian/topology'
import type { RangeDescriptor, RegionRecord } from '@meridian/topology'
import { pageSample, rangeSample } from '@meridian/topology/testing'
import { expect, it, vi } from 'vitest'
import { routesOf } from './routes.ts'

const [US, EU] = [regionId('us'), regionId('eu')]
const { keyspace, start } = rangeSample(2)
const pool = poolName('shop')

/** Three ranges of `us`, without pages. */
function world() {
  const map = new RouteMap()
  const regions = new Map([US, EU].map((region) => [region, { region } as RegionRecord]))
  vi.spyOn(map.global, 'regions', 'get').mockReturnValue(regions)
  const putRange = (id: number, change: Partial<RangeDescriptor> = {}): void => {
    const range = rangeSample(id, { pool, ...change })
    map.global.apply([{ key: rangeKey(keyspace, range.start), value: encodeRange(range) }])
  }
  for (const id of [1, 2, 3]) putRange(id)
  for (const region of [US, EU]) {
    const place = { region, zone: zoneId('a'), address: `${region}:1`, clientAddress: `${region}:5432` }
    const life = { nodeId: nodeId(region), nodeEpoch: nodeEpoch(1), status: 'up', duty: 'serving' } as const
    map.region(region).put(nodeKey(life.nodeId), encodeNode({ ...place, ...life, pool, capacity: 1 }))
  }
  const subscribe = vi.fn<Router['subscribe']>()
  const router: Pick<Router, 'map' | 'route' | 'subscribe'> = { map, route: (...args) => map.route(...args), subscribe }
  return { map, putRange, routes: routesOf(router as Router, EU), changed: () => subscribe.mock.lastCall?.[0]() }
}

it('leads to the new owner before its page has arrived', () => {
  const { routes, putRange } = world()
  putRange(2, { status: 'frozen' })
  expect(routes.route(keyspace, start)).toMatchObject({ route: { clientAddress: 'us:5432', frozen: true } })
  putRange(2, { owner: EU, standbys: [US], generation: generation(5) })
  const route = { clientAddress: 'eu:5432', frozen: false, token: { generation: 5n } }
  expect(routes.route(keyspace, start)).toMatchObject({ route })
  expect(routes.homeKey(keyspace)).toBe(start)
})

it('leads to the last address of an owner whose agent is down', () => {
  const { map, routes } = world()
  const page = pageSample(2, [{ replicas: [nodeId(US)], leader: undefined }])
  map.region(US).put(pageKey(page.rangeId), encodePage(page))
  const node = map.region(US).nodes.get(nodeId(US))
  if (node !== undefined) map.region(US).put(nodeKey(node.nodeId), encodeNode({ ...node, status: 'down' }))
  expect(map.route(keyspace, start)).toMatchObject({ reason: 'leaderless' })
  expect(routes.route(keyspace, start)).toMatchObject({ route: { clientAddress: 'us:5432' } })
})

it('names only the shards whose pages have changed', () => {
  const { map, routes, changed } = world()
  const heard: unknown[] = []
  routes.subscribe((starts) => void heard.push(starts))
  changed()
  const page = pageSample(2, [{ replicas: [nodeId(US)] }])
  map.region(US).put(pageKey(page.rangeId), encodePage(page))
  changed()
  changed()
  expect(heard).toEqual([undefined, [start], []])
})

it('finds the database of a standby in the map, to log in there before a move', () => {
  const { map } = world()
  const page = pageSample(2, [{ replicas: [nodeId(EU)] }], { role: 'standby' })
  map.region(EU).put(pageKey(page.rangeId), encodePage(page))
  expect(map.replicas(keyspace, start)).toMatchObject([{ clientAddress: 'eu:5432' }])
})

it('looks a key up once for each state of the map, and has the new route when it reports a change', () => {
  const { map, routes, putRange, changed } = world()
  const lookUp = vi.spyOn(map, 'route')
  const route = vi.fn<() => unknown>(() => routes.route(keyspace, start))
  routes.subscribe(route)
  expect(route()).toBe(route())
  putRange(2, { status: 'frozen' })
  changed()
  expect(route.mock.results[2]?.value).toMatchObject({ route: { frozen: true } })
  expect(lookUp).toHaveBeenCalledTimes(2)
})
