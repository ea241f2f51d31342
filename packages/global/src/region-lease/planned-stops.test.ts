import { nodeId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { PlannedStops, STOP_LEASE_MS, STOPS_MAX } from './planned-stops.ts'
import type { StopChange } from './planned-stops.ts'
import { decodeRegionLease, encodeRegionLease, passedOn, renewed } from './region-lease.ts'
import type { RegionLeaseRecord } from './region-lease.ts'

const [A, B] = [nodeId('a'), nodeId('b')]
const begins = (id: string, node = A): StopChange => ({ begins: { node, id, untilWallMs: 1 } })

function region() {
  const lease = {
    record: undefined as RegionLeaseRecord | undefined,
    renew(server: PlannedStops, nowMs: number, change?: StopChange): number {
      const usual = renewed(lease.record, { leaseMs: 9000, knownForMs: 0 }, true)
      lease.record = decodeRegionLease(encodeRegionLease(server.carry(lease.record, usual, nowMs, change)))
      return lease.record.leaseMs
    },
  }
  return lease
}

it('covers the lease of a stop in each renewal, whichever server makes it, and then forgets the stop', () => {
  const lease = region()
  let servers = [new PlannedStops(), new PlannedStops()] as const
  expect(lease.renew(servers[0], 0, begins('x'))).toBe(STOP_LEASE_MS)
  for (let second = 1; second <= 130; second++) {
    if (second === 40) servers = [servers[0], new PlannedStops()]
    const leaseMs = lease.renew(servers[second % 2 === 0 ? 0 : 1], second * 1000)
    expect(second * 1000 + leaseMs).toBeGreaterThanOrEqual(STOP_LEASE_MS)
  }
  expect(lease.record).toEqual({ term: 1n, counter: 131n, status: 'live', leaseMs: 9000 })
})

it('ends only the stops that their own node names', () => {
  const [lease, server] = [region(), new PlannedStops()]
  lease.renew(server, 0, begins('x'))
  lease.renew(server, 0, begins('y'))
  expect(lease.renew(server, 0, { ends: ['x', 'y'], node: B })).toBe(STOP_LEASE_MS)
  expect(lease.renew(server, 0, { ends: ['x'], node: A })).toBe(STOP_LEASE_MS)
  expect(lease.renew(server, 0, { ends: ['y'], node: A })).toBe(9000)
})

it('keeps a stop through a bar, and not through a silence that was waited out', () => {
  for (const [status, leaseMs] of [
    ['live', STOP_LEASE_MS],
    ['silent', 9000],
  ] as const) {
    const lease = region()
    lease.renew(new PlannedStops(), 0, begins('x'))
    lease.record = lease.record && passedOn(lease.record, { term: 3n, status })
    expect(lease.renew(new PlannedStops(), 0)).toBe(leaseMs)
  }
})

it('counts a repeated request once, and refuses too many stops', () => {
  const [lease, server] = [region(), new PlannedStops()]
  for (let id = 0; id < STOPS_MAX; id++) lease.renew(server, 0, begins(String(id)))
  lease.renew(server, 0, begins('0'))
  expect(() => lease.renew(server, 0, begins('0', B))).toThrow('256 planned stops')
})
