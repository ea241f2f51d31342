import { encodeRegionLease } from '@meridian/global'
import { auditRecord } from '@meridian/topology'
import { expect, it } from 'vitest'
import { isReturn } from './hit-keys.ts'

const lease = (term: bigint, status: string) => encodeRegionLease({ term, counter: 9n, status, leaseMs: 9000 })

it.each([
  ['after it has seen its silence', lease(2n, 'silent'), lease(2n, 'live'), true],
  ['with the map that it had before the cut', lease(1n, 'live'), lease(2n, 'live'), true],
  ['not at its loss', lease(1n, 'live'), lease(2n, 'silent'), false],
])('finds the return of a region in the audit log: %s', (_, before, value, expected) => {
  const record = auditRecord([{ key: '/region/eu', before, value }], () => ({ stamp: '', server: 's1' }))
  expect([isReturn(record, 'eu'), isReturn(record, 'us')]).toEqual([expected, false])
})
