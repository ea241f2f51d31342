import fc from 'fast-check'
import { expect, it } from 'vitest'
import { choose } from './choose.ts'
import type { Choice } from './choose.ts'

const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0)
const takenOf = (choices: readonly Choice[], at: number): number => sum(choices.map(({ takes }) => takes[at] ?? 0))

/** Sizes and traffic span four orders of magnitude. Some moves need no copy, and some also one for a standby. */
function tenantsOf(seed: number, count: number, regions: number, isTrafficBySize: boolean): Choice[] {
  let state = seed
  const random = (): number => (state = (state * 48_271) % 2_147_483_647) / 2_147_483_647
  const places = Array.from({ length: regions }, (_, at) => at)
  return Array.from({ length: count }, (_, tenant) => {
    const bytes = Math.ceil(10 ** (4 * random()))
    const traffic = isTrafficBySize ? bytes * (0.5 + random()) : 10 ** (4 * random())
    const [owner, standby] = [Math.floor(random() * regions), Math.floor(random() * regions)]
    return places
      .filter((to) => to !== owner && random() < 0.7)
      .map((to) => {
        const copies = [to, ...(to % 2 === 0 ? [(to + 1) % regions] : [])].filter(
          (at) => at !== owner && at !== standby,
        )
        const takes = [...places.map((at) => (copies.includes(at) ? bytes : 0)), 1]
        return { tenant: String(tenant), gain: traffic * Math.ceil(4 * random()), takes }
      })
  }).flat()
}

/** No plan gains more, whatever the prices are. So a mistake in them can only make the test fail. */
function boundOf(choices: readonly Choice[], limits: readonly number[], prices: readonly number[]): number {
  expect(prices.every((price) => price >= 0)).toBe(true)
  const priced = (amounts: readonly number[]): number => sum(amounts.map((amount, at) => amount * (prices[at] ?? 0)))
  const tenants = [...Map.groupBy(choices, ({ tenant }) => tenant).values()]
  return priced(limits) + sum(tenants.map((own) => Math.max(0, ...own.map(({ gain, takes }) => gain - priced(takes)))))
}

it('is within 1 % of the best plan for 10,000 tenants, and within all limits', () => {
  const share = fc.constantFrom(0.01, 0.05, 0.2, 0.5, 1)
  const world = fc.record({
    seed: fc.integer({ min: 1, max: 2 ** 30 }),
    rooms: fc.array(share, { minLength: 2, maxLength: 5 }),
    moves: fc.constantFrom(100, 1000, 5000, 10_000),
    isTrafficBySize: fc.boolean(),
  })
  const property = fc.property(world, ({ seed, rooms, moves, isTrafficBySize }) => {
    const choices = tenantsOf(seed, 10_000, rooms.length, isTrafficBySize)
    const limits = [...rooms.map((room, at) => room * takenOf(choices, at)), moves]
    const { chosen, prices } = choose(choices, limits)
    expect(new Set(chosen.map(({ tenant }) => tenant)).size).toBe(chosen.length)
    for (const [at, limit] of limits.entries()) expect(takenOf(chosen, at)).toBeLessThanOrEqual(limit)
    expect(sum(chosen.map(({ gain }) => gain)) / boundOf(choices, limits, prices)).toBeGreaterThan(0.99)
  })
  fc.assert(property, { seed: 48, numRuns: 10, endOnFailure: true })
}, 80_000)

it('gives scarce room to two small tenants that gain more together than a large one', () => {
  const choices = [
    { tenant: 'large', gain: 10, takes: [10] },
    { tenant: 'a', gain: 7, takes: [5] },
    { tenant: 'b', gain: 7, takes: [5] },
  ]
  expect(choose(choices, [10]).chosen).toEqual(choices.slice(1))
  expect(choose(choices, [Infinity]).chosen).toEqual(choices)
  expect(choose(choices, [0]).chosen).toEqual([])
})
