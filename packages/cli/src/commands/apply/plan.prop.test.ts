import { parseDesired, yamlText } from '@meridian/deploy/desired'
import { allowedRegions, RangeMap, STANDBYS_MAX } from '@meridian/topology'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { exported } from './exported.ts'
import { changed, planOf } from './plan.ts'
import type { Step } from './plan.ts'

const REGIONS = Array.from({ length: STANDBYS_MAX + 2 }, (_, at) => `r${at}`)
const NOTHING = { steps: [], held: [], problems: [] }
const read = (file: object) => parseDesired(yamlText(file), 'f.yaml')
const after = (map: RangeMap, steps: Step[]) => steps.reduce((next, { change }) => changed(next, change), map)

const entry = fc.record({
  copies: fc.shuffledSubarray(REGIONS, { minLength: 1, maxLength: STANDBYS_MAX + 1 }),
  alsoAllowed: fc.option(fc.subarray(REGIONS, { maxLength: 1 }), { freq: 3 }),
  rest: fc.record(
    {
      open: fc.constant(true),
      replicas: fc.constantFrom(1, 3),
      failover: fc.constantFrom('auto', 'manual'),
      splitRequests: fc.constantFrom(0, 500),
    },
    { requiredKeys: [] },
  ),
})

/** Files that name every rule, so each can follow any other. */
const file = fc
  .tuple(
    fc.subarray([String.raw`\x00\xff`, '007', 'FR', 'no']),
    fc.array(entry, { minLength: 5, maxLength: 5 }),
    fc.boolean(),
  )
  .map(([starts, entries, restricted]) => {
    const used = entries.slice(0, starts.length + 1)
    const ranges = used.map(({ copies, alsoAllowed, rest }, at) => ({
      start: starts[at - 1] ?? '',
      owner: copies[0],
      standbys: copies.slice(1),
      residency: alsoAllowed ? [...copies, ...alsoAllowed] : 'none',
      ...rest,
    }))
    const residency = restricted ? [...new Set(used.flatMap(({ copies }) => copies))] : 'none'
    return read({ keyspaces: [{ name: 'towns', residency, ranges }] })
  })

test('from any state, a plan converges wherever it is interrupted, and lifts no rule on the way', () => {
  fc.assert(
    fc.property(file, file, fc.nat(), fc.nat(), (first, second, cut, stop) => {
      const earlier = planOf(first, [], REGIONS).steps
      const from = after(RangeMap.empty, earlier.slice(0, cut % (2 * earlier.length)))
      const { steps, ...others } = planOf(second, from.list(), REGIONS)
      expect(others).toEqual({ held: [], problems: [] })
      const end = after(from, steps).list()
      expect(planOf(second, end, REGIONS)).toEqual(NOTHING)
      expect(planOf(read(exported(end)), end, REGIONS)).toEqual(NOTHING)
      for (const range of end) {
        const wanted = second.keyspaces?.[0]?.ranges.findLast(({ start }) => start <= range.start)
        expect([range.owner, range.standbys]).toEqual([wanted?.owner, wanted?.standbys])
        expect(new Set(range.residency)).toEqual(new Set(wanted?.residency === 'none' ? [] : wanted?.residency))
      }
      const isRestricted = (ranges: typeof end, key: string) =>
        allowedRegions(ranges.findLast(({ start }) => start <= key) ?? {}) !== undefined
      const kept = end.filter(({ start }) => isRestricted(from.list(), start) && isRestricted(end, start))
      let map = from
      for (const [at, { change }] of steps.entries()) {
        map = changed(map, change)
        const ranges = map.list()
        expect(kept.filter(({ start }) => !isRestricted(ranges, start))).toEqual([])
        if (at === stop % steps.length)
          expect(exported(after(map, planOf(second, ranges, REGIONS).steps).list())).toEqual(exported(end))
      }
    }),
    { seed: 1, numRuns: 40 },
  )
})
