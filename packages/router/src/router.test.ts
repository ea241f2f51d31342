import { StreamView } from '@meridian/feed'
import { MemoryBus } from '@meridian/feed/memory'
import { silentLogger, systemClock } from '@meridian/loop'
import { encodeRange, GLOBAL_STREAM, rangeKey } from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { Router } from './router.ts'

const NEVER = new AbortController().signal

/** @param generations of each range. 0: it does not exist */
function snapshotOf(generations: number[], revision: number) {
  const view = new StreamView(GLOBAL_STREAM)
  const changes = generations.flatMap((generation, at) => {
    if (generation === 0) return []
    const range = rangeSample(at + 1, { generation: BigInt(generation) })
    return { key: rangeKey(range.keyspace, range.start), value: encodeRange(range) }
  })
  view.apply({ incarnation: 1n, revision: BigInt(revision) }, changes)
  return view.snapshot()
}

it('has the ranges of each snapshot, and decodes only those that have changed', () => {
  const anyMap = fc.array(fc.nat(2), { minLength: 4, maxLength: 4 })
  return fc.assert(
    fc.asyncProperty(anyMap, fc.array(anyMap, { minLength: 2, maxLength: 4 }), async (preloaded, maps) => {
      let snapshot
      const source = { fetch: () => Promise.resolve(snapshot) }
      await using router = new Router({
        bus: new MemoryBus(),
        source,
        clock: systemClock,
        log: silentLogger,
        random: () => 0,
      })
      router.preload([snapshotOf(preloaded, 1)])
      let before = []
      for (const [round, generations] of maps.entries()) {
        snapshot = snapshotOf(generations, round + 1)
        router.refresh(GLOBAL_STREAM, 'test', { atOnce: true })
        await router.waitFor(GLOBAL_STREAM, snapshot.position, NEVER)
        const ranges = generations.map((_, at) => router.map.global.range(at + 1))
        expect(ranges.map((range) => Number(range?.generation ?? 0))).toEqual(generations)
        expect(router.map.global.ranges.list()).toEqual(ranges.filter(Boolean))
        for (const [at, range] of ranges.entries())
          expect(range === before[at]).toBe(range?.generation === before[at]?.generation)
        before = ranges
      }
    }),
  )
})
