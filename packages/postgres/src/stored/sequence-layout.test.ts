import { expect, it } from 'vitest'
import { endOfUnseen } from './sequence-layout.ts'

const [INT2, INT4, INT8] = [2n ** 15n - 1n, 2n ** 31n - 1n, 2n ** 63n - 1n]

it.each([
  ['all that a minute can have used, for a bigint', 17n, 16n, INT8, 60_000n, 6_000_000n],
  ['as many if the clock has gone back as after 10 s', 17n, 16n, INT8, -5_000n, 1_000_000n],
  ['downwards if it descends', -17n, -16n, -INT8, 60_000n, 6_000_000n],
  ['a 100th of what is left of an integer', 17n, 16n, INT4, 60_000n, 1_342_177n],
  ['a 16th of what is left of a smallint', 17n, 16n, INT2, 60_000n, 127n],
  ['nothing if it is used up', INT2 + 16n, 16n, INT2, 60_000n, 0n],
])('a sequence skips %s', (_, last, step, limit, lostMs, steps) => {
  expect(endOfUnseen(last, step, limit, lostMs)).toBe(last + steps * step)
})
