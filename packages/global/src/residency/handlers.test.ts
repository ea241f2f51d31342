import { expect, it } from 'vitest'
import { call, CITIES, openOperationRig } from '../../test/operation-rig.ts'
import { globalHandlers } from '../handlers.ts'

const ALL = ['us', 'eu', 'ap']

async function open() {
  const rig = await openOperationRig()
  const handlers = globalHandlers(rig.parts)
  const set = (more) =>
    handlers.residency.setResidency({ operation: 'rule', keyspace: CITIES, regions: ALL, ...more }, call)
  const rules = async () => {
    await rig.ownership.catchUp(call.signal)
    return rig.globalView.ranges.list().map(({ keyspaceResidency }) => keyspaceResidency?.join())
  }
  return { ...rig, handlers, set, rules }
}

it('the rule of a keyspace reaches all its ranges, and a repeated call does not bring it back', async () => {
  await using rig = await open()
  await rig.cities(...Array.from({ length: 39 }, (_, at) => `k${at}`))
  await rig.ownership.mutate('more', { kind: 'split', keyspace: CITIES, at: ['x', 'y'] }, call.signal)
  expect(await rig.set({ validateOnly: true })).toMatchObject({ changed: 42 })
  expect(new Set(await rig.rules())).toEqual(new Set([undefined]))
  expect(await rig.set({})).toMatchObject({ changed: 42 })
  expect(new Set(await rig.rules())).toEqual(new Set(['ap,eu,us']))
  await rig.handlers.residency.clearResidency({ operation: 'clear', keyspace: CITIES }, call)
  expect(await rig.set({})).toMatchObject({ changed: 42 })
  expect(new Set(await rig.rules())).toEqual(new Set([undefined]))
})

it.each([
  ['REGION_UNKNOWN', { regions: ['mars'] }],
  ['INVALID_ARGUMENT', { regions: [] }],
  ['KEYSPACE_UNKNOWN', { keyspace: 'other' }],
  ['RESIDENCY_VIOLATION', { regions: ['eu'] }],
  ['GENERATION_MISMATCH', { key: Buffer.from('k'), expectedGeneration: 9n }],
])('a rule is refused with %s, in a dry run too', async (code, request) => {
  await using rig = await open()
  await rig.cities()
  for (const validateOnly of [true, false])
    await expect(rig.set({ ...request, validateOnly })).rejects.toMatchObject({ code })
})

it('of a rule and a transfer against it that are sent at once, exactly one commits', async () => {
  await using rig = await open()
  await rig.cities()
  const assignments = [{ start: '', owner: 'us', standbys: [] }]
  await rig.ownership.mutate('alone', { kind: 'assign', keyspace: CITIES, assignments }, call.signal)
  const transfer = { operation: 'move', keyspace: CITIES, key: '', target: 'eu', reason: '' }
  const outcomes = await Promise.allSettled([
    rig.set({ regions: ['us'] }),
    rig.parts().transfers.begin(transfer, call.signal),
  ])
  expect(outcomes.map(({ reason }) => reason?.code).filter(Boolean)).toEqual(['RESIDENCY_VIOLATION'])
})
