import { silentLogger, systemClock } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { campaign } from '@meridian/store'
import { EMPTY_KEY, operationId } from '@meridian/topology'
import { expect, it, vi } from 'vitest'
import { AP, call, CITIES, EU, openOperationRig, sightOf, US } from '../../test/operation-rig.ts'
import { AUTHORITY_ROLE } from '../takeover/authority.ts'
import { keepSpares } from './spare-keeper.ts'

const REPLACE_AFTER_MS = 600_000

it('a standby region that stays away is replaced by the spare of the range, and only by the elected server', async () => {
  await using opened = await openOperationRig()
  const { ownership, globalView, sights, store } = opened
  await opened.cities()
  const { signal } = call
  const starts = [EMPTY_KEY]
  const assignments = [{ start: EMPTY_KEY, owner: US, standbys: [EU] }]
  await ownership.mutate(operationId('one'), { kind: 'assign', keyspace: CITIES, assignments }, signal)
  const policy = { spares: [AP] }
  await ownership.mutate(operationId('two'), { kind: 'set-replication', keyspace: CITIES, starts, policy }, signal)
  const standbys = () => globalView.ranges.list()[0]?.standbys

  const clock = new ManualClock()
  const elected = { role: AUTHORITY_ROLE, value: 'us.test:1', ttlMs: 60_000, clock: systemClock, log: silentLogger }
  const leadership = await campaign(store, { ...elected, signal })
  const stop = new AbortController()
  const { authority } = opened.parts()
  const options = { view: globalView, ownership, authority, replaceAfterMs: REPLACE_AFTER_MS, clock, log: silentLogger }
  const mutate = vi.spyOn(ownership, 'mutate')
  const running = keepSpares(options, leadership, stop.signal)
  const silent = { term: 2n, counter: 40n, status: 'silent', leaseMs: 9000 } as const
  const away = (stillMs: number) => sights.set(EU, sightOf(EU, { record: silent, verdict: 'silent', stillMs }))

  away(REPLACE_AFTER_MS - 1)
  await clock.advance(10_000)
  expect(mutate, 'it may still come back').not.toHaveBeenCalled()
  away(REPLACE_AFTER_MS)
  await clock.advance(10_000)
  await expect.poll(standbys).toEqual([AP])

  await ownership.mutate(operationId('three'), { kind: 'assign', keyspace: CITIES, assignments }, signal)
  await leadership.resign()
  mutate.mockClear()
  await clock.advance(10_000)
  await expect.poll(() => mutate).toHaveBeenCalled()
  await expect(mutate.mock.results[0]?.value).rejects.toMatchObject({ code: 'LEADERSHIP_LOST' })
  expect(standbys()).toEqual([EU])
  stop.abort()
  await running
})
