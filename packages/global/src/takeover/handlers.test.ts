import { drainKey, regionLeaseKey } from '@meridian/topology'
import { expect, it } from 'vitest'
import { AP, call, openOperationRig, sightOf, US } from '../../test/operation-rig.ts'
import { takeoverHandlers } from './handlers.ts'

it('an operator can fail over a region, and can see the plan first', async () => {
  await using opened = await openOperationRig()
  const handlers = takeoverHandlers(opened.parts)
  await opened.cities('FR')
  opened.sights.set(US, sightOf(US, { verdict: 'late', stillMs: 5000 }))
  opened.copied.set(2, new Set([AP]))
  const request = {
    region: 'us',
    reason: 'fire',
    poweredOff: false,
    evenStranded: false,
    evenAlive: false,
    dryRun: true,
  }
  const dry = await handlers.failOverRegion(request, call)
  expect(dry.operation).toBeUndefined()
  expect(dry.takes.map(({ target, obstacles }) => [target, obstacles])).toEqual([
    ['eu', []],
    ['ap', []],
  ])
  expect(dry.candidates.map(({ rangeId, region, objection }) => `${rangeId} ${region} ${objection}`.trim())).toEqual([
    '1 eu',
    '1 ap',
    '2 ap',
    '2 eu has no standby page of it',
  ])
  const named = await handlers.failOverRegion({ ...request, target: 'ap' }, call)
  expect(named.takes.map(({ target }) => target)).toEqual(['ap', 'ap'])
  await expect(handlers.failOverRegion({ ...request, target: 'us' }, call)).rejects.toThrow('Name one of: ap, eu')
  opened.silent.add('ap-n1')
  const stranded = await handlers.failOverRegion(request, call)
  expect(stranded.takes[1]?.obstacles).toEqual(['ap has no write quorum for 1 shard, such as 2.0'])
  await expect(handlers.failOverRegion({ ...request, dryRun: false }, call)).rejects.toMatchObject({
    code: 'NOT_ENOUGH_NODES',
  })
  opened.silent.clear()
  const done = await handlers.failOverRegion({ ...request, dryRun: false }, call)
  expect(done.operation).toMatchObject({ operation: 'takeover:us:2', phase: 'taking', reason: 'by hand' })
  await expect(handlers.failOverRegion({ ...request, region: 'mars' }, call)).rejects.toMatchObject({
    code: 'REGION_UNKNOWN',
  })
  // After the drain has ended, the region may renew again.
  await handlers.undrainRegion({ region: 'us', operation: '' }, call)
  const lease = await opened.store.get(regionLeaseKey(US), { signal: call.signal })
  expect(Buffer.from(lease?.value ?? []).toString()).toContain('"status":"live"')
})

it('a late retry of a drain does not drain a region that has returned', async () => {
  await using opened = await openOperationRig()
  const { drainRegion, undrainRegion } = takeoverHandlers(opened.parts)
  const isDrainedBy = async (operation) => {
    await drainRegion({ region: 'us', operation }, call)
    return (await opened.store.get(drainKey(US), { signal: call.signal })) !== undefined
  }
  expect(await isDrainedBy('first')).toBe(true)
  await undrainRegion({ region: 'us', operation: '' }, call)
  expect(await isDrainedBy('first')).toBe(false)
  expect(await isDrainedBy('second')).toBe(true)
})

it.each([
  ['ended a drain', true],
  ['found no drain', false],
])('a late retry of an undrain that %s does not end a newer drain', async (_, wasDrained) => {
  await using opened = await openOperationRig()
  const { drainRegion, undrainRegion } = takeoverHandlers(opened.parts)
  const isDrainedAfter = async (operation: string) => {
    await undrainRegion({ region: 'us', operation }, call)
    return (await opened.store.get(drainKey(US), { signal: call.signal })) !== undefined
  }
  if (wasDrained) await drainRegion({ region: 'us', operation: 'older' }, call)
  expect(await isDrainedAfter('first')).toBe(false)
  await drainRegion({ region: 'us', operation: 'newer' }, call)
  expect(await isDrainedAfter('first')).toBe(true)
  expect(await isDrainedAfter('second')).toBe(false)
})

it('a region that another region still hears is never powered off, and is failed over only on demand', async () => {
  await using opened = await openOperationRig()
  const probes = { ...opened.parts().probes, from: () => Promise.resolve(['us-n1:1']) }
  const { failOverRegion } = takeoverHandlers(() => ({ ...opened.parts(), probes }))
  const request = { region: 'us', reason: '', poweredOff: false, evenStranded: true, evenAlive: false, dryRun: false }
  const says = 'us still runs: us-n1:1 answers ap'
  expect((await failOverRegion({ ...request, dryRun: true }, call)).refusal).toContain(says)
  for (const how of [{}, { poweredOff: true }, { poweredOff: true, evenAlive: true }])
    await expect(failOverRegion({ ...request, ...how }, call)).rejects.toThrow(says)
  const { operation } = await failOverRegion({ ...request, evenAlive: true }, call)
  expect(operation).toMatchObject({ operation: 'takeover:us:2', phase: 'taking' })
})

it('a region is failed over by a new look at the leases: the look from before its loss shows the others as late', async () => {
  await using opened = await openOperationRig()
  await opened.cities('FR')
  const renewing = new Map(opened.sights)
  for (const region of renewing.keys()) opened.sights.set(region, sightOf(region, { verdict: 'late', stillMs: 6000 }))
  const catchUp = () => Promise.resolve(renewing.forEach((sight, region) => opened.sights.set(region, sight)))
  const probes = { ...opened.parts().probes, from: () => Promise.resolve(['us-n1:1']) }
  const authority = { ...opened.parts().authority, catchUp }
  const { failOverRegion } = takeoverHandlers(() => ({ ...opened.parts(), authority, probes }))
  const request = { region: 'us', reason: '', poweredOff: true, evenStranded: false, evenAlive: false, dryRun: true }
  const { takes, refusal } = await failOverRegion(request, call)
  expect(takes.map(({ obstacles }) => obstacles)).toEqual([[], []])
  // Only regions that renew are asked whether they hear it.
  expect(refusal).toContain('us still runs')
})

it('anybody who may read can see what the loss of a region would mean', async () => {
  await using opened = await openOperationRig()
  const handlers = takeoverHandlers(opened.parts)
  await opened.cities('FR')
  opened.copied.set(2, new Set([AP]))
  const { ranges, ...loss } = await handlers.predictRegionLoss({ region: 'us' }, call)
  expect(ranges.map(({ target, unavailableMs }) => [target, (unavailableMs ?? 0n) > 8000n])).toEqual([
    ['eu', true],
    ['ap', true],
  ])
  expect(loss).toMatchObject({ brake: '', votersLeft: 2, votersNeeded: 2 })
  await expect(handlers.predictRegionLoss({ region: 'mars' }, call)).rejects.toMatchObject({ code: 'REGION_UNKNOWN' })
})
