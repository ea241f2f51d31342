import fc from 'fast-check'
import { expect, test } from 'vitest'
import { EMPTY_KEY, KEY_BYTES_MAX, keyOfBytes, keyOfText } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { KeyTable } from './key-table.ts'
import { want } from './wanted-key.ts'

const anyKey = fc.uint8Array({ maxLength: 40 }).map(keyOfBytes)

/** Keys with few different bytes, so that many begin alike. */
const similar = (maxLength: number): fc.Arbitrary<Key> =>
  fc.string({ unit: fc.constantFrom('\0', 'a', 'b', '\u007f'), maxLength }).map(keyOfText)

test.each([
  ['any keys', anyKey],
  ['similar keys', similar(12)],
  ['keys with a common part', similar(9).map((key) => `${key.slice(0, 2)}/orders/${key.slice(2)}` as Key)],
  [
    'long keys that differ late',
    fc.tuple(similar(2), similar(3), similar(2)).map((parts) => parts.join('/0123456789/') as Key),
  ],
  [
    'keys that differ by zeros at their end',
    fc.tuple(similar(2), fc.nat(20)).map(([key, zeros]) => (key + '\0'.repeat(zeros)) as Key),
  ],
  ['the longest keys', similar(6).map((key) => ('x'.repeat(KEY_BYTES_MAX - 7) + key) as Key)],
  [
    'many keys in few buckets',
    fc.tuple(fc.constantFrom('\0', 'a', 'a', 'a', '\u00ff'), fc.nat(999)).map((parts) => parts.join('') as Key),
  ],
  ['hashes', fc.uint8Array({ minLength: 8, maxLength: 8 }).map(keyOfBytes)],
])('finds the same place as a comparison with every key: %s', (_, anyOf) => {
  fc.assert(
    fc.property(
      fc.uniqueArray(anyOf, { minLength: 2, maxLength: 300, size: 'max' }),
      fc.array(fc.oneof(anyOf, anyKey)),
      fc.boolean(),
      (all, asked, isBounded) => {
        const sorted = all.toSorted()
        const end = (isBounded ? sorted.pop() : undefined) ?? EMPTY_KEY
        const keys = { startsAbove: (index: number, key: Key) => (sorted[index] ?? EMPTY_KEY) > key }
        const table = new KeyTable(sorted, end)
        table.relabel((index) => 7 * index)
        const beside = sorted.flatMap((key) => [key, `${key}\0`, `${key}\u00ff`, key.slice(0, -1)] as Key[])
        const wanted = [...beside, ...asked].filter(
          (key) => key >= (sorted[0] ?? EMPTY_KEY) && (end === EMPTY_KEY || key < end),
        )
        const places = wanted.map((key) => sorted.findLastIndex((other) => other <= key))
        const found = wanted.map((key) => (want(key), table.find(key, keys)))
        expect(found.map((each) => table.indexOf(each))).toEqual(places)
        expect(found.map((each) => table.labelOf(each))).toEqual(places.map((index) => 7 * index))
      },
    ),
    { numRuns: 50 },
  )
})
