import { nodeId } from '@meridian/topology'
import type { NodeRecord, RangeDescriptor, RangeId } from '@meridian/topology'
import { pageSample, rangeSample } from '@meridian/topology/testing'
import { expect, test } from 'vitest'
import { hasStopped, STOPPED_MS_MAX } from './stopped-region.ts'
import type { RegionSources } from './stopped-region.ts'

const NOW_MS = 1_000_000
const US = rangeSample(1).owner

/** `a b- c-`: nodes of which b and c are down for as long as the region waits; `c~`: 1 ms less; `c!`: no time is noted yet. */
const nodes = (text: string): NodeRecord[] =>
  text.split(' ').map((each) => {
    const downSinceMs = NOW_MS - (each.endsWith('~') ? STOPPED_MS_MAX - 1 : STOPPED_MS_MAX)
    const time = each.endsWith('!') ? {} : { downSinceMs }
    const state = each.length === 1 ? { status: 'up' } : { status: 'down', ...time }
    return { nodeId: nodeId(each.slice(0, 1)), ...state } as NodeRecord
  })

/** One shard of each range, on these nodes. `abd|abc`: it changes from the second set. */
function pages(on: Readonly<Record<number, string>>): RegionSources['pages'] {
  const stored = new Map(
    Object.entries(on).map(([id, sets]) => {
      const range = Number(id) as RangeId
      const [replicas = [], prior] = sets.split('|').map((set) => set.split('').map(nodeId))
      return [range, { page: pageSample(range, [{ replicas, ...(prior && { change: { kind: 'joint', prior } }) }]) }]
    }),
  )
  return stored as unknown as RegionSources['pages']
}

const followed = rangeSample(1)
const other = rangeSample(2)
const manual = rangeSample(2, { failover: 'manual' })
const alone = rangeSample(1, { standbys: [] })

test.each<[boolean, string, RangeDescriptor[], string, Record<number, string>]>([
  [true, 'all nodes are down', [followed, other], 'a- b- c-', { 1: 'abc', 2: 'abc' }],
  [true, 'no shard has a quorum', [followed, manual], 'a b- c-', { 1: 'abc', 2: 'abc' }],
  [true, 'an earlier set has no quorum', [followed], 'a b- c- d', { 1: 'abd|abc' }],
  [false, 'all nodes are up', [followed], 'a b c', { 1: 'abc' }],
  [false, 'one node is down', [followed], 'a b c-', { 1: 'abc' }],
  [false, 'the last node has only just died', [followed], 'a- b- c~', { 1: 'abc' }],
  [false, 'the last node has died at this moment', [followed], 'a- b- c!', { 1: 'abc' }],
  [false, 'one range can still be written', [followed, other], 'a b- c- d e', { 1: 'abc', 2: 'ade' }],
  [true, 'only a person may take a range over', [manual], 'a- b- c-', { 2: 'abc' }],
  [false, 'nobody can take a range over', [alone], 'a- b- c-', { 1: 'abc' }],
  [false, 'it owns nothing', [rangeSample(1, { owner: rangeSample(1).standbys[0] ?? US, standbys: [US] })], 'a-', {}],
  [false, 'its range is vacant', [rangeSample(1, { status: 'vacant' })], 'a- b- c-', {}],
  [false, 'a range has only just come', [followed, other], 'a- b- c-', { 1: 'abc' }],
])('gives its ranges up: %s, when %s', (expected, _, ranges, state, on) => {
  expect(hasStopped({ region: US, ranges, pages: pages(on), nodes: nodes(state), wallMs: NOW_MS })).toBe(expected)
})

test('keeps its ranges after a start, however long its nodes were down before', () => {
  const region = {
    region: US,
    ranges: [followed],
    pages: pages({ 1: 'abc' }),
    nodes: nodes('a- b- c-'),
    wallMs: NOW_MS,
  }
  expect(hasStopped({ ...region, startedWallMs: NOW_MS - STOPPED_MS_MAX + 1 })).toBe(false)
  expect(hasStopped({ ...region, startedWallMs: NOW_MS - STOPPED_MS_MAX })).toBe(true)
})

test.each([
  [5000, 4999, false],
  [5000, 5000, true],
  [Infinity, NOW_MS, false],
])('with a wait of %d ms, a database that is down for %d ms is given up: %s', (failoverAfterMs, downMs, expected) => {
  const down = nodes('a-').map((node) => ({ ...node, downSinceMs: NOW_MS - downMs }))
  const region = { region: US, ranges: [followed], pages: pages({ 1: 'a' }), nodes: down, wallMs: NOW_MS }
  expect(hasStopped({ ...region, failoverAfterMs })).toBe(expected)
})
