import { expect, it } from 'vitest'
import { MUTANTS } from '../../../test/sim/mutants.ts'
import { failureOf, simulate } from '../../../test/sim/simulate.ts'
import { MUTANT_STORIES, PAST_FAILURES, RESTORED_STANDBY, STORY_TRACES } from '../../../test/sim/stories.ts'
import { traceOf, tracesOf } from '../../../test/sim/traces.ts'

const COUNT = 60
/** A change of the planner changes the schedule that a seed generates. A mutant's story catches it in about half of all schedules, or more. */
const SCHEDULES_MAX = 40

const traces = (seeds: number) => [...STORY_TRACES, ...PAST_FAILURES, ...Array(seeds).keys().flatMap(tracesOf)]

it('keeps every rule in each story, and under random faults', { timeout: 0 }, () => {
  for (const trace of traces(COUNT)) expect(failureOf(trace)).toBeUndefined()
})

it('reports a failure as a story that fails without the generator', { timeout: 0 }, () => {
  const [, rule, mutant] = MUTANTS.find(([name]) => name === 'drops no slot') ?? expect.unreachable()
  const failing =
    traces(COUNT).find((trace) => simulate(trace, mutant).violation?.rule === rule) ?? expect.unreachable()
  const story = JSON.parse(failureOf(failing, mutant)?.split('\n').at(-1) ?? '')
  expect(story.events.length).toBeLessThan(failing.events.length)
  expect(simulate(story, mutant).violation?.rule).toBe(rule)
})

it('repeats a seed exactly', { timeout: 0 }, () => {
  expect(simulate(traceOf(1)).world.log).toEqual(simulate(traceOf(1)).world.log)
})

it('needs the record of endless leases to keep a restored standby closed', { timeout: 0 }, () => {
  for (const trace of RESTORED_STANDBY)
    expect(simulate(trace, { flaw: 'endless not recorded' }).violation?.rule).toBe('one fence')
})

it.each(MUTANTS)('catches an agent that %s, by the rule "%s"', { timeout: 0 }, (name, rule, mutant) => {
  const story = MUTANT_STORIES[name] ?? expect.unreachable('add a story to test/sim/mutant-stories.json')
  const schedules = Array.from({ length: SCHEDULES_MAX }, (_, at) => ({ ...story, seed: story.seed + at }))
  const caught =
    schedules.find((trace) => simulate(trace, mutant).violation?.rule === rule) ??
    expect.unreachable('no schedule of its story breaks the rule')
  expect(failureOf(caught), 'the same story without the fault').toBeUndefined()
})
