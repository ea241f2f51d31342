import { expect, it } from 'vitest'
import type { Planner } from '../../../test/sim/agent.ts'
import { MUTANTS } from '../../../test/sim/mutants.ts'
import { shrink, simulate } from '../../../test/sim/simulate.ts'
import { REST, STORIES } from '../../../test/sim/stories.ts'
import { plan } from './plan.ts'

const COUNT = Number(process.env['MERIDIAN_AGENT_SEEDS'] ?? 150)
/** These have found rare faults. */
const KNOWN = [170, 301, 351, 361, 767, 829, 854, 1298, 1425, 2793, 2862, 3733, 3978, 4205]
const SEEDS = [...Array(COUNT).keys(), ...KNOWN]

const inStories = (planner: Planner) =>
  Object.values(STORIES)
    .values()
    .map(
      (events) =>
        simulate(
          0,
          planner,
          events.flatMap((event) => [REST, event]),
        ).violation,
    )

it('keeps every rule in each story', () => {
  expect([...inStories(plan)].filter(Boolean)).toEqual([])
})

it('keeps every rule under random faults', { timeout: 0 }, () => {
  for (const seed of SEEDS) {
    if (simulate(seed, plan).violation === undefined) continue
    const { world, violation } = simulate(seed, plan, shrink(seed, plan))
    expect.fail([`seed ${seed}: ${violation?.message}`, ...world.log].join('\n'))
  }
})

it('repeats a seed exactly', () => {
  expect(simulate(1, plan).world.log).toEqual(simulate(1, plan).world.log)
})

it.each(MUTANTS)('catches a planner that %s, by the rule "%s"', (_, rule, mutant) => {
  const isCaught =
    inStories(mutant).some((violation) => violation?.rule === rule) ||
    SEEDS.some((seed) => simulate(seed, mutant).violation?.rule === rule)
  expect(isCaught).toBe(true)
})
