import type { PlanTransfersRequest, TransferRangeRequest } from '@meridian/protocol'
import { keyOfText, operationId, rangeId } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import {
  AP,
  call,
  CITIES,
  EU,
  openOperationRig,
  sightOf,
  takeoverEntry,
  transferEntry,
  US,
} from '../../test/operation-rig.ts'
import { journalHandlers } from '../journal/handlers.ts'
import { transferHandlers } from './handlers.ts'

async function rig() {
  const opened = await openOperationRig()
  return Object.assign(opened, { handlers: { ...transferHandlers(opened.parts), ...journalHandlers(opened.parts) } })
}

const order = (change: Partial<TransferRangeRequest> = {}): TransferRangeRequest => ({
  operation: 'move-1',
  keyspace: 'cities',
  key: Buffer.from('FR/1'),
  target: 'eu',
  reason: 'upgrade',
  expectedGeneration: 0n,
  ...change,
})

const query = (change: Partial<PlanTransfersRequest> = {}): PlanTransfersRequest => ({
  keyspace: '',
  key: Buffer.alloc(0),
  target: '',
  evacuate: '',
  returnTo: '',
  ...change,
})

describe('a request for a transfer', () => {
  it('starts one transfer, and a repeated request returns the same one', async () => {
    await using opened = await rig()
    await opened.cities('FR')
    const { operation } = await opened.handlers.transferRange(order(), call)
    expect(operation).toMatchObject({ operation: 'move-1', phase: 'prepare', source: 'us', target: 'eu', rangeId: 2 })
    expect(await opened.handlers.transferRange(order(), call)).toEqual({ operation })
    expect(operation).toMatchObject({ keyspace: 'cities', reason: 'upgrade' })
    expect(await opened.handlers.getOperation({ operation: 'move-1' }, call)).toEqual({ operation })
  })

  it.each([
    ['REGION_UNKNOWN', { target: 'mars' }],
    ['INVALID_ARGUMENT', { operation: 'a b' }],
    ['INVALID_ARGUMENT', { keyspace: 'Cities' }],
    ['KEYSPACE_UNKNOWN', { keyspace: 'towns' }],
    ['KEY_TOO_LARGE', { key: Buffer.alloc(2000) }],
    ['REQUEST_TOO_LARGE', { reason: 'x'.repeat(401) }],
    ['GENERATION_MISMATCH', { expectedGeneration: 9n }],
  ])('is refused with %s (%#)', async (code, change) => {
    await using opened = await rig()
    await opened.cities('FR')
    await expect(opened.handlers.transferRange(order(change), call)).rejects.toMatchObject({ code })
    expect(opened.globalView.journal.size).toBe(0)
  })

  it('is refused if its operation id belongs to another operation', async () => {
    await using opened = await rig()
    await opened.cities('FR')
    await opened.remember(takeoverEntry(AP, 4n))
    await opened.handlers.transferRange(order(), call)
    for (const change of [{ target: 'ap' }, { key: Buffer.from('A'), operation: 'takeover:ap:4' }]) {
      await expect(opened.handlers.transferRange(order(change), call)).rejects.toMatchObject({
        code: 'OPERATION_REUSED',
      })
    }
  })
})

describe('the plan of transfers', () => {
  it('shows for one range the target region and the cost', async () => {
    await using opened = await rig()
    await opened.cities('FR')
    opened.loads.set(rangeId(2), { writesPerS: 200, lagEntries: new Map([[EU, 1200n]]) })
    const { transfers } = await opened.handlers.planTransfers(
      query({ keyspace: 'cities', key: Buffer.from('FR/1') }),
      call,
    )
    expect(transfers).toMatchObject([
      {
        range: { rangeId: 2 },
        target: 'eu',
        obstacles: [],
        shards: 1,
        lagEntries: 1200n,
        commitMs: 352.5,
        writesPerS: 200,
      },
    ])
  })

  it.each([
    ['a late target is an obstacle', 'late', [expect.stringContaining('eu is late')]],
    ['a time without a leader of G is none', 'renewing', []],
  ] as const)('%s', async (_, provenVerdict, obstacles) => {
    await using opened = await rig()
    await opened.cities('FR')
    opened.sights.set(EU, sightOf(EU, { verdict: 'late', provenVerdict, stillMs: 6000 }))
    const asked = query({ keyspace: 'cities', key: Buffer.from('FR/1'), target: 'eu' })
    expect(await opened.handlers.planTransfers(asked, call)).toMatchObject({ transfers: [{ obstacles }] })
  })

  it('lists all ranges of a region, and all ranges that a return would move back', async () => {
    await using opened = await rig()
    await opened.cities('FR', 'IT')
    const evacuate = query({ evacuate: 'us' })
    expect((await opened.handlers.planTransfers(evacuate, call)).transfers).toHaveLength(3)
    expect((await opened.handlers.planTransfers(query({ evacuate: 'eu' }), call)).transfers).toEqual([])
    await opened.ownership.mutate(
      operationId('takeover:us:2'),
      { kind: 'take-over', keyspace: CITIES, from: US, takes: [{ start: keyOfText('FR'), target: EU }] },
      call.signal,
    )
    await opened.ownership.catchUp(call.signal)
    await opened.parts().verbs.drain(US, operationId('d'), call.signal)
    await opened.ownership.catchUp(call.signal)
    const { transfers } = await opened.handlers.planTransfers(query({ returnTo: 'us' }), call)
    expect(transfers).toMatchObject([{ range: { rangeId: 2, owner: 'eu' }, target: 'us', obstacles: [] }])
    expect((await opened.handlers.planTransfers(evacuate, call)).transfers).toHaveLength(2)
  })

  it.each([
    ['INVALID_ARGUMENT', query()],
    ['INVALID_ARGUMENT', query({ keyspace: 'cities', evacuate: 'us' })],
    ['INVALID_ARGUMENT', query({ evacuate: 'us', target: 'us' })],
    ['INVALID_ARGUMENT', query({ returnTo: 'us', target: 'eu' })],
    ['REGION_UNKNOWN', query({ evacuate: 'mars' })],
    ['REGION_UNKNOWN', query({ evacuate: 'us', target: 'mars' })],
    ['KEYSPACE_UNKNOWN', query({ keyspace: 'towns' })],
  ])('is refused with %s (%#)', async (code, request) => {
    await using opened = await rig()
    await opened.cities()
    await expect(opened.handlers.planTransfers(request, call)).rejects.toMatchObject({ code })
  })
})

describe('operations', () => {
  it('are listed while they run, and with `all` also after they have ended', async () => {
    await using opened = await rig()
    await opened.remember(transferEntry({ operation: operationId('done'), phase: 'done', updatedWallMs: 90_000 }))
    await opened.remember(transferEntry({ operation: operationId('flying'), phase: 'freeze' }))
    await opened.remember(takeoverEntry(AP, 4n, { phase: 'taking', left: 2 }))
    const names = async (all: boolean) =>
      (await opened.handlers.listOperations({ all }, call)).operations.map(({ operation }) => operation)
    expect(await names(false)).toEqual(['takeover:ap:4', 'flying'])
    expect(await names(true)).toEqual(['takeover:ap:4', 'flying', 'done'])
  })

  it('are returned one by one with all known fields', async () => {
    await using opened = await rig()
    await opened.remember(takeoverEntry(AP, 4n))
    expect((await opened.handlers.getOperation({ operation: 'takeover:ap:4' }, call)).operation).toMatchObject({
      kind: 'takeover',
      source: 'ap',
      generation: 4n,
      reason: 'not renewed for 9.4 s',
      moved: 3,
      left: 0,
      ended: true,
    })
    await expect(opened.handlers.getOperation({ operation: 'nobody' }, call)).rejects.toMatchObject({
      code: 'OPERATION_UNKNOWN',
    })
  })

  it('can be aborted if they are transfers', async () => {
    await using opened = await rig()
    await opened.cities('FR')
    await opened.handlers.transferRange(order(), call)
    await opened.remember(takeoverEntry(AP, 4n))
    const abort = (operation: string) => opened.handlers.abortOperation({ operation, reason: 'no' }, call)
    expect((await abort('move-1')).operation).toMatchObject({ phase: 'aborted', note: 'no', ended: true })
    expect((await abort('move-1')).operation).toMatchObject({ phase: 'aborted' })
    await opened.remember(transferEntry({ operation: operationId('gone'), phase: 'done' }))
    await expect(abort('gone')).rejects.toMatchObject({ code: 'TRANSFER_ENDED' })
    await expect(abort('takeover:ap:4')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    await expect(abort('nobody')).rejects.toMatchObject({ code: 'OPERATION_UNKNOWN' })
  })
})

it('a merge of shards is listed and shown while it runs', async () => {
  await using opened = await rig()
  await opened.cities()
  const { handlers, ownership } = opened
  const freeze = { kind: 'merge-shards', keyspace: CITIES, start: keyOfText(''), step: { kind: 'freeze' } } as const
  await ownership.mutate(operationId('m1'), freeze, call.signal)
  await ownership.catchUp(call.signal)
  const { operation } = await handlers.getOperation({ operation: 'm1' }, call)
  expect(operation).toMatchObject({ kind: 'merge', phase: 'copy', rangeId: 1, source: US })
  expect(await handlers.listOperations({ all: false }, call)).toEqual({ operations: [operation] })
  await expect(handlers.abortOperation({ operation: 'm1', reason: '' }, call)).rejects.toThrow('cannot be aborted')
})
