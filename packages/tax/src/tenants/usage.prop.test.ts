import fc from 'fast-check'
import { expect, it } from 'vitest'
import { USAGE_EVERY_MS, USAGE_KEPT_MS, UsageHistory } from './usage-history.ts'
import { UsageTable } from './usage-table.ts'
import type { UsageRow } from './usage-table.ts'
import { countsOf, usageOf } from './usage.ts'

const waited = (waitedMs: number): number[] => countsOf({ ...usageOf(), transactions: 1, waitedMs })
const waitedIn = (rows: readonly UsageRow[]): number => rows.reduce((sum, row) => sum + usageOf(row.counts).waitedMs, 0)

it('has the same order of counts in both directions', () => {
  const counts = countsOf(usageOf()).map((_, at) => at + 1)
  expect(countsOf(usageOf(counts))).toEqual(counts)
})

it('keeps sums exact through cuts, merges and messages, and a tenant exact unless it says otherwise', () => {
  const event = fc.tuple(
    fc.constantFrom(undefined, '', 'a', 'b', 'c', 'd'),
    fc.constantFrom('us', 'eu'),
    fc.integer({ min: 1, max: 99 }),
  )
  const part = fc.record({ events: fc.array(event), rowsMax: fc.nat(12), sumMax: fc.nat(20) })
  fc.assert(
    fc.property(fc.array(part), (parts) => {
      const sum = new UsageTable()
      for (const { events, rowsMax, sumMax } of parts) {
        const table = new UsageTable()
        for (const [tenant, owner, ms] of events) table.add(tenant, owner, waited(ms))
        table.cut(rowsMax)
        expect(table.rows().filter(({ tenant }) => tenant !== undefined).length).toBeLessThanOrEqual(rowsMax)
        sum.merge(UsageTable.of(table.rows()))
        sum.cut(sumMax)
      }
      const events = parts.flatMap((each) => each.events)
      const truth = (fits: (each: (typeof events)[number]) => boolean): number =>
        events.filter(fits).reduce((all, [, , ms]) => all + ms, 0)
      for (const owner of ['us', 'eu'])
        expect(waitedIn(sum.rows().filter((row) => row.owner === owner))).toBe(truth(([, at]) => at === owner))
      for (const { tenant, estimated } of sum.rows().filter(({ isRest }) => !isRest)) {
        const [counted, real] = [waitedIn(sum.rowsOf(tenant)), truth(([name]) => name === tenant)]
        expect(estimated ? Math.max(counted, real) : counted).toBe(real)
      }
    }),
  )
})

it('finds the heavy tenants among a million, in bounded memory', () => {
  const [table, one] = [new UsageTable(), waited(1)]
  let largest = 0
  for (let at = 0; at < 1_000_000; at++) {
    table.add(at % 100 === 0 ? `heavy ${at % 1000}` : String(at), 'us', one)
    largest = Math.max(largest, table.size)
  }
  expect(largest).toBeLessThanOrEqual(40_000)
  expect(waitedIn(table.rows())).toBe(1_000_000)
  expect(table.rowsOf('heavy 300')).toMatchObject([{ estimated: false, counts: waited(1).map((each) => each * 1000) }])
}, 60_000)

it('bounds the bytes of names', () => {
  const table = new UsageTable()
  for (let at = 0; at < 2000; at++) table.add(String(at).padEnd(1000, 'x'), 'us', waited(at))
  table.cut()
  expect([table.size, table.rowsOf('999'.padEnd(1000, 'x')).length]).toEqual([1000, 0])
})

it('keeps a day in few slices that do not overlap, and loses nothing in it', () => {
  const step = fc.record({
    pauseMs: fc.oneof(fc.constant(USAGE_EVERY_MS), fc.nat(USAGE_KEPT_MS / 200)),
    lateMs: fc.nat(60_000),
  })
  fc.assert(
    fc.property(fc.array(step, { maxLength: 150, size: 'max' }), (steps) => {
      const history = new UsageHistory()
      let nowMs = 1_800_000_000_000
      for (const { pauseMs, lateMs } of steps) {
        const table = new UsageTable()
        table.add('a', 'us', waited(1))
        nowMs += pauseMs
        history.add(table, nowMs - lateMs - USAGE_EVERY_MS, nowMs - lateMs, nowMs)
      }
      const slices = history.since(0)
      expect(waitedIn(slices.flatMap(({ table }) => table.rows()))).toBe(steps.length)
      expect(slices.length).toBeLessThan(80)
      expect(slices.filter(({ fromMs }, at) => fromMs < (slices[at - 1]?.toMs ?? 0))).toEqual([])
      expect(slices.filter(({ fromMs, toMs }) => toMs - fromMs > Math.max(USAGE_EVERY_MS, (nowMs - toMs) / 3))).toEqual(
        [],
      )
      history.add(new UsageTable(), 0, 0, nowMs + USAGE_KEPT_MS + USAGE_EVERY_MS)
      expect(history.since(0)).toEqual([])
    }),
  )
})

it('gives up the small tenants of the oldest slices first', () => {
  const history = new UsageHistory()
  const nowMs = 1_800_000_000_000
  const ages = Array.from({ length: 24 }, (_, at) => USAGE_EVERY_MS * 2 * 1.5 ** at).toReversed()
  for (const ageMs of ages) {
    const table = new UsageTable()
    for (let at = 0; at < 20_000; at++) table.add(String(at), 'us', waited(at))
    history.add(table, nowMs - ageMs, nowMs - ageMs, nowMs)
  }
  const sizes = history.since(0).map(({ table }) => table.size)
  expect([sizes[0], sizes.at(-1)]).toEqual([1000, 20_000])
  expect(history.rows).toBeLessThanOrEqual(400_000)
}, 60_000)
