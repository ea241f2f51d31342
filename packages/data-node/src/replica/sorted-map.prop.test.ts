import { EVERY_KEY, keyOfText, rangeContains } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { SortedMap } from './sorted-map.ts'

const anyKey = fc.constantFrom('', ...'abcdefghijklmnop'.split('')).map(keyOfText)
const anyStep = fc.record({
  map: fc.nat(),
  key: anyKey,
  value: fc.option(fc.nat(9), { nil: undefined, freq: 3 }),
  end: anyKey,
  copies: fc.nat(12).map((drawn) => drawn === 5),
})

test('a map and its parts behave like plain maps, and none sees the changes of another', () => {
  fc.assert(
    fc.property(fc.array(anyStep, { maxLength: 200, size: 'max' }), (steps) => {
      const first = { ours: new SortedMap<number>((_, value) => value, 3), plain: new Map<Key, number>() }
      const maps = [first]
      for (const { map, key, value, end, copies } of steps) {
        const { ours, plain } = maps[map % maps.length] ?? first
        expect(ours.get(key)).toBe(plain.get(key))
        ours.set(key, value)
        if (value === undefined) plain.delete(key)
        else plain.set(key, value)
        const range = { start: key, end }
        if (copies)
          maps.push({
            ours: ours.part(range),
            plain: new Map([...plain].filter(([each]) => rangeContains(range, each))),
          })
      }
      for (const { ours, plain } of maps) {
        expect([...ours.entries(EVERY_KEY)]).toEqual([...plain].toSorted(([a], [b]) => (a < b ? -1 : 1)))
        expect([ours.size, ours.bytes]).toEqual([plain.size, plain.values().reduce((sum, each) => sum + each, 0)])
      }
    }),
  )
})

test('a part reads only the values at its bounds', () => {
  let read = 0
  const map = new SortedMap<number>(() => (read += 1))
  for (let number = 0; number < 10_000; number += 1) map.set(keyOfText(String(number)), number)
  read = 0
  expect(map.part({ start: keyOfText('2'), end: keyOfText('7') }).size).toBe(5555)
  expect(read).toBeLessThan(512)
})
