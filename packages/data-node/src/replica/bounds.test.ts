import { RegionLeases } from '@meridian/agent/fence'
import { expect, test } from 'vitest'
import { boundsUnder, REPLICA_BOUNDS } from './bounds.ts'

test.each([3000, 9000, 30_000, 60_000])(
  'logs keep entries for silent standbys longer than a lease of %i ms can last',
  (leaseMs) => {
    const takenAfterMs = (leaseMs * 1.01) / 0.99 + 250
    const leases = new RegionLeases()
    const bounds = boundsUnder(leases)
    // The node asks just before a renewal, and again while the lease runs out.
    leases.confirmed(0, (leaseMs * 2) / 3, [])
    leases.confirmed(leaseMs / 2, leaseMs / 6, [])
    expect(bounds.silentMs).toBeGreaterThan(takenAfterMs)
  },
)

test('the default bounds are those for the default lease', () => {
  expect(boundsUnder({ longestMs: 9000 })).toEqual(REPLICA_BOUNDS)
})
