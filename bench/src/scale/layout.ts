import {
  EMPTY_KEY,
  epoch,
  generation,
  keyOfText,
  keyspaceName,
  nodeEpoch,
  nodeId,
  rangeId,
  shardId,
  SHARDS_PER_PAGE_MAX,
  zoneId,
} from '@meridian/topology'
import type { Key, NodeRecord, Page, RangeDescriptor, RegionId, Shard } from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'

export const ZONES = ['a', 'b', 'c']
export const KEYSPACE = keyspaceName('orders')
/** Shards in a row that have the same replicas. So a page names 24 nodes, as those do that the controller lays out. */
const RUN = 64

/** The first key of shard `index`: 33 bytes. */
export function startOf(index: number): Key {
  const tail = (Math.imul(index, 0x9e3779b1) >>> 0).toString(16).padStart(8, '0')
  const [tenant, order] = [String(index >> 6).padStart(6, '0'), String(index & 63).padStart(4, '0')]
  return index === 0 ? EMPTY_KEY : keyOfText(`tenant/${tenant}/orders/${order}${tail}`)
}

/** Nodes that have registered once. */
export const nodeRecordsOf = (count: number, region: RegionId): NodeRecord[] =>
  Array.from({ length: count }, (_, place) => ({
    nodeId: nodeId(`n${place}`),
    region,
    zone: zoneId(ZONES[place % ZONES.length] ?? ''),
    address: `n${place}.simulated:7000`,
    capacity: 100,
    nodeEpoch: nodeEpoch(1),
    status: 'up',
    duty: 'serving',
  }))

export const rangeOf = (page: Page, owner: RegionId): RangeDescriptor =>
  rangeSample(page.rangeId, {
    keyspace: page.keyspace,
    start: page.start,
    end: page.end,
    generation: page.generation,
    owner,
    standbys: [],
  })

/** Pages in which every shard has a replica in each zone, and all nodes have about as many replicas and leaders. */
export function* pagesOf(
  shards: number,
  nodes: readonly Pick<NodeRecord, 'nodeId' | 'nodeEpoch'>[],
  perPage: number = SHARDS_PER_PAGE_MAX,
): Generator<Page> {
  const groups = Math.floor(nodes.length / ZONES.length)
  // The shards behind the last whole round of runs are shared evenly.
  const whole = shards - (shards % (RUN * groups))
  const groupOf = (index: number): number =>
    Math.floor(index < whole ? (index / RUN) % groups : ((index - whole) * groups) / (shards - whole))
  for (let first = 0; first < shards; first += perPage) {
    const id = rangeId(1 + first / perPage)
    const length = Math.min(perPage, shards - first)
    const shardOf = (_: unknown, ordinal: number): Shard => {
      const at = ZONES.length * groupOf(first + ordinal)
      const leader = nodes[at + ((first + ordinal) % ZONES.length)]
      if (leader === undefined) throw new Error('assertion: a group without nodes')
      const replicas = nodes.slice(at, at + ZONES.length).map((node) => node.nodeId)
      return {
        shardId: shardId(id, ordinal),
        start: startOf(first + ordinal),
        epoch: epoch(1),
        replicas,
        status: 'assigned',
        leader: leader.nodeId,
        leaderNodeEpoch: leader.nodeEpoch,
      }
    }
    const [start, end] = [startOf(first), first + length === shards ? EMPTY_KEY : startOf(first + length)]
    yield {
      rangeId: id,
      keyspace: KEYSPACE,
      role: 'owner',
      generation: generation(1),
      freeze: undefined,
      start,
      end,
      nextOrdinal: length,
      shards: Array.from({ length }, shardOf),
    }
  }
}
