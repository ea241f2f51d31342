import { expect, it } from 'vitest'
import { encodeRegionLease, renewed } from '../region-lease/region-lease.ts'
import { MovePace } from './move-pace.ts'

const withoutLeases = (size = 0) => new MovePace({ regions: new Map(), record: () => undefined, ranges: { size } })
const allowances = (pace: MovePace, ...timesMs: number[]) => timesMs.map((ms) => pace.allowance(ms))

it('takes no notice of distance', () => {
  const pace = withoutLeases()
  pace.took('near', 2)
  pace.took('far', 800)
  expect(allowances(pace, 0, 1000)).toEqual([112, 112])
})

it('rests for as long as a response was late, goes on at half the pace, and recovers', () => {
  const pace = withoutLeases()
  pace.took('agent', 80)
  pace.took('agent', 900)
  expect(allowances(pace, 0, 819, 820, 2000, 3000, 4000, 5000)).toEqual([0, 0, 56, 72, 88, 104, 112])
})

it.each([
  [100, [112, 112, 112]],
  [10_000, [0, 0, 56]],
])('weighs a delay of 200 ms by a map of %i ranges', (size, expected) => {
  const pace = withoutLeases(size)
  pace.delayed(200)
  expect(allowances(pace, 0, 599, 600)).toEqual(expected)
})

it('makes progress on a cluster that is always late', () => {
  const pace = withoutLeases()
  const seen = [0, 1, 2, 3, 4, 5].map((round) => {
    pace.delayed(60_000)
    return pace.allowance(round * 5000)
  })
  expect(seen).toEqual([0, 56, 0, 28, 0, 28])
})

it.each([
  ['is renewed', 1n, 7000],
  ['has run out', 0n, 9000],
])('stops while a renewal is overdue, until the lease %s', (_what, renewals, atMs) => {
  const value = encodeRegionLease(renewed(undefined, { leaseMs: 9000, knownForMs: Infinity }, true))
  const lease = { key: 'lease', value, modRevision: 1n }
  const pace = new MovePace({ regions: new Map([['eu', {}]]), record: () => lease, ranges: { size: 0 } })
  expect(allowances(pace, 0, 2500, 3600, 4300, 5400)).toEqual([112, 112, 0, 0, 0])
  lease.modRevision += renewals
  expect(pace.allowance(atMs + 1000)).toBe(28)
})
