import type { OtherRegions } from '@meridian/region'
import { EMPTY_KEY, homeRangeEnd, nodeId, rangeId, regionId } from '@meridian/topology'
import type { NodeRecord, Page } from '@meridian/topology'
import { packedSamples, pageSample, rangeSample } from '@meridian/topology/testing'
import { expect, test } from 'vitest'
import { standbyFactsOf } from './standby-facts.ts'
import type { StandbySources } from './standby-facts.ts'

const [US, EU] = [regionId('us'), regionId('eu')]
const ID = rangeId(1)

/** `abc de`: one shard on the nodes a, b and c, and one on d and e. */
function copyOn(text: string, change: Partial<Page> = {}): Page {
  const shards = text.split(' ').map((set) => ({ replicas: set.split('').map(nodeId) }))
  return pageSample(ID, shards, { role: 'standby', ...change })
}

/** Nodes a to f of a region, of which these are down. */
const nodes = (down: string): NodeRecord[] =>
  'abcdef'.split('').map(
    (id) =>
      ({
        nodeId: nodeId(id),
        status: down.includes(id) ? 'down' : 'up',
        duty: 'serving',
        capacity: 10,
      }) as NodeRecord,
  )

/** What a server of eu knows about a copy, in its own region or in us. */
function factsOf(region: typeof EU, page: Page | undefined, change: Partial<StandbySources> = {}) {
  const others = {
    standbyPages: () => (page === undefined ? [] : [{ region: US, page, addressOf: () => undefined }]),
    ageMs: () => 300,
  } satisfies Partial<OtherRegions>
  const pages = new Map(page === undefined ? [] : [[ID, { page }]]) as unknown as StandbySources['regionView']['pages']
  return standbyFactsOf(EU, {
    globalView: { range: () => rangeSample(1) },
    regionView: { pages },
    others,
    nodesOf: () => nodes(''),
    regionalAgeMs: () => 300,
    lagEntries: () => undefined,
    ...change,
  })(ID, region)
}

test.each<[string, Page | undefined, Partial<StandbySources>, object]>([
  ['all is well', copyOn('abc def'), {}, { hasPage: true }],
  ['there is none', undefined, {}, { hasPage: false }],
  ['it is of an older generation', copyOn('abc', { generation: 1n as Page['generation'] }), {}, { hasPage: false }],
  ['it lacks little', copyOn('abc'), { lagEntries: () => 1000n }, { hasPage: true, lagging: false }],
  ['it lacks much', copyOn('abc'), { lagEntries: () => 1001n }, { hasPage: true, lagging: true }],
  ['each shard has lost one node', copyOn('abc def'), { nodesOf: () => nodes('ad') }, { hasPage: true }],
  ['one shard has no quorum', copyOn('abc def'), { nodesOf: () => nodes('ab') }, { hasPage: true, stopped: 'some' }],
  ['no shard has a quorum', copyOn('abc abd'), { nodesOf: () => nodes('ab') }, { hasPage: true, stopped: 'all' }],
  ['its nodes are not known yet', copyOn('xyz'), { nodesOf: () => undefined }, { hasPage: true }],
  [
    'most nodes of the region are down',
    copyOn('abc'),
    { nodesOf: () => nodes('cdef') },
    { hasPage: true, strain: 'has less than half of its capacity' },
  ],
  [
    'the region tells nothing any more',
    copyOn('abc'),
    {
      others: {
        standbyPages: () => [{ region: US, page: copyOn('abc'), addressOf: () => undefined }],
        ageMs: () => 15_001,
      },
      regionalAgeMs: () => 15_001,
    },
    { hasPage: true, strain: 'has not reported for a while' },
  ],
])('a copy, when %s', (_, page, change, expected) => {
  expect(factsOf(EU, page, change), 'in the region of this server').toEqual(expected)
  expect(factsOf(US, page, change), 'in another region').toEqual(expected)
})

test('a takeover of many ranges reads the nodes once, and unpacks no page', () => {
  const shard = { replicas: ['a', 'b', 'c'].map(nodeId) }
  const { pages, unpacked } = packedSamples(8, [shard, shard], { role: 'standby' })
  let reads = 0
  const same = {
    *[Symbol.iterator]() {
      reads += 1
      yield* nodes('ab')
    },
  }
  for (const page of pages) expect(factsOf(US, page, { nodesOf: () => same })).toMatchObject({ stopped: 'all' })
  expect([reads, unpacked()]).toEqual([1, 0])
})

test.each([
  ['in step, and follows the range', { inStep: US }, true, undefined],
  ['in step, but does not follow the range yet', { inStep: US }, false, 'not known to get'],
  ['not in step', {}, true, 'the owner went on without'],
  ['not the one that commits wait for', { inStep: regionId('ap') }, true, 'commits wait only for ap'],
])('in synchronous mode, a standby that is %s', (_, record, isSteady, why) => {
  const facts = factsOf(US, copyOn('a'), {
    globalView: { range: () => rangeSample(1), synchronous: () => record },
    lagOf: () => ({ lagMs: 0, lagMsMax: 0, synchronous: true, isSteady }),
  })
  expect([facts.synchronous, facts.outOfStep]).toEqual([why === undefined, why && expect.stringContaining(why)])
})

test.each([
  ['a listed reader', {}, {}, {}, [true, true]],
  ['one that is leaving', { leaving: true }, {}, {}, [undefined, true]],
  ['one whose server has restarted', { boot: 'earlier' }, {}, {}, [undefined, true]],
  ['another region', { region: US }, {}, {}, [undefined, true]],
  ['a copy that does not follow the present generation', {}, { isSteady: false }, {}, [undefined, true]],
  ['an owner that is forced open', {}, { ownerForced: 'until noon' }, {}, [undefined, true]],
  ['a generation that the home has not vouched for', {}, {}, { generation: 5n }, [undefined, undefined]],
  ['a range with tenants', {}, {}, { end: EMPTY_KEY }, [undefined, undefined]],
])('who may take the global rows over: %s', (_, reader, lag, change, expected) => {
  const range = { ...rangeSample(1), start: EMPTY_KEY, end: homeRangeEnd('bigint'), generation: 4n, ...change }
  const record = { takeableGeneration: 4n, readers: [{ region: EU, boot: 'b', leaving: false, ...reader }] }
  const { isListedReader, hasNoBudget } = factsOf(EU, copyOn('abc'), {
    globalView: { range: () => range, readers: () => record },
    lagOf: () => ({ lagMs: 0, lagMsMax: 0, isSteady: true, globalRows: { missing: false, boot: 'b' }, ...lag }),
  })
  expect([isListedReader, hasNoBudget]).toEqual(expected)
})
