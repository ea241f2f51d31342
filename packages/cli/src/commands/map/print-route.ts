import type { MeridianClient } from '@meridian/client'
import { formatBound, formatBounds, formatKey, formatToken } from '@meridian/topology'
import { formatShortMs } from '../../print/duration.ts'
import type { KeyPath } from '../../input/key-path.ts'
import { printable } from '../../print/printable.ts'
import { endJson } from '../../print/ranges.ts'

export type RouteFound = Extract<ReturnType<MeridianClient['router']['route']>, { ok: true }>['route']

/** Time of the first lookup, with cold caches, and the mean of many more. */
export interface LookupTime {
  readonly firstMs: number
  readonly meanMs: number
  readonly lookups: number
}

export function routeJson(path: KeyPath, route: RouteFound, time: LookupTime) {
  return {
    keyspace: path.keyspace,
    key: formatKey(path.key),
    region: route.region,
    rangeId: route.rangeId,
    shardId: route.shardId,
    start: formatKey(route.start),
    end: endJson(route.end),
    token: { generation: route.token.generation, epoch: route.token.epoch },
    leader: route.leader,
    address: route.address,
    ...(route.clientAddress !== undefined && { clientAddress: route.clientAddress }),
    ...(route.frozen === true && { frozen: true }),
    lookup: { firstMs: time.firstMs, meanMs: time.meanMs, lookups: time.lookups },
  }
}

export function routeLines(path: KeyPath, route: RouteFound, time: LookupTime): string[] {
  return [
    `key      ${path.keyspace}/${formatBound(path, path.key)}`,
    `region   ${route.region}`,
    `range    ${route.rangeId}`,
    `shard    ${route.shardId} ${formatBounds({ ...path, start: route.start, end: route.end })}`,
    `leader   ${route.leader} at ${printable(route.address)}`,
    ...(route.clientAddress === undefined ? [] : [`database ${printable(route.clientAddress)}`]),
    `token    ${formatToken(route.token)}${route.frozen === true ? ', frozen' : ''}`,
    `lookup   ${formatShortMs(time.firstMs)} for the first, ${formatShortMs(time.meanMs)} on average for ${time.lookups} more`,
  ]
}
