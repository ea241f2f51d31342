import { EMPTY_KEY, keyOfText, operationId } from '@meridian/topology'
import type { MaxLag } from '@meridian/topology'
import { expect, it } from 'vitest'
import { call, CITIES, openOperationRig } from '../../test/operation-rig.ts'
import { changePolicies, oldPolicyChanges } from './old-policies.ts'

it.each<[MaxLag | undefined, object]>([
  [undefined, { failover: 'manual', budgetMs: 300_000 }],
  ['any', { failover: 'auto', budgetMs: 0, anyLag: true }],
  // Reference nodes tell no lag in time.
  [30_000, { failover: 'manual', budgetMs: 300_000 }],
])('with the loss %s, the old default becomes %j, and a stated limit stays', async (maxLag, policy) => {
  await using opened = await openOperationRig()
  await opened.cities('FR')
  const { ownership, globalView: view } = opened.parts()
  const limit = { failover: 'auto', budgetMs: 0, maxLagMs: 20_000 } as const
  const limiting = { kind: 'set-policy', keyspace: CITIES, start: keyOfText('FR'), ...limit } as const
  await ownership.mutate(operationId('limit'), limiting, call.signal)
  await ownership.catchUp(call.signal)
  await changePolicies(
    ownership,
    oldPolicyChanges(view, () => [], maxLag),
    call.signal,
  )
  await ownership.catchUp(call.signal)
  expect(view.ranges.list()).toMatchObject([{ start: EMPTY_KEY, ...policy }, limit])
  expect(oldPolicyChanges(view, () => [], maxLag)).toEqual([])
})
