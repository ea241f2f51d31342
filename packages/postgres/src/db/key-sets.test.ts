import { seededRandom } from '@meridian/testkit'
import type { SeededRandom } from '@meridian/testkit'
import { keyOfText, rangeContains } from '@meridian/topology'
import type { Key, KeyRange } from '@meridian/topology'
import { expect, it } from 'vitest'
import { common, covers, holds, minus, overlapping, union, within } from './key-sets.ts'

/** Sample keys. Each represents all keys up to the next sample. */
const KEYS = ['', '\0', 'a', 'a\0', 'aa', 'b', 'z', 'é'].map((text) => keyOfText(text))

type Named = KeyRange & { readonly name: number }

function listOf(random: SeededRandom): Named[] {
  const starts = KEYS.filter(() => random.int(2) === 0)
  return starts
    .map((start, name) => ({ start, end: starts[name + 1] ?? keyOfText(''), name }))
    .filter(() => random.int(3) > 0)
}

const keysIn = (range: KeyRange): Key[] => KEYS.filter((key) => rangeContains(range, key))
const has = (list: readonly KeyRange[], key: Key): boolean => list.some((range) => rangeContains(range, key))

/** Spells a list of ranges out key by key, so that a comparison also detects wrong order, overlaps and empty ranges. */
const spelled = (list: readonly Named[]) =>
  list.flatMap((range) =>
    (keysIn(range).length > 0 ? keysIn(range) : expect.unreachable()).map((key) => ({ key, name: range.name })),
  )

it('agrees with plain sets of keys', () => {
  for (let seed = 0; seed < 500; seed++) {
    const random = seededRandom(seed)
    const [a, b, hint] = [listOf(random), listOf(random), `seed ${seed}`]
    expect(spelled(common(a, b)), hint).toEqual(spelled(a).filter(({ key }) => has(b, key)))
    expect(spelled(minus(a, b)), hint).toEqual(spelled(a).filter(({ key }) => !has(b, key)))
    const joined = union([...b.toReversed(), ...a])
    expect(joined.flatMap(keysIn), hint).toEqual(KEYS.filter((key) => has(a, key) || has(b, key)))
    expect(
      joined.filter(({ start }, at) => joined[at - 1]?.end === start),
      hint,
    ).toEqual([])
    for (const range of b) {
      const keys = keysIn(range)
      expect(overlapping(a, range), hint).toEqual(a.filter((each) => keys.some((key) => has([each], key))))
      expect(spelled(within(a, range)), hint).toEqual(spelled(a).filter(({ key }) => keys.includes(key)))
      expect(holds(a, range), hint).toBe(keys.every((key) => has(a, key)))
      for (const each of a) expect(covers(each, range), hint).toBe(keys.every((key) => has([each], key)))
    }
  }
})
