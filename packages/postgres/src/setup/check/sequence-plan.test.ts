import { expect, it } from 'vitest'
import { planSequence } from './sequence-plan.ts'
import type { SequenceInstance } from './sequence-plan.ts'

// Tests the increments and offsets that keep one sequence from generating the same id in two databases.

const at = (step: bigint, last: bigint, more: Partial<SequenceInstance> = {}): SequenceInstance => ({
  state: { step, last, next: last + step, min: -(2n ** 63n), max: 2n ** 63n - 1n, cycles: false },
  storedIds: [],
  installed: true,
  hasRows: false,
  ...more,
})

it.each<[string, SequenceInstance[], string[]]>([
  [
    'leaves headroom for a database that is in use',
    [at(1n, 100n, { hasRows: true }), at(1n, 100n)],
    ['increment: 0 of 16 after 100', 'increment: 1 of 16 after 1000100'],
  ],
  ['needs no headroom once that is interleaved', [at(16n, 112n), at(1n, 100n)], ['', 'increment: 1 of 16 after 112']],
  ['moves the one that is behind at an offset', [at(16n, 32n), at(16n, 160n)], ['behind-peer: 1 of 16 after 160', '']],
  ['separates blocks that overlap', [at(816n, 816n), at(816n, 817n)], ['', 'blocks: 51 of 816 after 817']],
  ['widens the smaller blocks', [at(16n, 17n), at(816n, 816n)], ['blocks: 51 of 816 after 816', '']],
  ['keeps an installed increment whose offsets differ', [at(400n, 400n), at(400n, 425n)], ['', '']],
  [
    'takes a round increment for a block size',
    [at(400n, 1n), at(400n, 1n)],
    ['increment: 0 of 6416 after 1', 'increment: 401 of 6416 after 1'],
  ],
])('%s', (_title, all, expected) => {
  const changes = planSequence(all)
  const texts = all
    .map((each) => changes.get(each))
    .map((each) => (each ? `${each.fault}: ${each.wanted?.next} of ${each.wanted?.step} after ${each.floor}` : ''))
  expect(texts).toEqual(expected)
})

it('starts a new database beyond the ids that a former one may have generated before a takeover', () => {
  const joining = at(1n, 1n, { installed: false })
  expect(planSequence([at(16n, 112n), joining], 60_000n).get(joining)?.floor).toBe(112n + 6_000_000n * 16n)
})
