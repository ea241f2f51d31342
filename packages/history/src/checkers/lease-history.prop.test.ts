import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { checkerNamed } from './all-checkers.ts'
import { leasePlans, playLease } from '../../test/lease-history.ts'
import type { LeaseBug } from '../../test/lease-history.ts'

const CHECKERS = ['lease-reads', 'lease-arithmetic', 'takeovers'] as const

/** The checker that must notice each bug, with any clocks. */
const BUGS: readonly (readonly [LeaseBug, string])[] = [
  ['from-receipt', 'lease-arithmetic'],
  ['unacknowledged', 'lease-arithmetic'],
  ['no-guard', 'lease-arithmetic'],
  ['short-wait', 'takeovers'],
  ['no-compare', 'takeovers'],
]

describe('leases on clocks within their bounds', () => {
  it.each(CHECKERS)('hold for %s', (name) => {
    fc.assert(
      fc.property(leasePlans, (plan) => {
        const { verdict, why } = checkerNamed(name).check(playLease(plan, 'none'))
        expect(verdict, why).toBe('valid')
      }),
      { numRuns: 100 },
    )
  })

  it.each(BUGS)('%s: noticed by %s', (bug, name) => {
    fc.assert(
      fc.property(leasePlans, (plan) => {
        // If the counter never changed, a missing comparison has no effect.
        fc.pre(bug !== 'no-compare' || plan.delaysMs.length > 5)
        const { verdict, why } = checkerNamed(name).check(playLease(plan, bug))
        expect(verdict, why).toBe('invalid')
      }),
      { numRuns: 40 },
    )
  })

  it('allow a lease read too late, if the lease counts from its receipt', () => {
    const verdicts = fc
      .sample(leasePlans, 300)
      .map((plan) => checkerNamed('lease-reads').check(playLease(plan, 'from-receipt')).verdict)
    expect(verdicts).toContain('invalid')
  })
})
