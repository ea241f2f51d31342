import { expect, it } from 'vitest'
import { RegionStatements } from './region-statements.ts'

const CROSSING = { text: 'table a', outcome: 'probed', reason: '', why: '', region: 'us', agoMs: 0, remedies: [] }
const report = (proxy: string, run: string, calls: number, more = {}) => ({
  proxy,
  run,
  statements: {
    statements: [],
    countedMs: 1,
    crossings: { statements: [{ ...CROSSING, calls, totalMs: 10 * calls, ...more }] },
  },
})

it('sums the crossings of proxies and of their restarts, and counts a repeated report once', () => {
  const region = new RegionStatements()
  for (const each of [report('a', '1', 2), report('a', '1', 3), report('a', '2', 1), report('b', '3', 4)])
    region.take(each, 1000)
  expect(region.read(1500).crossings?.statements).toMatchObject([{ calls: 8, totalMs: 80, agoMs: 500 }])
})

it('forgets a statement after a change of the schema, unless it has crossed since', () => {
  const region = new RegionStatements()
  region.take(report('a', '1', 2), 1000)
  region.take(report('b', '2', 0, { agoMs: 1500 }), 2000)
  expect(region.read(2000).crossings?.statements).toHaveLength(1)
  region.take(report('a', '1', 0), 3000)
  expect(region.read(3000).crossings?.statements).toEqual([])
})

it('does not take the silence of an older proxy for an empty list', () => {
  const region = new RegionStatements()
  region.take({ proxy: 'a', run: '1', statements: { statements: [], countedMs: 1 } }, 1000)
  expect(region.read(1000).crossings).toBeUndefined()
})
