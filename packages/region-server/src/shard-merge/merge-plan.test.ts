import { epoch, keyOfText, keyspaceName, nodeId, RangeMap, regionId, shardId } from '@meridian/topology'
import type { Page, RangeDescriptor } from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import { expect, it } from 'vitest'
import { planMerge } from './merge-plan.ts'

const keyspace = keyspaceName('cities')
const region = regionId('eu')

/** @param layout starts of shards, with `|` between ranges @param more of the last range */
function planAtM(layout: string, more: Partial<RangeDescriptor> = {}) {
  const starts = layout.split('|').map((range) => range.split(',').map(keyOfText))
  const ranges = starts.map((own, at) => {
    const keys = { start: own[0] ?? keyOfText(''), end: starts[at + 1]?.[0] ?? keyOfText('') }
    return rangeSample(at + 1, {
      keyspace,
      owner: region,
      status: 'active',
      standbys: [],
      ...keys,
      ...(keys.end === '' && more),
    })
  })
  const pages = ranges.map((range, at): Page => {
    const facts = { epoch: epoch(1), replicas: [nodeId('a')], status: 'leaderless' } as const
    const shards = (starts[at] ?? []).map((start, ordinal) => ({
      ...facts,
      start,
      shardId: shardId(range.rangeId, ordinal),
    }))
    return { ...range, role: 'owner', freeze: undefined, nextOrdinal: shards.length, shards }
  })
  const globalView = { ranges: RangeMap.empty.apply(ranges), openings: new Map() }
  const regionView = { pages: new Map(pages.map((page) => [page.rangeId, { page }])) }
  return planMerge({ region, globalView, regionView }, keyspace, keyOfText('m'))
}

it('brings the two shards into a range of their own, step by step', () => {
  for (const layout of [',g,m,t', ',g|m,t'])
    expect(planAtM(layout).regroup).toMatchObject({ kind: 'split', at: ['g', 't'] })
  expect(planAtM('|g|m|t').regroup).toMatchObject({ kind: 'merge', at: 'm' })
  expect(planAtM('|g,m|t')).toMatchObject({ regroup: undefined, left: { end: 'm' }, right: { end: 't' } })
  expect(planAtM('|g|t')).toMatchObject({ regroup: undefined, left: undefined })
})

it.each<[string, Partial<RangeDescriptor>]>([
  ['belong to eu and us', { owner: regionId('us') }],
  ['different standby regions', { standbys: [regionId('us')] }],
  ['different replication policies', { replicas: 5 }],
  ['different failover policies', { failover: 'manual' }],
  ['is vacant', { status: 'vacant' }],
  ['is moving', { status: 'moving' }],
])('refuses before the first change: %s', (why, more) => {
  expect(() => planAtM(',g|m,t', more)).toThrow(why)
})
