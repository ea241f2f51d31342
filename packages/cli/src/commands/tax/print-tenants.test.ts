import type { ListTenantTaxResponse, TaxUsage, TenantTax } from '@meridian/protocol'
import { lostMsOf, sumOfFlows, usageOf } from '@meridian/tax'
import { expect, it } from 'vitest'
import { tenantTaxPage } from './tenants-page.ts'
import { tenantTaxJson, tenantTaxLines } from './print-tenants.ts'

const LAYOUT = { width: Infinity, paint: (_: unknown, text: string) => text }
const cost = (totalMs: number) => ({ distanceMs: totalMs, standbyMs: 0, globalMs: 0, totalMs })

function taxed(tenant: string, counts: Partial<TaxUsage>, more: Partial<TenantTax> = {}): TenantTax {
  const usage = { ...usageOf(), transactions: 100, roundTrips: 400, waitedMs: 40_000, ...counts }
  const predictions = [
    { region: 'eu-west', cost: cost(0) },
    { region: 'us-east', cost: cost(28_000) },
  ]
  const flows = [{ clientRegion: 'eu-west', owner: 'us-east', usage }]
  const advice = { predictions, best: 'eu-west', savingMs: 28_000 }
  return {
    tenant,
    owner: 'us-east',
    usage,
    lostMs: lostMsOf(usage),
    flows,
    estimated: false,
    isHome: false,
    ...advice,
    ...more,
  }
}

const tenants = [
  taxed('<script>"\'\n', { distanceMs: 28_000, standbyMs: 7000, globalMs: 900, holdMs: 50 }),
  taxed(
    '007',
    { distanceMs: 14_000 },
    { estimated: true, best: '', predictions: [{ region: 'us-east', cost: undefined }] },
  ),
]
const usage = sumOfFlows(tenants)
const ANSWER: ListTenantTaxResponse = {
  window: { fromWallMs: 0, toWallMs: 600_000 },
  tenants,
  summary: {
    usage,
    lostMs: lostMsOf(usage),
    distanceShare: usage.distanceMs / usage.waitedMs,
    presentMs: 42_000,
    leastMs: 14_000,
    tenants: 3,
    misplaced: 1,
    rest: { ...usageOf(), transactions: 9 },
    withoutTenant: usageOf(),
  },
  traffic: [{ clientRegion: 'eu-west', owner: 'us-east', usage }],
  world: {
    home: 'us-east',
    databases: ['eu-west', 'us-east'].map((region) => ({ region, synchronousStandby: '' })),
    distances: [],
  },
  unknown: [
    { region: 'eu-west', proxy: 'p1', reason: 'the proxy is silent', fromWallMs: 0, toWallMs: 1, ongoing: true },
  ],
}

it('prints the ranking, the sums, and what is estimated or unknown', () => {
  expect(tenantTaxLines(ANSWER, LAYOUT).join('\n'))
    .toBe(String.raw`Measured: the time lost, and its causes in ms per transaction
tenant          clients  transactions     lost  distance  standby  global  hold
<script>"'\x0a  eu-west           100   36.0 s       280     70.0    9.00  0.50
007             eu-west          ~100  ~14.0 s       140        0       0     0

Predicted: ms lost per transaction, with the owner in each region
tenant          owner    in eu-west  in us-east  best
<script>"'\x0a  us-east           0         280  eu-west
007             us-east           -     unknown  unknown

In the last 10.0 min, 200 transactions waited 80.0 s, and lost 50.0 s of it.
Distance is 53 % of all database time.
With the present owners, the same transactions would lose 42.0 s. Moving 1 tenant would lower that to 14.0 s.
2 of 3 tenants are listed. The sums cover all.
9 transactions of smaller tenants are only in the sums. ~ marks a lower bound.
the clients of eu-west at p1 are unknown since 1970-01-01T00:00:00Z: the proxy is silent`)
})

it('divides nothing among no transactions', () => {
  const idle = taxed('9', { transactions: 0, distanceMs: 19_122 }, { best: 'us-east' })
  const rows = tenantTaxLines({ ...ANSWER, tenants: [idle] }, LAYOUT).filter((line) => line.startsWith('9  '))
  expect(rows.map((line) => line.replaceAll(/ +/g, ' '))).toEqual([
    '9 eu-west 0 19.1 s n/a n/a n/a n/a',
    '9 us-east n/a n/a stay',
  ])
})

it('has null for what is unknown in JSON', () => {
  const json = JSON.parse(JSON.stringify(tenantTaxJson('shop', ANSWER)))
  expect(json.tenants[1]).toMatchObject({ tenant: '007', best: null, predictions: [{ cost: null }] })
  expect(json.world.databases[0].standbyMs).toBeNull()
})

it('keeps tenants text in the page, and shows no figure without counts', () => {
  const page = tenantTaxPage('shop', ANSWER)
  expect(page).toContain(String.raw`&lt;script&gt;&quot;&#39;\x0a`)
  expect(page).not.toMatch(/<script|https?:/)
  const empty = tenantTaxPage('shop', { ...ANSWER, tenants: [], summary: undefined })
  expect(empty).toContain('the proxy is silent')
  expect(empty).not.toContain('class="tile"')
})
