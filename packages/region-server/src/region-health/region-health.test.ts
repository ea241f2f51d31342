import { generation, incarnation, nodeId, rangeId } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { EU, sightOf, US } from '@meridian/global/testing'
import { rangeSample } from '@meridian/topology/testing'
import { canWrite, regionHealth } from './region-health.ts'
import type { OwnRegion, RegionFacts } from './region-health.ts'

/** One range for each time. */
const lasting = (...times: number[]) => times.map((leftMs) => ({ ranges: 1, waiting: 0, leftMs }))

const own: OwnRegion = {
  crowded: [],
  globalAgeMs: 400,
  regionalAgeMs: 300,
  stampRefusals: {},
  isConfined: false,
  leaseMs: 7500,
  hasStopped: false,
  moratoriumMs: 0,
  groups: [{ ranges: 2, waiting: 0, leftMs: 7500 }],
  hasController: true,
  nodesUp: 3,
  nodesDown: 0,
  missing: [],
  isBalancePaused: false,
  shardsLeaderless: 0,
  controller: undefined,
}

const facts = (change: Partial<RegionFacts> = {}): RegionFacts => ({
  region: US,
  displayName: 'US',
  sight: sightOf(US),
  drained: false,
  isRestoring: false,
  store: undefined,
  ranges: [rangeSample(1), rangeSample(2), rangeSample(3, { owner: EU, standbys: [US] })],
  lagOf: () => 40n,
  mapAgeMs: undefined,
  own,
  ...change,
})

describe("the health of the server's own region", () => {
  it('names the store that is full, what that stops and what to do, and lists nothing as working that needs the store', () => {
    const [storedBytes, quotaBytes] = [1800 * 2 ** 20, 2 ** 31]
    const told = (isFull: boolean) =>
      regionHealth(facts({ own: { ...own, crowded: [{ tier: 'global', storedBytes, quotaBytes, isFull }] } }))
    expect(told(true).impaired).toEqual([
      'the etcd of the global tier is FULL (1800 MiB of 2048 MiB): it takes no changes, renewals of leases included; a server tries to free space; if it stays so, raise etcd.global.quota in topology.yaml and restart its members one by one',
    ])
    expect(told(true).works).not.toContain('changes of owners and bounds')
    expect(told(false).impaired).toEqual([expect.stringContaining('nearly full (1800 MiB of 2048 MiB)')])
    expect(told(false).works).toContain('changes of owners and bounds')
  })

  it('names a database that is down in place of its effects, unless other nodes are down too', () => {
    const databases = [{ cause: { kind: 'database-down', text: 'the cause' }, isNodeDown: true }] as const
    const missing = [{ role: 'owner', shards: 1, wanted: 1, there: 0, copying: 0, stopped: 1 }]
    const impairedWith = (nodesDown: number) =>
      regionHealth(facts({ databases, own: { ...own, nodesDown, missing, shardsLeaderless: 1 } })).impaired
    expect(impairedWith(1)).toEqual(['the cause'])
    expect(impairedWith(2)).toEqual(expect.arrayContaining(['the cause', '2 of 5 nodes down']))
  })

  it('does not say that a range with an endless lease refuses writes', () => {
    const unleased = { ...own, leaseMs: 0, groups: [{ ranges: 2, waiting: 0, leftMs: 0 }] }
    const { works, impaired } = regionHealth(facts({ own: unleased, isEndless: (range) => range.rangeId === 1 }))
    expect(works).toContain('writes of 1 range with an endless lease, if the database has kept running')
    expect(impaired).toContain('writes of 1 range are refused: the region cannot prove its ownership')
  })

  const [WRITES, CHANGES, FAILOVER] = regionHealth(facts()).works
  const unrenewed = { ...sightOf(US), stillMs: 28_000 }
  it.each<[string, Partial<OwnRegion>, Partial<RegionFacts>, (string | undefined)[], RegExp]>([
    ['G gets no stamp', { stampRefusals: { global: 'late' } }, {}, [WRITES, FAILOVER], /changes no owners .*: late/],
    ['E gets no stamp', { stampRefusals: { regional: 'late' } }, {}, [WRITES, CHANGES], /replaces no leaders .*: late/],
    ['G answers, but shows no renewal', {}, { sight: unrenewed }, [WRITES, FAILOVER], /no renewal .* for 28.0 s/],
    ['E is silent', { regionalAgeMs: 7000 }, {}, [CHANGES], /regional tier has not answered/],
    ['there is no controller', { hasController: false }, {}, [CHANGES], /no controller/],
    ['all nodes are down', { nodesUp: 0, nodesDown: 3 }, {}, [CHANGES], /3 of 3 nodes down/],
    ['one node is left', { nodesUp: 1, nodesDown: 2 }, {}, [WRITES, CHANGES], /2 of 3 nodes down/],
    ['a backup is restored', { groups: lasting(0, 0) }, { isRestoring: true }, [FAILOVER], /being restored/],
    [
      'shards have no leader',
      { shardsLeaderless: 2 },
      {},
      [`${WRITES}, except shards without a leader`, CHANGES, FAILOVER],
      /2 shards without a leader/,
    ],
    [
      'the region is confined',
      { isConfined: true },
      {},
      [WRITES, 'changes of its own ranges, since the region is confined', FAILOVER],
      /^$/,
    ],
    [
      'making room failed',
      { crowded: [{ tier: 'regional', storedBytes: 2, quotaBytes: 2, isFull: true, failure: 'disk' }] },
      {},
      [CHANGES],
      /freeing space failed \(disk\)/,
    ],
  ])('claims only what still works when %s', (_, ofOwn, change, works, why) => {
    const told = regionHealth(facts({ ...change, own: { ...own, ...ofOwn } }))
    expect(told.works).toEqual(works)
    expect(told.impaired.join('\n')).toMatch(why)
  })

  it('does not count a range as served before its shards have leaders here', () => {
    const { works, impaired } = regionHealth(
      facts({ own: { ...own, groups: [{ ranges: 2, waiting: 1, leftMs: 7500 }] } }),
    )
    expect(works[0]).toBe('writes of 1 of 2 ranges, reads of 1')
    expect(impaired).toEqual(['1 range waiting for leaders after a change of owner or bounds'])
  })

  it('says that an operator failed it over, and that only an operator can return it', () => {
    const record = {
      term: 2n,
      counter: 9n,
      status: 'barred',
      leaseMs: 9000,
      bar: { reason: 'fire', poweredOff: true },
    } as const
    const sight = { verdict: 'gone', stillMs: 60_000, record } as const
    expect(regionHealth(facts({ sight })).impaired).toEqual([
      'an operator failed it over: it renews no lease until meridian region return',
    ])
  })

  it('names the ranges that were lost with its store, and what to do', () => {
    const lost = new Map([[rangeId(2), generation(4)]])
    const store = { incarnation: incarnation(2), state: 'established', id: 'b', lost, sinceWallMs: 1 } as const
    const { works, impaired } = regionHealth(facts({ store, own: { ...own, groups: lasting(7500) } }))
    expect(works[0]).toBe('writes of 1 of 1 range, reads of all')
    expect(impaired).toEqual([expect.stringMatching(/^1 range not opened.*cities\/k2.*mark-lost$/)])
  })

  it('lists everything as working when nothing is wrong', () => {
    expect(regionHealth(facts())).toEqual({
      region: 'us',
      displayName: 'US',
      status: 'live',
      term: 1n,
      counter: 40n,
      silentMs: 700n,
      drained: false,
      rangesOwned: 2,
      rangesFollowed: 1,
      lagEntries: 40n,
      lagRanges: 1,
      continuesMs: 7500n,
      continuesBy: 'lease',
      works: [
        'writes of 2 of 2 ranges, reads of all',
        'changes of owners and bounds',
        'failover of leaders inside the region',
      ],
      impaired: [],
    })
  })

  it('says what works without the global tier: writes until the lease or the budget ends, then reads', () => {
    const cut = { ...own, globalAgeMs: 8000 }
    expect(regionHealth(facts({ own: cut })).impaired).toEqual([
      'the global tier has not answered for 8.0 s: no range changes its owner or bounds',
    ])
    const bought = regionHealth(facts({ own: { ...cut, leaseMs: 0, groups: lasting(0, 500_000) } }))
    expect(bought.works).toContain('writes of 1 of 2 ranges, reads of 1')
    expect(bought).toMatchObject({ continuesMs: 0n, continuesBy: '' })
    const long = regionHealth(facts({ own: { ...cut, leaseMs: 1000, groups: lasting(500_000, 600_000) } }))
    expect(long).toMatchObject({ continuesMs: 500_000n, continuesBy: 'budget' })
    const still = regionHealth(
      facts({ own: { ...cut, leaseMs: 1000, moratoriumMs: 20_000, groups: lasting(20_000, 600_000) } }),
    )
    expect(still).toMatchObject({ continuesMs: 20_000n, continuesBy: 'moratorium' })
    expect(still.works).toContain('every region has promised to take nothing for 20.0 s')
    const over = regionHealth(facts({ own: { ...cut, leaseMs: 0, groups: lasting(0, 0) } }))
    expect(over.works).toEqual(['stale reads, within their bound', 'failover of leaders inside the region'])
    expect(over.impaired).toContain('writes of 2 ranges are refused: the region cannot prove its ownership')
  })

  it('says what fails without the regional tier, without a controller, and with nodes down', () => {
    expect(regionHealth(facts({ own: { ...own, regionalAgeMs: 7000 } })).impaired).toEqual([
      'the regional tier has not answered for 7.0 s: leaders do not change',
    ])
    const missing = [{ role: 'owner' as const, shards: 7, wanted: 3, there: 2, stopped: 0, copying: 1 }]
    const worn = { ...own, hasController: false, nodesUp: 2, nodesDown: 1, shardsLeaderless: 4, missing }
    expect(regionHealth(facts({ own: worn })).impaired).toEqual([
      'no controller is elected: leaders do not change',
      '4 shards without a leader',
      '1 of 3 nodes down',
      '7 shards: 3 replicas wanted, 2 there, 1 replica being copied',
    ])
  })

  it('tells of shards without a majority, and of standby copies that lack replicas', () => {
    const lacking = { shards: 5, wanted: 3, there: 1, stopped: 5, copying: 0 }
    const told = (role: 'owner' | 'standby', nodesUp: number) =>
      regionHealth(facts({ own: { ...own, nodesUp, missing: [{ ...lacking, role }] } }))
    expect(told('owner', 3).works[0]).toMatch(/, except 5 stopped shards$/)
    expect(told('owner', 3).impaired[0]).toMatch(/^5 shards stopped: no majority .* start their nodes/)
    expect(told('standby', 1).impaired).toEqual(['5 standby shards: 3 replicas wanted, 1 there; no other node is up'])
  })

  it('says that it gives its ranges up because it cannot write', () => {
    expect(regionHealth(facts({ own: { ...own, hasStopped: true } })).impaired).toEqual([
      'no shard has enough nodes that are up to write: the lease is not renewed, so that standbys take over',
    ])
  })

  it('says that balancing is paused', () => {
    expect(regionHealth(facts({ own: { ...own, isBalancePaused: true } })).impaired).toEqual([
      'balancing is paused: meridian rebalance us --resume',
    ])
  })

  it('says why the controller waits, and how far drains are', () => {
    const brake = { onMs: 100, silent: [nodeId('n1'), nodeId('n2')], nextInMs: 2500 }
    const down = [3000, 0, Infinity].map((replacedInMs, i) => ({ nodeId: nodeId(`d${i}`), held: 4, replacedInMs }))
    const drain = { nodeId: nodeId('n3'), duty: 'leaving' as const, led: 1, held: 7, indispensable: 2 }
    const slow = [{ nodeId: nodeId('n4'), evidence: 'its answer took 2.0 s' }]
    const told = regionHealth(facts({ own: { ...own, controller: { brake, drains: [drain], down, slow, hot: [] } } }))
    expect(told.works).toContain('n3 is leaving: it leads 1 shard and holds 7')
    expect(told.impaired).toEqual([
      'd0 is down: its 4 replicas move to other nodes in 3.0 s, as far as there are enough',
      'd1 is down: its 4 replicas move to other nodes, as far as there are enough',
      'd2 is down: its 4 replicas stay there, because half of the nodes are silent or down',
      'n4 is slow: its answer took 2.0 s',
      '2 nodes fell silent at once: none is declared dead for 2.5 s',
      '2 shards without a write quorum when n3 goes',
    ])
  })

  it('says which ranges are moving, and that the region is drained', () => {
    const ranges = [
      rangeSample(1, { status: 'moving' }),
      rangeSample(2, { status: 'frozen' }),
      rangeSample(3, { status: 'vacant' }),
    ]
    expect(regionHealth(facts({ isRestoring: true })).impaired).toContainEqual(
      expect.stringContaining('being restored'),
    )
    const told = regionHealth(facts({ ranges, drained: true }))
    expect(told.works).toContain('1 range on the way to another region, taking writes')
    expect(told.impaired).toEqual([
      '1 range taking no writes for a moment: changing owner',
      'drained: no range is given to it',
    ])
    expect(told.rangesOwned).toBe(3)
  })
})

describe('the health of another region', () => {
  const other = (change: Partial<RegionFacts> = {}) =>
    regionHealth(facts({ region: EU, sight: sightOf(EU), own: undefined, mapAgeMs: 600, ...change }))

  it('shows its last renewal and how long its lease lasts', () => {
    expect(other()).toMatchObject({
      continuesMs: 8300n,
      continuesBy: 'lease',
      works: ['its lease is renewed: it may write to 1 range'],
      impaired: [],
    })
    const manual = rangeSample(3, { owner: EU, standbys: [US], failover: 'manual', budgetMs: 600_000 })
    expect(other({ ranges: [manual] })).toMatchObject({ continuesMs: 599_300n, continuesBy: 'budget' })
  })

  it.each([
    ['late', 'live', 'its lease was not renewed for 5.0 s: no range is given to it', 4000n],
    ['overdue', 'live', 'its lease was not renewed for 5.0 s: its ranges may be taken', 4000n],
    ['silent', 'silent', 'its lease has expired: its ranges fail over to standbys', 0n],
    [
      'barred',
      'barred',
      'an operator failed it over: its ranges go to standbys when its lease has ended, in 4.4 s',
      0n,
    ],
    ['gone', 'barred', 'an operator failed it over: its ranges go to standbys', 0n],
  ] as const)('says that the region is %s', (verdict, status, text, continuesMs) => {
    const bar = status === 'barred' ? { bar: { reason: 'fire', poweredOff: false } } : {}
    const sight = { verdict, stillMs: 5000, record: { term: 2n, counter: 9n, status, leaseMs: 9000, ...bar } }
    expect(other({ sight })).toMatchObject({ status, impaired: [text], continuesMs })
  })

  it('says that nothing is known about the region', () => {
    expect(other({ sight: undefined, mapAgeMs: undefined })).toMatchObject({
      status: 'unknown',
      continuesMs: 0n,
      impaired: ['it never had a lease', 'its map was never heard of here'],
    })
    expect(other({ lagOf: () => undefined })).toMatchObject({ lagEntries: 0n, lagRanges: 0 })
    expect(other({ mapAgeMs: 12_000 }).impaired).toEqual(['its map was last heard of 12.0 s ago'])
  })
})

it.each([
  ['all is well', {}, true],
  ['one range has its budget left', { leaseMs: 0, groups: lasting(0, 500_000) }, true],
  ['every range has lost its lease', { leaseMs: 0, groups: lasting(0, 0) }, false],
  ['it owns nothing and has a lease', { groups: [] }, true],
  ['it owns nothing and has no lease', { leaseMs: 0, groups: [] }, false],
  ['the regional tier commits nothing', { regionalAgeMs: 7000 }, false],
  ['the global tier is away, and the lease lasts', { globalAgeMs: 7000 }, true],
  [
    'the regional store is full',
    { crowded: [{ tier: 'regional', storedBytes: 2, quotaBytes: 2, isFull: true }] },
    false,
  ],
  ['no node is up', { nodesUp: 0, nodesDown: 3 }, false],
] satisfies [string, Partial<OwnRegion>, boolean][])('whether a region can write when %s', (_, change, can) => {
  expect(canWrite({ ...own, ...change })).toBe(can)
})
