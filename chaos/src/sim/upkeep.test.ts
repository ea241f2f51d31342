import { expect, it } from 'vitest'
import { PROFILES } from './cluster/plan.ts'
import { runSeed } from './run-seed.ts'
import { complaintsOf } from './run-sim.ts'

it('regions whose nodes die, join, fill up and slow down end complete, even and without leftovers', async () => {
  const run = await runSeed(1, { ...PROFILES.upkeep, regions: 2 })
  expect(complaintsOf(run)).toEqual([])
  expect([...run.faultCounts.keys()]).toEqual(
    expect.arrayContaining(['node-lost', 'node-joins', 'disk-full', 'disk-slow']),
  )
  const valid = run.verdicts.filter(({ verdict }) => verdict === 'valid').map(({ name }) => name)
  expect(valid).toEqual(
    expect.arrayContaining(['replica-policy', 'deletions', 'repaired', 'cleaned', 'even-replicas', 'balanced']),
  )
}, 300_000)
