import type { ClusterNode, ClusterShard } from '@meridian/protocol'
import { factsOf, hostOf, keyBytes, nodeId, packedOf, rangeIsOpen, shardCreatedMs, zoneId } from '@meridian/topology'
import type { ExpectedNode, Key, NodeRecord, RegionId } from '@meridian/topology'
import { badField, optionalField } from '../request-fields.ts'
import { namedRanges, namedRegion } from './cluster-parts.ts'
import type { ClusterHandlers, ClusterParts } from './cluster-parts.ts'

const PAGE_SIZE_DEFAULT = 100
const PAGE_SIZE_MAX = 1000

const STATUSES = [
  'HEALTHY',
  'UNHEALTHY',
  'PENDING',
  'DRAINING',
  'DECOMMISSIONING',
  'DECOMMISSIONED',
  'UNKNOWN',
] as const

function statusOf(node: ExpectedNode | NodeRecord, isSilent: boolean): (typeof STATUSES)[number] {
  if ('duty' in node && node.duty === 'decommissioned') return 'DECOMMISSIONED'
  if (isSilent) return 'UNKNOWN'
  if (!('duty' in node)) return 'PENDING'
  if (node.duty === 'leaving') return 'DECOMMISSIONING'
  if (node.status === 'down') return 'UNHEALTHY'
  return node.duty === 'draining' ? 'DRAINING' : 'HEALTHY'
}

/** A token names the place at which the next page begins, so changes between two pages make no item appear twice. */
type Place = readonly [group: string, item: string]

const tokenOf = (list: string, place: Place): string =>
  Buffer.from([list, ...place].join('/'), 'latin1').toString('base64url')

function placeOf(list: string, token: string): Place {
  if (token === '') return ['', '']
  const [, named, group, item] =
    /^(\w+)\/([a-z0-9-]+)\/(.*)$/s.exec(Buffer.from(token, 'base64url').toString('latin1')) ?? []
  if (named === list && group !== undefined && item !== undefined) return [group, item]
  throw badField('page_token', 'it is not the next_page_token of an answer of this list')
}

const sizeOf = (pageSize: number): number => Math.min(pageSize || PAGE_SIZE_DEFAULT, PAGE_SIZE_MAX)

export function listHandlers(parts: () => ClusterParts): ClusterHandlers<'listNodes' | 'listShards'> {
  return {
    listNodes: (request) =>
      Promise.try(() => {
        const server = parts()
        const { inventory } = server
        const zone = optionalField('zone', request.zone, zoneId)
        if (request.status !== '' && !STATUSES.some((each) => each === request.status))
          throw badField('status', `it is one of ${STATUSES.join(', ')}`)
        const [fromRegion, fromNode] = placeOf('nodes', request.pageToken)
        const regions = regionsOf(server, request.region)
        const silentRegions = regions.filter((region) => inventory.isSilent(region))
        const all = regions.flatMap((region) =>
          [...inventory.nodes(region), ...inventory.pending(region)]
            .map((node) => ({ region, node, status: statusOf(node, silentRegions.includes(region)) }))
            .filter(({ node, status }) => node.zone === (zone ?? node.zone) && status === (request.status || status))
            .toSorted((a, b) => (a.node.nodeId < b.node.nodeId ? -1 : 1)),
        )
        const left = all.filter(({ region, node }) =>
          region === fromRegion ? node.nodeId >= fromNode : region > fromRegion,
        )
        const size = sizeOf(request.pageSize)
        const nodes = left.slice(0, size).map(({ region, node, status }): ClusterNode => {
          const { held, led } = inventory.holdings(region, node.nodeId)
          const host = hostOf(node.address)
          const port = Number(node.address.slice(host.length + 1))
          return { nodeId: node.nodeId, host, status, shards: held, shardsLed: led, port, region, zone: node.zone }
        })
        const next = left[size]
        const nextPageToken = next === undefined ? '' : tokenOf('nodes', [next.region, next.node.nodeId])
        return { nodes, nextPageToken, totalSize: all.length, silentRegions }
      }),

    listShards: (request) =>
      Promise.try(() => {
        const server = parts()
        const { inventory } = server
        const node = optionalField('node_id', request.nodeId, nodeId)
        const [fromKeyspace, fromKey] = placeOf('shards', request.pageToken)
        const regions = regionsOf(server, request.region)
        const silentRegions = regions.filter((region) => inventory.isSilent(region))
        const answer = { shards: [] as ClusterShard[], nextPageToken: '', silentRegions, rangesUnknown: 0 }
        for (const range of namedRanges(server, request.keyspace)) {
          const { keyspace, owner: region } = range
          const from = (keyspace === fromKeyspace && fromKey > range.start ? fromKey : range.start) as Key
          const isPast = keyspace < fromKeyspace || (range.end !== '' && range.end <= from)
          if (isPast || !rangeIsOpen(range) || !regions.includes(region)) continue
          const page = inventory.page(range)
          if (page === undefined) answer.rangesUnknown += 1
          if (page === undefined || (node !== undefined && !factsOf(page).held.has(node))) continue
          const packed = packedOf(page)
          for (let index = packed.find(from); index < packed.count; index += 1) {
            const shard = packed.shard(index)
            if (node !== undefined && !shard.replicas.includes(node)) continue
            if (answer.shards.length === sizeOf(request.pageSize))
              return { ...answer, nextPageToken: tokenOf('shards', [keyspace, shard.start]) }
            answer.shards.push({
              shardId: shard.shardId,
              leader: shard.status === 'assigned' ? shard.leader : '',
              replicas: [...shard.replicas],
              region,
              keyspace,
              start: Buffer.from(keyBytes(shard.start)),
              end: Buffer.from(keyBytes(packed.endOf(index))),
              createdWallMs: shardCreatedMs(range, shard.shardId),
            })
          }
        }
        return answer
      }),
  }
}

function regionsOf(server: ClusterParts, text: string): RegionId[] {
  const region = namedRegion(server, text)
  return region === undefined ? server.inventory.regions().toSorted() : [region]
}
