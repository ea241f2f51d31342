import { expect, it } from 'vitest'
import { retryPauseMs } from './retry.ts'

it.each([
  ['the first pause is short', false, 0, 30_000, 10],
  ['a frozen shard gets a long one at once', true, 0, 30_000, 500],
  ['that leaves time for more attempts', true, 0, 400, 100],
  ['it is never shorter than usual', true, 3, 200, 80],
  ['no pause outlasts the deadline', true, 9, 200, 200],
])('%s', (_, isFrozen, vain, remainingMs, expected) => {
  expect(retryPauseMs(isFrozen, vain, remainingMs, () => 0)).toBe(expected)
})
