import { expect, it } from 'vitest'
import { isInGrace, noteReturns } from './recovery.ts'

it.each([
  [50, 5, false],
  [50, 6, true],
  [5000, 99, false],
  [5000, 100, true],
])('if %i nodes were missing and %i return, a grace period begins: %s', (missing, returned, begins) => {
  expect(isInGrace(noteReturns({ missing }, missing - returned, 0, 10_000), 1)).toBe(begins)
})

it.each([
  [100, 60_000],
  [1500, 60_000],
  [5000, 200_000],
])('if %i nodes were missing, returns extend the grace period up to %i ms', (missing, mostMs) => {
  let [recovery, nowMs] = [noteReturns({ missing }, missing / 2, 0, 10_000), 0]
  // The same nodes keep coming and going.
  for (; isInGrace(recovery, nowMs); nowMs += 1000)
    recovery = noteReturns(recovery, nowMs % 2000 === 0 ? missing : missing / 2, nowMs, 10_000)
  expect(nowMs).toBe(mostMs)
})
