import { keyOfText, operationId } from '@meridian/topology'
import type { SetRangePolicyRequest } from '@meridian/protocol'
import { expect, it } from 'vitest'
import { call, CITIES, openOperationRig } from '../../test/operation-rig.ts'
import { policyHandlers } from './policy-handlers.ts'

it('the failover policy of a range can be set and read', async () => {
  await using opened = await openOperationRig()
  const { setRangePolicy } = policyHandlers(opened.parts)
  await opened.cities('FR')
  const set = (operation: string, failover: string, budgetMs: bigint) =>
    setRangePolicy({ operation, keyspace: 'cities', key: Buffer.from('FR/1'), failover, budgetMs }, call)
  expect((await set('p-1', 'manual', 600_000n)).range).toMatchObject({ failover: 'manual', budgetMs: 600_000n })
  expect((await set('p-2', 'manual', 600_000n)).range).toMatchObject({ failover: 'manual', budgetMs: 600_000n })
  await expect(set('p-3', 'auto', 1n)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  await expect(set('p-4', 'never', 0n)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  await expect(set('p-5', 'manual', 2n ** 63n)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
})

it('each request replaces the loss that was stated before', async () => {
  await using opened = await openOperationRig()
  const { setRangePolicy } = policyHandlers(opened.parts)
  await opened.cities('FR')
  let count = 0
  const set = async (asked: Partial<SetRangePolicyRequest>) => {
    const place = { operation: `p-${(count += 1)}`, keyspace: 'cities', key: Buffer.from('FR/1') }
    const { range } = await setRangePolicy({ ...place, failover: '', budgetMs: 0n, ...asked }, call)
    return [range?.failover, range?.maxLagMs ?? range?.anyLag]
  }
  expect(await set({ failover: 'manual' })).toEqual(['manual', undefined])
  expect(await set({ maxLagMs: 0 })).toEqual(['manual', undefined])
  expect(await set({ failover: 'auto' })).toEqual(['auto', undefined])
  expect(await set({ maxLagMs: 0 })).toEqual(['auto', true])
  expect(await set({ failover: 'auto' })).toEqual(['auto', undefined])
  await expect(set({ maxLagMs: 14_999 })).rejects.toThrow('at least 15s')
})

it('one request sets all ranges of a keyspace, also more than fit into one commit', async () => {
  await using opened = await openOperationRig()
  const { setRangePolicy } = policyHandlers(opened.parts)
  await opened.cities(...Array.from({ length: 39 }, (_, at) => `k${at}`))
  const { ownership, globalView } = opened.parts()
  const split = { kind: 'split', keyspace: CITIES, at: [keyOfText('z')] } as const
  await ownership.mutate(operationId('last'), split, call.signal)
  const request = { operation: 'all', keyspace: 'cities', key: Buffer.alloc(0), failover: 'manual', budgetMs: 7000n }
  expect((await setRangePolicy({ ...request, wholeKeyspace: true }, call)).rangeCount).toBe(41)
  await ownership.catchUp(call.signal)
  expect(new Set(globalView.ranges.list().map(({ budgetMs }) => budgetMs))).toEqual(new Set([7000]))
})
