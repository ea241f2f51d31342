import {
  epoch,
  EMPTY_KEY,
  EVERY_KEY,
  generation,
  isMeridianError,
  keyOfText,
  keyspaceName,
  nodeEpoch,
  nodeId,
  RangeMap,
  rangeId,
  regionId,
  shardId,
} from '@meridian/topology'
import type { OpeningBounds, Page, RangeDescriptor, RangeId, ReplicaChange } from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import { expect, test } from 'vitest'
import { checkSameShards, checkShardBounds, shardToCut } from './shard-bounds.ts'
import type { BoundsParts } from './shard-bounds.ts'

const [eu, us] = [regionId('eu'), regionId('us')]
const keyspace = keyspaceName('cities')

/** A server of eu that sees range 1 over all keys. Its page has shards that start at '' and at each of `bounds`. */
function server(
  bounds: readonly string[],
  more: Partial<RangeDescriptor> = {},
  page: Partial<Page> = {},
  openings = new Map<RangeId, OpeningBounds>(),
): BoundsParts {
  const range = rangeSample(1, { keyspace, ...EVERY_KEY, owner: eu, generation: generation(2), ...more })
  const shards = ['', ...bounds].map((start, ordinal) => ({
    shardId: shardId(range.rangeId, ordinal),
    start: keyOfText(start),
    epoch: epoch(1),
    replicas: [nodeId('a')],
    status: 'leaderless' as const,
  }))
  const stored: Page = {
    ...range,
    role: 'owner',
    freeze: undefined,
    nextOrdinal: shards.length,
    shards,
    ...page,
  }
  return {
    region: eu,
    globalView: { ranges: RangeMap.empty.apply([range]), openings },
    regionView: { pages: new Map([[range.rangeId, { page: stored }]]) },
  }
}

/** The same server. Node a leads every shard. */
function led(parts: BoundsParts, change?: ReplicaChange): BoundsParts {
  const pages = [...parts.regionView.pages].map(([id, { page }]) => {
    const leader = { status: 'assigned', leader: nodeId('a'), leaderNodeEpoch: nodeEpoch(1) } as const
    const shards = page.shards.map((shard) => ({ ...shard, ...leader, ...(change && { change }) }))
    return [id, { page: { ...page, shards } }] as const
  })
  return { ...parts, regionView: { pages: new Map(pages) } }
}

const refusal = (parts: BoundsParts, at: string): string =>
  refusalOf(() => checkShardBounds(parts, keyspace, [keyOfText(at)]))

function refusalOf(check: () => void): string {
  try {
    check()
    return 'none'
  } catch (error) {
    if (!isMeridianError(error)) throw error
    return `${error.code}: ${error.message}`
  }
}

test('a range can be split at the bounds of its shards', () => {
  expect(refusal(server(['g', 'p']), 'g')).toBe('none')
  expect(refusal(server(['g', 'p']), 'p')).toBe('none')
})

test.each([
  ['inside a shard', server(['g', 'p']), 'h', /^SPLIT_NOT_AT_SHARD_BOUND: .* at h: its shards meet at g, p$/],
  ['if it has one shard', server([]), 'h', /^SPLIT_NOT_AT_SHARD_BOUND: .* one shard, and this would cut it$/],
  [
    'inside one of many shards',
    server(Array.from({ length: 20 }, (_, index) => `k${String(index).padStart(2, '0')}`)),
    'k10x',
    /^SPLIT_NOT_AT_SHARD_BOUND: .* of its 20 shard bounds the nearest are k07, k08, k09, k10, k11, k12, k13, k14$/,
  ],
  ['if another region owns it', server(['g'], { owner: us }), 'g', /^NOT_OWNER_REGION: /],
  [
    'if its page has another generation',
    server(['g'], { generation: generation(3) }, { generation: generation(2) }),
    'g',
    /^NOT_SERVING: /,
  ],
  ['if this region is only a standby', server(['g'], {}, { role: 'standby' }), 'g', /^NOT_SERVING: /],
])('a range cannot be split %s, and the error says why', (_, parts, at, expected) => {
  expect(refusal(parts, at)).toMatch(expected)
})

test('a vacant range can be split at any key, in any region', () => {
  expect(refusal(server([], { status: 'vacant', owner: us }), 'h')).toBe('none')
})

test.each<[string, BoundsParts, string, RegExp]>([
  ['inside a shard that has a leader', led(server(['g'])), 'h', /^none$/],
  ['that has no leader', server(['g']), 'h', /^NOT_SERVING: shard 1\.1 has no leader/],
  ['of which a replica is moving', led(server(['g']), { kind: 'joining', node: nodeId('b') }), 'h', /^RANGE_BUSY: /],
  ['where it starts', led(server(['g'])), 'g', /^INVALID_ARGUMENT: shard 1\.1 starts at g already$/],
  ['of a vacant range', server([], { status: 'vacant' }), 'h', /^RANGE_NOT_ACTIVE: /],
  ['of a range that is being transferred', led(server(['g'], { status: 'moving' })), 'h', /^RANGE_BUSY: /],
  ['of another region', server(['g'], { owner: us }), 'h', /^NOT_OWNER_REGION: /],
])('a shard can be cut or not: %s', (_, parts, at, expected) => {
  const cut = () => shardToCut(parts, keyspace, keyOfText(at))
  expect(refusalOf(cut)).toMatch(expected)
})

test.each<[string, BoundsParts, string[], RegExp]>([
  ['open with the same shards', server(['g', 'p']), ['g', 'p'], /^none$/],
  [
    'open with other shards',
    server(['g', 'p']),
    ['g'],
    /^RANGE_NOT_VACANT: .* opened with 3 shards that meet at g, p;/,
  ],
  ['being opened with the same shards', opening([keyOfText('g')]), ['g'], /^none$/],
  ['being opened with other shards', opening([]), ['g'], /^RANGE_NOT_VACANT: .* is being opened with one shard;/],
  ['being opened with unreadable bounds', opening('unreadable'), ['g'], /^RANGE_BUSY: /],
  ['not open', server([], {}, { generation: generation(1) }), ['g'], /^none$/],
])('the shard bounds are checked when a range is opened that is %s', (_, parts, bounds, expected) => {
  const range = parts.globalView.ranges.get(keyspace, EMPTY_KEY)
  if (range === undefined) throw new Error('no range')
  expect(refusalOf(() => checkSameShards(parts, range, bounds.map(keyOfText)))).toMatch(expected)
})

/** A server without a page yet. G has these shard bounds for the opening. */
function opening(bounds: OpeningBounds): BoundsParts {
  return server([], {}, { generation: generation(1) }, new Map([[rangeId(1), bounds]]))
}
