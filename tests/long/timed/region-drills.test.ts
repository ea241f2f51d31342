import { afterAll, beforeAll, expect, it } from 'vitest'
import { openDrillLab } from '../../support/drill-lab.ts'
import type { DrillLab } from '../../support/drill-lab.ts'
import { meridian } from '../../support/meridian.ts'

// The drills of the catalogue in one lab, as its README says: only the cluster tells them to use PostgreSQL.

const opened = new AsyncDisposableStack()
let shop: DrillLab

beforeAll(async () => void (shop = await openDrillLab(opened)), 600_000)
afterAll(() => opened.disposeAsync())

it.each([
  ['lose-region-postgres', 1],
  ['fail-over-by-hand', 1],
  ['lose-database', 1],
  ['fill-slot', 0],
  ['halt-migration', 1],
  ['silence-region', 1],
  ['isolate-region', 1],
  ['evacuate-region', 0],
  ['cut-region', 1],
  ['cut-region-in', 1],
  ['cut-region-out', 1],
  ['flap-region', undefined],
  ['lose-global-leader-region', 1],
])('%s meets its objectives on PostgreSQL', { timeout: 900_000 }, async (name, outages) => {
  const result = await shop.drill(name)
  // Some drills leave the ranges where they are.
  await meridian(shop.data, 'region', 'return', result.run.region)
  expect([result.verdict, result.drill.workload.kind], result.told).toEqual(['passed', 'postgres'])
  if (outages !== undefined) expect(result.outages).toHaveLength(outages)
  const listed = result.outages?.reduce((sum, { lostTransactions }) => sum + (lostTransactions ?? NaN), 0)
  expect(listed).toBeGreaterThanOrEqual(result.lost?.length ?? NaN)
})
