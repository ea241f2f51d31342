import { encodeRegionLease } from '@meridian/global'
import type { StoreRecord } from '@meridian/store'
import { nodeId, regionId } from '@meridian/topology'
import type { NodeRecord } from '@meridian/topology'
import { pageSample, rangeSample } from '@meridian/topology/testing'
import { expect, test } from 'vitest'
import type { LogPosition } from './range-loads.ts'
import { freshnessAfter, standbyLags } from './standby-lag.ts'
import type { Freshness } from './standby-lag.ts'

const EU = regionId('eu')
const range = rangeSample(1)
const page = pageSample(1, [{ replicas: [nodeId('db')] }], { generation: range.generation })
const shardId = page.shards[0]?.shardId ?? expect.unreachable()

/** Second of the question; what the standby answers, a number being seconds behind; the owner's commit index. Undefined: silence. */
type Round = readonly [atS: number, standby: number | Partial<LogPosition> | undefined, commitIndex?: bigint]

interface Owner {
  /** Second of its last renewal. */
  readonly renewedS?: number
  readonly lives?: boolean
  readonly downSinceS?: number
  readonly leaseS?: number
  readonly budgetS?: number
  /** Second at which it was declared silent, in a cluster with the moratorium. */
  readonly endedS?: number
}

function lagS(
  rounds: readonly Round[],
  { renewedS, lives = false, downSinceS, leaseS = 9, budgetS = 0, endedS }: Owner,
  field: 'lagMs' | 'lagMsMax' | 'lossMsMax' = 'lagMs',
): number | undefined {
  const places = {
    generation: range.generation,
    shards: [{ shardId, leader: 'us', standbys: new Map([[EU, ['eu']]]) }],
  }
  let known: Freshness | undefined
  for (const [atS, standby, commitIndex] of rounds) {
    const heard = new Map<string, Map<string, LogPosition>>()
    const tell = (address: string, told: Partial<LogPosition>) =>
      heard.set(address, new Map([[shardId, { shardId, lastIndex: 1n, commitIndex: 1n, ...told }]]))
    if (standby !== undefined) tell('eu', typeof standby === 'number' ? { behindMs: standby * 1000 } : standby)
    if (commitIndex !== undefined) tell('us', { commitIndex })
    known = freshnessAfter(known, places, heard, atS * 1000)
  }
  const renewal = renewedS === undefined ? {} : { renewedWallMs: renewedS * 1000 }
  const value = encodeRegionLease({
    term: 1n,
    counter: 1n,
    status: lives ? 'live' : 'silent',
    leaseMs: leaseS * 1000,
    ...(endedS !== undefined && { endedWallMs: endedS * 1000 }),
    ...renewal,
  })
  const node = { nodeId: nodeId('db'), ...(downSinceS !== undefined && { downSinceMs: downSinceS * 1000 }) }
  const lag = standbyLags({
    globalView: {
      record: (key) => ({ key, value }) as StoreRecord,
      settings: {
        regionLeaseMs: 9000,
        nodeLeaseMs: 6000,
        maxClockOffsetMs: 500,
        moratorium: endedS !== undefined,
        earlier: [],
      },
      budgetHolds: new Map(),
    },
    wallMs: () => 160_000,
    freshness: () => known,
    ownerPage: () => page,
    nodesOf: () => [node as NodeRecord],
  })({ ...range, failover: 'manual', budgetMs: budgetS * 1000 }, EU)
  return lag && lag[field] / 1000
}

test.each<[string, readonly Round[], Owner, number | undefined]>([
  ['the wait for the lease is no lag', [[110, 10]], { renewedS: 100 }, 0],
  ['nor is an hour without an owner, for a server that has just started', [[3700, 3602]], { renewedS: 100 }, 2],
  ['a stream that stalled before the loss', [[110, 70]], { renewedS: 100 }, 60],
  [
    'a takeover does not trust an old report',
    [
      [40, 0],
      [110, undefined],
    ],
    { renewedS: 100 },
    60,
  ],
  ['while the owner lives, the age of a report is no lag', [[96, 1]], { renewedS: 100, lives: true }, 1],
  [
    'a standby that catches up after the loss',
    [
      [105, 60],
      [110, 10],
    ],
    { renewedS: 100 },
    0,
  ],
  [
    'an owner that writes on without renewals',
    [
      [100, 0, 1n],
      [150, 50, 2n],
      [155, 55, 3n],
    ],
    { renewedS: 100 },
    50,
  ],
  [
    'an owner that answers and writes no more',
    [
      [100, 0, 1n],
      [150, 50, 1n],
      [155, 55, 1n],
    ],
    { renewedS: 100 },
    0,
  ],
  ['a region that renews after its database has died', [[170, 70]], { renewedS: 166, downSinceS: 106 }, 6],
  [
    'a standby that copies again',
    [
      [100, 0],
      [110, { installing: true, behindMs: 0 }],
    ],
    { renewedS: 100 },
    undefined,
  ],
  ['a standby that tells no number', [[110, { behindMs: Number.NaN }]], { renewedS: 100 }, undefined],
  ['a lease without a time', [[110, 10]], {}, undefined],
])('lag: %s', (_, rounds, owner, expected) => {
  expect(lagS(rounds, owner)).toBe(expected)
})

test('a report counts what the owner may have written after its last renewal', () => {
  expect(lagS([[102, 1]], { renewedS: 100, lives: true }, 'lagMsMax')).toBe(1)
  expect(lagS([[160, 59]], { renewedS: 100 }, 'lagMsMax')).toBe(8)
})

test.each<[string, Owner, number]>([
  ['its lease', { renewedS: 100 }, 11],
  ['a planned stop', { renewedS: 100, leaseS: 120 }, 122],
  ['its budget', { renewedS: 100, budgetS: 300 }, 302],
  ['a moratorium', { renewedS: 100, endedS: 150 }, 52],
  ['the lease of a database that died long before its region gave up', { renewedS: 150, downSinceS: 105 }, 16],
])('the bound of a loss counts beyond the last report of the standby, to the end of %s', (_, owner, lossS) => {
  expect(lagS([[100, 1]], owner, 'lossMsMax')).toBe(lossS)
})

test('an owner counts as forced open until its standby says otherwise', () => {
  const shards = [{ shardId, leader: undefined, standbys: new Map([[EU, ['eu']]]) }]
  let known: Freshness | undefined
  const seen = [{ ownerForced: 'open' }, undefined, {}].map((told) => {
    const position = { shardId, lastIndex: 1n, commitIndex: 1n, behindMs: 0, ...told }
    const heard = new Map(told ? [['eu', new Map([[shardId, position]])]] : [])
    known = freshnessAfter(known, { generation: range.generation, shards }, heard, 0)
    return known.copies.get(EU)?.ownerForced
  })
  expect(seen).toEqual(['open', 'open', undefined])
})

test('a copy keeps its position while it is silent, and streams only while its owner answers', () => {
  const shards = [{ shardId, leader: 'us', standbys: new Map([[EU, ['eu']]]) }]
  const position = { shardId, lastIndex: 7n, lastToken: { generation: 2n }, commitIndex: 7n, behindMs: 0 }
  let known: Freshness | undefined
  const seen = [['us', 'eu'], ['us'], ['eu']].map((answering) => {
    const heard = new Map(answering.map((address) => [address, new Map([[shardId, position]])]))
    known = freshnessAfter(known, { generation: range.generation, shards }, heard, 0)
    return known.copies.get(EU)?.position
  })
  expect(seen).toEqual([true, false, false].map((isStreaming) => ({ generation: 2n, index: 7n, isStreaming })))
})
