import { expect, it } from 'vitest'
import { MUTANTS } from '../../../test/sim/mutants.ts'
import { shrink, simulate } from '../../../test/sim/simulate.ts'
import { STORY_TRACES } from '../../../test/sim/stories.ts'
import { busyTraceOf, globalTraceOf, traceOf } from '../../../test/sim/traces.ts'

const COUNT = Number(process.env['MERIDIAN_AGENT_SEEDS'] ?? 60)
/** Most mutants are caught by a story, or by one of the first seeds. */
const MUTANT_SEEDS_MAX = 500

const traces = (seeds: number) => [
  ...STORY_TRACES,
  // A source is restored while its rows are fetched.
  traceOf(139),
  // The standby that is ahead of a restored owner lacks the global rows of the range, so no transfer can help.
  globalTraceOf(378),
  // A standby with kept rows takes over. The owner's spare slot must still reach back to them.
  { ...globalTraceOf(267), isSynchronous: true },
  ...Array(seeds)
    .keys()
    .flatMap((seed) => [
      traceOf(seed),
      ...(seed % 3 === 0 ? [globalTraceOf(seed)] : []),
      ...(seed % 6 === 1 ? [busyTraceOf(seed)] : []),
    ]),
]

it('keeps every rule in each story, and under random faults', { timeout: 0 }, () => {
  for (const trace of traces(COUNT)) {
    if (simulate(trace).violation === undefined) continue
    const { world, violation } = simulate(shrink(trace))
    expect.fail(
      [`seed ${trace.seed}${trace.hasGlobalRows ? ' with global rows' : ''}: ${violation?.message}`, ...world.log].join(
        '\n',
      ),
    )
  }
})

it('repeats a seed exactly', { timeout: 0 }, () => {
  expect(simulate(traceOf(1)).world.log).toEqual(simulate(traceOf(1)).world.log)
})

it.each(MUTANTS)('catches an agent that %s, by the rule "%s"', { timeout: 0 }, (_, rule, mutant) => {
  expect(traces(MUTANT_SEEDS_MAX).some((trace) => simulate(trace, mutant).violation?.rule === rule)).toBe(true)
})
