import { SETTINGS_KEY } from '@meridian/topology'
import { expect, it } from 'vitest'
import { call, EU, openOperationRig, sightOf } from '../../test/operation-rig.ts'
import { settingsHandlers } from './handlers.ts'
import { openSettings } from './settings-store.ts'

const BEGUN = { regionLeaseMs: 9000, nodeLeaseMs: 6000, maxClockOffsetMs: 500, moratorium: false }

it('a change of the settings compares what the caller saw, changes only the named fields, and keeps the others', async () => {
  await using rig = await openOperationRig()
  await openSettings(rig.store, BEGUN, call.signal)
  const server = settingsHandlers(() => ({
    globalStore: rig.store,
    authority: { regions: () => [sightOf(EU)] },
    settingsComplaint: ({ nodeLeaseMs }) => (nodeLeaseMs < 500 ? 'too short' : undefined),
  }))
  const seen = await server.getSettings({}, call)
  expect(seen).toMatchObject({ settings: BEGUN, earlier: [], leases: [{ region: EU, leaseMs: 9000 }] })
  const expectedRevision = seen.revision
  const change = (request: Partial<typeof BEGUN>, dryRun = false) =>
    server.changeSettings({ ...request, expectedRevision, dryRun }, call)

  await expect(change({ nodeLeaseMs: 1 }, true)).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: 'too short',
  })
  expect(await change({ nodeLeaseMs: 4000 }, true)).toEqual({ revision: expectedRevision })
  const { revision } = await change({ nodeLeaseMs: 4000 })
  expect(revision).toBeGreaterThan(expectedRevision)
  await expect(change({ nodeLeaseMs: 5000 })).rejects.toMatchObject({ code: 'RANGE_BUSY' })
  // A dry run compares no revision, and a change without one is refused.
  expect(await change({ nodeLeaseMs: 5000 }, true)).toEqual({ revision })
  const blind = server.changeSettings({ nodeLeaseMs: 5000, expectedRevision: 0n, dryRun: false }, call)
  await expect(blind).rejects.toMatchObject({ code: 'RANGE_BUSY' })
  expect(await server.getSettings({}, call)).toMatchObject({
    settings: { ...BEGUN, nodeLeaseMs: 4000 },
    revision,
    earlier: [BEGUN],
  })
})

it('a server gets the stored settings, and never its own in place of ones that it cannot read', async () => {
  await using rig = await openOperationRig()
  await openSettings(rig.store, BEGUN, call.signal)
  expect(await openSettings(rig.store, { ...BEGUN, regionLeaseMs: 20_000 }, call.signal)).toMatchObject(BEGUN)
  const put = { kind: 'put', key: SETTINGS_KEY, value: Buffer.from('{}') } as const
  await rig.store.txn({ guards: [], operations: [put] }, call.signal)
  await expect(openSettings(rig.store, BEGUN, call.signal)).rejects.toMatchObject({ code: 'VERSION_MISMATCH' })
})
