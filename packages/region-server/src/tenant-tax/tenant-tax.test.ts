import type { ReadUsageResponse, ReportUsageRequest, TaxWorld, UsageRow } from '@meridian/protocol'
import { countsOf, usageOf } from '@meridian/tax'
import type { Usage } from '@meridian/tax'
import { describe, expect, it } from 'vitest'
import { withGaps } from './gather-usage.ts'
import { pointsOf } from './points.ts'
import { priceTenants } from './price-tenants.ts'
import { RegionUsage } from './region-usage.ts'

const row = (tenant: string | undefined, owner: string, usage: Partial<Usage>, isRest = false): UsageRow => {
  return { tenant, isRest, owner, counts: countsOf({ ...usageOf(), transactions: 1, ...usage }), estimated: false }
}
const WORLD: TaxWorld = {
  home: 'us',
  databases: [
    { region: 'eu', synchronousStandby: 'us', standbyMs: 70, readersMs: 70 },
    { region: 'us', synchronousStandby: '', standbyMs: 0, readersMs: 70 },
  ],
  distances: [
    { source: 'eu', target: 'us', rttMs: 70 },
    { source: 'us', target: 'eu', rttMs: 70 },
  ],
}

describe('what a server knows of its proxies', () => {
  type Sent = [atS: number, more: Partial<ReportUsageRequest>]
  const REPORT = { keyspace: 'shop', proxy: 'p', run: 'a', sequence: 1, fromAgoMs: 2000, toAgoMs: 0, proxies: 1 }
  it.each<[string, Sent[], number, number, string[]]>([
    ['nothing', [], 9, 0, ['no proxy has reported 0-9 ongoing']],
    [
      'all reports',
      [
        [4, {}],
        [6, { sequence: 2 }],
      ],
      9,
      2,
      [],
    ],
    [
      'a repeated report',
      [
        [4, {}],
        [5, {}],
      ],
      9,
      1,
      [],
    ],
    ['a silence', [[4, {}]], 12, 1, ['the proxy is silent 4-12 ongoing']],
    [
      'a late report',
      [
        [4, {}],
        [30, { sequence: 2, fromAgoMs: 26_000 }],
      ],
      30,
      2,
      [],
    ],
    [
      'a lost report',
      [
        [4, {}],
        [10, { sequence: 4 }],
      ],
      10,
      2,
      ['reports of the proxy were lost 4-8'],
    ],
    [
      'a restart',
      [
        [4, {}],
        [10, { run: 'b' }],
      ],
      10,
      2,
      ['the proxy has restarted 4-8'],
    ],
    ['a proxy that it has missed', [[10, { sequence: 9 }]], 10, 1, ['reports of the proxy were lost 0-8']],
    ['one proxy of two', [[4, { proxies: 2 }]], 5, 1, ['only 1 of 2 proxies have reported 0-5 ongoing']],
    [
      'a proxy that was replaced',
      [
        [4, {}],
        [20, { proxy: 'q' }],
      ],
      21,
      2,
      ['the proxy was removed 4-20'],
    ],
  ])('%s', (_, sent, nowS, transactions, gaps) => {
    const usage = new RegionUsage('eu', 0)
    for (const [atS, more] of sent) usage.take({ ...REPORT, rows: [row('7', 'us', {})], ...more }, atS * 1000)
    const { rows, unknown } = usage.read({ sinceMs: 60_000, sumsOnly: false }, nowS * 1000)
    expect(usageOf(rows[0]?.counts).transactions).toBe(transactions)
    expect(
      unknown.map(
        (gap) => `${gap.reason} ${gap.fromWallMs / 1000}-${gap.toWallMs / 1000}${gap.ongoing ? ' ongoing' : ''}`,
      ),
    ).toEqual(gaps)
  })

  it('bounds the gaps of a proxy that keeps restarting, and forgets none of their time', () => {
    const usage = new RegionUsage('eu', 0)
    for (let run = 1; run <= 500; run++) usage.take({ ...REPORT, rows: [], run: String(run) }, run * 5000)
    const { unknown } = usage.read({ sinceMs: 60_000, sumsOnly: false }, 2_500_000)
    expect([unknown.length, unknown[0]?.fromWallMs]).toEqual([100, 5000])
  })
})

const answer = (startedWallMs: number, firstWallMs?: number): ReadUsageResponse => {
  return { rows: [], slices: [], unknown: [], startedWallMs, firstWallMs }
}

it.each<[string, ReadUsageResponse | string, ReadUsageResponse, number, string[]]>([
  ['a young cluster', answer(210), answer(200, 300), 300, []],
  ['an idle cluster', answer(0), answer(0), 100, []],
  ['a restarted region', answer(400), answer(0, 300), 300, ['its servers have restarted']],
  ['a silent region', 'no server answers', answer(0, 300), 300, ['no server answers']],
])('tells the window and the gaps of %s', (_, eu, us, fromWallMs, reasons) => {
  const { window, unknown } = withGaps(new Map(Object.entries({ eu, us })), { fromWallMs: 100, toWallMs: 1000 })
  expect([window.fromWallMs, unknown.map(({ reason }) => reason)]).toEqual([fromWallMs, reasons])
})

it.each([
  ['has no gap before it joined', 400, []],
  ['has a gap from its join to a later restart', 700, [[410, 700]]],
])('a region that joined after the first transaction %s', (_, startedWallMs, gaps) => {
  const results = new Map(Object.entries({ eu: answer(startedWallMs), us: answer(0, 300) }))
  const { unknown } = withGaps(results, { fromWallMs: 100, toWallMs: 1000 }, new Map([['eu', 410]]))
  expect(unknown.map(({ fromWallMs, toWallMs }) => [fromWallMs, toWallMs])).toEqual(gaps)
})

it('ranks tenants, and finds the least that residency and the home allow', () => {
  const far = (roundTrips: number) => ({ roundTrips, distanceMs: 70 * roundTrips, waitedMs: 100 * roundTrips })
  const rows = [
    row('free', 'us', { ...far(10), commits: 1 }),
    row('restricted', 'us', far(20)),
    row('home', 'us', far(5)),
    row('slow', 'eu', { roundTrips: 1, commits: 1, standbyMs: 900, waitedMs: 900 }),
    row(undefined, 'us', far(1)),
  ]
  const answers = new Map([
    ['eu', { rows }],
    ['us', { rows: [row(undefined, 'eu', far(2), true), row('free', 'us', {})] }],
  ])
  const { tenants, summary } = priceTenants(answers, WORLD, (tenant) => ({
    owner: tenant === 'slow' ? 'eu' : 'us',
    allowed: tenant === 'restricted' ? ['us'] : undefined,
    isHome: tenant === 'home',
  }))
  expect(tenants.map((each) => [each.tenant, each.lostMs, each.best, each.savingMs, each.estimated])).toEqual([
    ['restricted', 1400, 'us', 0, true],
    ['free', 700, 'eu', 630, false],
    ['home', 350, 'us', 0, true],
    ['slow', 70, 'eu', 0, true],
  ])
  expect(summary).toMatchObject({
    lostMs: 2730,
    presentMs: 2730,
    leastMs: 2100,
    misplaced: 1,
    distanceShare: 2660 / 4700,
  })
})

it('advises no move for a tenant without a transaction', () => {
  const rows = [row('idle', 'us', { transactions: 0, roundTrips: 400, distanceMs: 28_000, waitedMs: 28_000 })]
  const place = { owner: 'us', allowed: undefined, isHome: false }
  const { tenants, summary } = priceTenants(new Map([['eu', { rows }]]), WORLD, () => place)
  expect(tenants).toMatchObject([{ lostMs: 28_000, best: 'us', savingMs: 0 }])
  expect(summary.misplaced).toBe(0)
})

it('joins the slices of regions that have aged differently', () => {
  const slice = (fromWallMs: number, toWallMs: number) => ({ fromWallMs, toWallMs, rows: [row('7', 'us', {})] })
  const answers = new Map([
    ['eu', { slices: [slice(0, 2), slice(2, 4), slice(8, 10)] }],
    ['us', { slices: [slice(0, 4)] }],
  ])
  const points = pointsOf(answers, WORLD, { fromWallMs: 1, toWallMs: 10 })
  expect(points.map((point) => [point.fromWallMs, point.toWallMs, point.usage?.transactions])).toEqual([
    [1, 4, 3],
    [8, 10, 1],
  ])
})
