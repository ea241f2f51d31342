import { seedOf } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { failureOf } from '../../../test/sim/simulate.ts'
import { tracesOf } from '../../../test/sim/traces.ts'

const COUNT = Number(process.env['MERIDIAN_AGENT_SEEDS'] ?? 2_000)
const FIRST = seedOf()

it(`keeps every rule under the faults of ${COUNT} seeds, from ${FIRST} on`, { timeout: 0 }, () => {
  for (let seed = FIRST; seed < FIRST + COUNT; seed++)
    for (const trace of tracesOf(seed)) expect.soft(failureOf(trace)).toBeUndefined()
})
