import { regionLeaseKey } from '@meridian/topology'
import { expect, it } from 'vitest'
import { call } from '../../test/operation-rig.ts'
import { takeoverWorld } from '../../test/takeover-world.ts'
import { CITIES, EAST, WEST } from '../../test/world.ts'
import { encodeRegionLease } from '../region-lease/region-lease.ts'
import { ownershipHandlers } from './handlers.ts'
import type { OwnershipParts } from './handlers.ts'

it.each([
  ['nobody knows of its database', EAST, 'down', false, false],
  ['another region is asked', WEST, 'up', false, false],
  ['its agent has registered in the new store', EAST, 'up', false, true],
  ['its region is attested to be off', WEST, 'down', true, true],
])('a range of a pool whose store is lost, while %s', async (_, region, status, poweredOff, isGivenUp) => {
  await using world = await takeoverWorld()
  const range = { ...world.view.ranges.list(CITIES)[0], status: 'active', pool: 'shop', generation: 1n }
  const bar = { reason: '', poweredOff }
  const value = encodeRegionLease({ term: 2n, counter: 1n, status: 'barred', leaseMs: 9000, bar })
  const server = {
    region,
    ownership: { lookup: () => Promise.resolve(range) },
    globalView: {
      record: (key: string) => ({ key, modRevision: 1n, value: key === regionLeaseKey(EAST) ? value : undefined }),
      regionStores: new Map([[EAST, { lost: new Map([[range.rangeId, 1n]]), sinceWallMs: 0 }]]),
    },
    regionView: { nodeRecords: () => [{ pool: 'shop', status }] },
    wallMs: () => 60_000,
  }
  const { markRangeLost } = ownershipHandlers(() => server as unknown as OwnershipParts)
  const marked = markRangeLost({ keyspace: CITIES, key: Buffer.of(), operation: 'lost', dryRun: true }, call)
  if (isGivenUp) expect((await marked).ranges).toHaveLength(1)
  else await expect(marked).rejects.toThrow(`meridian region failover ${EAST} --powered-off --even-stranded`)
})
