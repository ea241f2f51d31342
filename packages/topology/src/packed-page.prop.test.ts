import fc from 'fast-check'
import { expect, test } from 'vitest'
import { anyKey, anyPage } from '../test/arbitraries.ts'
import { shardId, shardIdParts } from './ids.ts'
import { keyOfText, rangeContains } from './key.ts'
import type { Key } from './key.ts'
import { encodePage, pageOfPacked } from './page-codec.ts'
import { PackedPage } from './packed-page.ts'
import { shardEnd, shardToken } from './page.ts'
import type { Page } from './page.ts'

/** More shards than between two whole starts, with starts that share their first bytes. */
const crowdedPage: fc.Arbitrary<Page> = fc
  .tuple(anyPage, fc.uniqueArray(fc.string({ unit: fc.constantFrom('a', 'b'), maxLength: 7 }), { maxLength: 60 }))
  .map(([page, texts]) => {
    const starts = [page.start, ...texts.map((text) => keyOfText(`${page.start}${text}`))]
    const inside = [...new Set(starts)].filter((start) => start.length <= 1024 && rangeContains(page, start)).toSorted()
    const shards = inside.flatMap((start, ordinal) => {
      const shard = page.shards[ordinal % page.shards.length]
      return shard === undefined ? [] : { ...shard, start, shardId: shardId(page.rangeId, ordinal) }
    })
    return { ...page, nextOrdinal: shards.length, shards }
  })

/** Keys on and beside the starts of the page. */
const near = (page: Page): Key[] =>
  page.shards
    .flatMap(({ start }) => [start, `${start}\0`, `${start}a`, `${start}\u00ff`, start.slice(0, -1)])
    .filter((key): key is Key => rangeContains(page, key as Key))

test('a packed page gives the same answers as its objects', () => {
  fc.assert(
    fc.property(fc.oneof(anyPage, crowdedPage), fc.array(anyKey), (page, keys) => {
      const packed = new PackedPage(encodePage(page))
      expect({ ...pageOfPacked(packed) }).toEqual(page)
      for (const range of packed.birthRanges)
        for (const id of [0, 1, page.shards.length].map((ordinal) => shardId(range, ordinal)))
          expect(packed.indexOf(id) ?? -1).toBe(page.shards.findIndex((shard) => shard.shardId === id))
      for (const key of [...near(page), ...keys.filter((each) => rangeContains(page, each))]) {
        expect(packed.find(key)).toBe(page.shards.findLastIndex(({ start }) => start <= key))
      }
      for (const [index, shard] of page.shards.entries()) {
        expect(packed.leader(index)).toBe(shard.status === 'assigned' ? shard.leader : undefined)
        expect(packed.token(index)).toEqual(shardToken(page, shard))
        expect([packed.shardId(index), packed.startOf(index)]).toEqual([shard.shardId, shard.start])
        expect(packed.indexOf(shard.shardId)).toBe(index)
        expect(packed.birthRanges).toContain(shardIdParts(shard.shardId).range)
        expect(packed.endOf(index)).toBe(shardEnd(page, index))
      }
    }),
    { numRuns: 300 },
  )
})
