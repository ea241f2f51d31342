import type { SampledRoute } from '@meridian/history'
import { fromWireToken } from '@meridian/protocol'
import type { ReadResponse, WriteResponse } from '@meridian/protocol'
import { PackedRoute } from '@meridian/router'
import type { Route, Router } from '@meridian/router'
import { compareTokens, formatKey, formatToken } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { boundsOf, KEYSPACE, keysOf } from '../cluster/plan.ts'
import type { SimCluster } from '../cluster/sim-cluster.ts'
import type { Life } from '../kernel/process.ts'
import type { Answered } from '../net/network.ts'
import type { SimRecorder } from './sim-recorder.ts'

/**
 * After every change of a router's map, asks it for the keys of the workload and for the first key of each shard, where look-ups
 * err most easily. Call it after `recordFeed`, so that a sample follows its positions.
 */
export function recordRoutes(sim: SimCluster, router: Router, life: Life, recorder: SimRecorder): void {
  const bounds = sim.plans.map((_, at) => boundsOf(sim.profile, at))
  const keys = [...keysOf(sim.profile), ...bounds.flatMap(({ start, shards }) => [start, ...shards])]
  const last = new Map<Key, Route | undefined>()
  router.subscribe(() => {
    const changed: Record<string, SampledRoute | null> = {}
    for (const key of keys) {
      const result = router.route(KEYSPACE, key, new PackedRoute())
      const route = result.ok ? result.route : undefined
      if (last.has(key) && isSame(last.get(key), route)) continue
      last.set(key, route && copyOf(route))
      changed[formatKey(key)] = route === undefined ? null : sampleOf(sim, route)
    }
    recorder.by(life, { kind: 'route.sample', router: life.process.name, keyspace: KEYSPACE, changed })
  })
}

/** Records which newer route a refusal brings to a client. */
export function recordOffer({ life, method, response }: Answered, recorder: SimRecorder): void {
  if (method !== 'DataService/Read' && method !== 'DataService/Write') return
  // The codec of this method created it.
  const { outcome } = response as ReadResponse | WriteResponse
  const newest = outcome?.$case === 'refusal' ? outcome.value.newest : undefined
  if (newest === undefined) return
  const token = formatToken(fromWireToken(newest.token))
  recorder.by(life, { kind: 'route.offer', router: life.process.name, shard: newest.shardId, token })
}

/** A route may read its fields out of the map when they are asked for. */
function copyOf({ keyspace, region, rangeId, shardId, start, end, token, leader, address }: Route): Route {
  return { keyspace, region, rangeId, shardId, start, end, token, leader, address }
}

function isSame(a: Route | undefined, b: Route | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  return (
    a.leader === b.leader &&
    a.address === b.address &&
    a.region === b.region &&
    a.rangeId === b.rangeId &&
    a.shardId === b.shardId &&
    a.start === b.start &&
    a.end === b.end &&
    compareTokens(a.token, b.token) === 0
  )
}

function sampleOf({ network }: SimCluster, route: Route): SampledRoute {
  return {
    region: route.region,
    range: route.rangeId,
    shard: route.shardId,
    start: formatKey(route.start),
    end: formatKey(route.end),
    token: formatToken(route.token),
    leader: route.leader,
    reaches: network.processAt(route.address)?.name ?? '',
  }
}
