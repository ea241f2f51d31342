import { eventsOf } from '@meridian/history'
import { expect, it } from 'vitest'
import { EPOCH_MS } from './kernel/machine.ts'
import type { Mutant } from './mutants/mutant.ts'
import { mutantNamed } from './mutants/registry.ts'
import { runSeed } from './run-seed.ts'
import { PROFILES } from './cluster/plan.ts'

/** Long, because the machine may be busy with other work. */
const TEST_MS_MAX = 300_000
const PROFILE = { ...PROFILES.small, faultyMs: 20_000, healedMs: 1000, operatorPauseMs: 400 }

/** A cluster without faults; the wall clock of the second region is 400 ms behind the others. */
async function pagesOf(mutant?: Mutant) {
  const run = await runSeed(1, PROFILE, {
    faults: [],
    ...(mutant && { mutant }),
    trace: ({ processes }) => {
      const behind = [...new Set([...processes.values()].map(({ region }) => region))][1]
      for (const { machine, region } of processes.values())
        machine.stepWall(EPOCH_MS - machine.wall.nowMs() - (region === behind ? 400 : 0))
    },
  })
  expect(run.failures).toEqual([])
  const given = new Map<string, string>()
  for (const { range, gen, stamp } of eventsOf(run.history, 'g.commit')) {
    const key = `${range} ${gen}`
    if (!given.has(key)) given.set(key, stamp)
  }
  const pages = eventsOf(run.history, 'e.commit').map(({ range, gen, stamp }) => ({
    stamp,
    cause: given.get(`${range} ${gen}`) ?? '',
  }))
  const causality = run.verdicts.find(({ name }) => name === 'causality')?.verdict
  return { causality, pages: pages.length, lower: pages.filter(({ stamp, cause }) => stamp < cause).length }
}

it(
  'no page has a lower stamp than the global commit that caused it, although wall clocks differ by 400 ms',
  async () => {
    const { causality, pages, lower } = await pagesOf()
    expect(pages).toBeGreaterThan(20)
    expect({ causality, lower }).toEqual({ causality: 'valid', lower: 0 })
  },
  TEST_MS_MAX,
)

it(
  'if stamps of others are not merged, some pages have lower stamps, and the checker notices it',
  async () => {
    const { causality, lower } = await pagesOf(mutantNamed('stamps-not-merged'))
    expect(causality).toBe('invalid')
    expect(lower).toBeGreaterThan(0)
  },
  TEST_MS_MAX,
)
