import { expect, test } from 'vitest'
import { takeoverWorld as world } from '../../test/takeover-world.ts'
import { EAST, WEST } from '../../test/world.ts'
import { takeoverOperation } from '../journal/journal.ts'
import { PAUSE_KEY, pauseOf } from './pause-record.ts'

test('a pause holds a takeover back, says so, and ends by itself', async () => {
  await using w = await world()
  const { pause } = await w.pause({ forMs: 30_000 })
  expect(pause).toMatchObject({
    since: '2027-02-28T12:00:04.000Z',
    until: '2027-02-28T12:00:34.000Z',
    by: expect.stringContaining('alice'),
  })
  expect(w.audit()).toMatchObject({ why: 'cables', changes: [{ key: PAUSE_KEY, after: { until: pause?.until } }] })
  expect(w.authority.forecast(EAST)?.brake).toContain('(cables)')
  w.lose()
  await w.seconds(29)
  expect(w.owner()).toBe(EAST)
  expect(w.view.journal.get(takeoverOperation(EAST, 2n))).toMatchObject({
    phase: 'braked',
    note: expect.stringContaining('paused'),
  })
  await w.seconds(4)
  expect([w.owner(), pauseOf(w.view)]).toEqual([WEST, undefined])
})

test.each([
  ['the end of the authority', 1, 'live'],
  ['the change of the ranges', 2, 'silent'],
])('a pause that comes between the decision and %s wins', async (_, commit, status) => {
  await using w = await world()
  w.hooks.beforeCommit = async (count) => count === commit && w.pause({ forMs: 60_000 })
  w.lose()
  await w.seconds(20)
  const lease = w.authority.regions().find(({ region }) => region === EAST)?.record
  expect([w.owner(), lease?.status]).toEqual([EAST, status])
  expect((await w.resume(true)).ended?.reason).toBe('cables')
  await w.seconds(2)
  expect(w.owner()).toBe(EAST)
  await w.resume()
  expect(w.audit()).toMatchObject({ changes: [{ key: PAUSE_KEY, deleted: true }] })
  await w.seconds(3)
  expect([w.owner(), await w.resume()]).toEqual([WEST, { ended: undefined }])
})

test('a failover by hand works during a pause', async () => {
  await using w = await world()
  await w.pause({ forMs: 3_600_000 })
  w.lose()
  await w.seconds(12)
  await w.failOver()
  await w.seconds(13)
  expect([w.owner(), pauseOf(w.view)?.reason]).toEqual([WEST, 'cables'])
})

test('clocks that go back do not prolong a pause', async () => {
  await using w = await world()
  await w.pause({ forMs: 10_000 })
  w.hooks.offsetMs = -3_600_000
  await w.seconds(9)
  expect(pauseOf(w.view)).toBeDefined()
  await w.seconds(2)
  expect(pauseOf(w.view)).toBeUndefined()
})

test('a second pause replaces the first, and a repeated one does not', async () => {
  await using w = await world()
  await w.pause({ forMs: 5000, operation: 'a' })
  await w.seconds(3)
  expect((await w.pause({ forMs: 5000, operation: 'a' })).pause?.remainingMs).toBe(2000)
  const second = await w.pause({ until: '2027-02-28T13:01+01:00', reason: 'more cables' })
  expect(second).toMatchObject({ pause: { until: '2027-02-28T12:01:00.000Z' }, replaced: { reason: 'cables' } })
  await w.seconds(10)
  expect(pauseOf(w.view)?.reason).toBe('more cables')
})

test('a record that cannot be read is a pause, and resume ends it', async () => {
  await using w = await world()
  await w.put(PAUSE_KEY, Buffer.from('{"until":7}'))
  w.lose()
  await w.seconds(15)
  expect(w.owner()).toBe(EAST)
  expect((await w.resume()).ended).toMatchObject({ until: '', reason: expect.stringContaining('cannot read') })
  await w.seconds(3)
  expect(w.owner()).toBe(WEST)
})

test('what is refused or only checked changes nothing', async () => {
  await using w = await world()
  for (const [request, says] of [
    [{ forMs: 5000, reason: ' ' }, 'needs a reason'],
    [{}, 'needs an end'],
    [{ forMs: 5000, until: '2027-02-28T13:00Z' }, 'needs an end'],
    [{ forMs: 0 }, 'forMs: a pause lasts from 1s to 24h'],
    [{ forMs: 86_400_001 }, 'from 1s to 24h'],
    [{ until: '2027-02-28T11:00Z' }, 'until: a pause lasts'],
    [{ until: '2027-02-28T13:00' }, 'not a time with a zone'],
    [{ until: '2027-02-29T01:00Z' }, 'not a time with a zone'],
    [{ until: '2027-13-01T01:00Z' }, 'not a time with a zone'],
  ] as const)
    await expect(w.pause(request)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining(says),
    })
  expect((await w.pause({ forMs: 86_400_000, validateOnly: true })).pause?.remainingMs).toBe(86_400_000)
  expect(pauseOf(w.view)).toBeUndefined()
})
