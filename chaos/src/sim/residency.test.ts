import { expect, it } from 'vitest'
import { PROFILES } from './cluster/plan.ts'
import { runSeed } from './run-seed.ts'
import { complaintsOf } from './run-sim.ts'

it('no commit and no disk breaks a residency rule, while operators move, cut and merge what is restricted', async () => {
  const run = await runSeed(6, { ...PROFILES.residency, faultyMs: 25_000 })
  expect(complaintsOf(run)).toEqual([])
  expect(run.verdicts.find(({ name }) => name === 'residency')?.verdict).toBe('valid')
  expect(run.counts['refusedByRules']).toBeGreaterThan(0)
}, 300_000)
