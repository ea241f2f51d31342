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
