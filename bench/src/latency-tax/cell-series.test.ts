import type { Calibration } from '@meridian/lab'
import { expect, it } from 'vitest'
import { CellSeries } from './cell-series.ts'

function calibration(measuredMs: number): Calibration {
  const row = { nominalMs: 70, minMs: 70, measuredMs, p99Ms: 80, withinBound: true, attempts: 1 }
  return {
    ok: true,
    rows: [
      { ...row, source: 'a', target: 'b' },
      { ...row, source: 'b', target: 'a' },
    ],
  }
}

it.each([
  { what: 'one calibration is disturbed', rttsMs: [73, 71], repeatsMax: 9, repeats: 0, floorMs: 71 },
  { what: 'the link drifts', rttsMs: [72, 72, 72], repeatsMax: 9, repeats: 1, floorMs: 72 },
  { what: 'it drifts twice', rttsMs: [72, 72, 73, 73, 73], repeatsMax: 9, repeats: 2, floorMs: 73 },
  { what: 'it goes on drifting', rttsMs: [72, 72, 73, 73, 74, 74], repeatsMax: 9, repeats: 2, floorMs: undefined },
  { what: 'no repeat is left', rttsMs: [72, 72], repeatsMax: 0, repeats: 0, floorMs: undefined },
])('if $what, a cell is repeated $repeats times', async ({ rttsMs, repeatsMax, repeats, floorMs }) => {
  const means = {
    samples: 0,
    periodMs: 1,
    clock: { nowMs: () => 0, sleep: () => Promise.resolve() },
    random: () => 0,
    signal: new AbortController().signal,
    leader: () => Promise.resolve({ region: 'a', term: 1n }),
    calibrate: () => Promise.resolve(calibration(rttsMs.shift() ?? expect.unreachable())),
    fsyncMs: 1,
  }
  const moveLeader = () => expect.unreachable()
  const series = new CellSeries({ means, repeatsMax, moveLeader, progress: () => {} }, calibration(71))
  const plan = { topology: 'ab', regions: ['a', 'b'], leaderRegion: 'a', clientRegion: 'a', down: [], slots: [] }
  const cell = await series.measure(plan)
  expect([series.repeats, cell.rejected === null ? cell.floorMs : undefined]).toEqual([repeats, floorMs])
})
