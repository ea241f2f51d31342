import { keyOfText, rangesOverlap } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { expect, test } from 'vitest'
import { overlapping } from './key-sets.ts'

const keys = (from: number, to: number): KeyRange => ({
  start: keyOfText(String(100 + from)),
  end: keyOfText(String(100 + to)),
})

test('a search of a long list does not depend on the one before', () => {
  const all = Array.from({ length: 40 }, (_, at) => keys(3 * at + 1, 3 * at + 3))
  for (const step of [1, 3, 6, 50, 124]) {
    for (let at = 0; at < 127; at++) {
      const from = (at * step) % 127
      const asked = keys(from, from + 1 + (at % 5))
      expect(overlapping(all, asked)).toEqual(all.filter((each) => rangesOverlap(each, asked)))
    }
  }
})
