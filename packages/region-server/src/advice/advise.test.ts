import type { TaxGap } from '@meridian/protocol'
import { costModel, usageOf } from '@meridian/tax'
import { expect, it } from 'vitest'
import { FREE, taxOf, WORLD } from '../../test/tenant-counts.ts'
import type { Counts } from '../../test/tenant-counts.ts'
import { advise } from './advise.ts'
import type { AdviceFacts } from './advise.ts'
import { lastMoveIn, savingOf } from './move-saving.ts'

const HOUR_MS = 3_600_000
const advised = (counts: Counts, facts: Partial<AdviceFacts> = {}, limit = 100, gaps: TaxGap[] = []) =>
  advise(
    taxOf(counts, { fromWallMs: 0, toWallMs: HOUR_MS }, () => 'us', gaps),
    { ...FREE, ...facts },
    { limit },
  )
const gap = (region: string, minutes: number, ongoing = false): TaxGap => ({
  region,
  proxy: '',
  reason: 'it was silent',
  fromWallMs: HOUR_MS - minutes * 60_000,
  toWallMs: HOUR_MS,
  ongoing,
})

it('moves tenants to their clients, and predicts the saving', async () => {
  const { moves, stays, rooms } = await advised({ near: { us: 1000 }, far: { eu: 1000 }, mixed: { ap: 900, us: 100 } })
  expect(moves).toMatchObject([
    { tenant: 'mixed', from: 'us', to: 'ap', savingMs: 184 },
    { tenant: 'far', to: 'eu', savingMs: 70, dailySavingMs: 24 * 70_000 },
  ])
  expect(stays).toEqual([])
  expect(rooms[0]).toEqual({ region: 'ap', source: 'nobody knows', addedBytes: 2 ** 20 })
})

it('says why each tenant that would gain stays', async () => {
  const sizes = { bound: 1, huge: 2 ** 40, wide: 2000, first: 1, second: 1 }
  const counts = Object.fromEntries(['bound', 'huge', 'wide', 'silent', 'second'].map((name) => [name, { eu: 1000 }]))
  const { moves, stays } = await advised(
    { ...counts, first: { eu: 2000 } },
    {
      rooms: [{ region: 'eu', bytes: 1000, source: 'given' }],
      judge: (tenant, region) => (tenant === 'bound' ? { reason: 'residency', why: 'a rule' } : { copies: [region] }),
      sizesOf: async () => new Map(Object.entries(sizes)),
    },
    1,
  )
  expect(moves).toMatchObject([{ tenant: 'first' }])
  expect(Object.fromEntries(stays.map(({ tenant, reason }) => [tenant, reason]))).toEqual({
    bound: 'residency',
    huge: 'copy-cost',
    wide: 'room',
    silent: 'size-unknown',
    second: 'limit',
  })
})

it('takes the second best region if the best is full', async () => {
  const rooms = [{ region: 'ap', bytes: 0, source: 'given' }]
  expect((await advised({ a: { ap: 1000 } }, { rooms })).moves).toMatchObject([{ to: 'eu', savingMs: 50 }])
})

it('says what keeps moving tenants from their best region', async () => {
  const judge = (_, region) => (region === 'ap' ? { reason: 'home-copy', why: 'it has no copy' } : { copies: [] })
  expect(await advised({ a: { ap: 1000 }, b: { ap: 900 }, c: { eu: 900 } }, { judge })).toMatchObject({
    moves: [{ to: 'eu' }, { to: 'eu' }, { to: 'eu' }],
    warnings: ['2 moving tenants would save more in ap, but it has no copy'],
  })
})

it('never takes a gap as zero', async () => {
  const counts = { clear: { eu: 1000 }, close: { eu: 510, us: 490 } }
  expect((await advised(counts)).moves).toHaveLength(2)
  expect((await advised(counts, {}, 100, [gap('us', 3), gap('us', 2)])).moves).toMatchObject([
    { tenant: 'clear', savingMs: expect.closeTo(70 - 70 / 19) },
  ])
  for (const each of [gap('us', 7), gap('ap', 0.2, true)])
    expect(await advised(counts, {}, 100, [each])).toMatchObject({
      moves: [],
      withheld: expect.stringContaining('it was silent'),
    })
})

it('sets the predicted saving of the last move beside the measured one', () => {
  const flow = (owner: string, distanceMs: number) => ({
    clientRegion: 'eu',
    owner,
    usage: { ...usageOf(), transactions: 10, roundTrips: 20, distanceMs, holdMs: owner === 'eu' ? 900 : 0 },
  })
  const points = [
    [flow('eu', 500)],
    [flow('ap', 3600)],
    [flow('us', 1500)],
    [flow('eu', 10), flow('us', 1500)],
    [flow('eu', 10)],
  ].map((flows, at) => ({ fromWallMs: at, toWallMs: at + 1, flows, usage: undefined, lostMs: 0 }))
  const saving = (count: number, owner: string) => {
    const move = lastMoveIn(points.slice(0, count), owner)
    return move && savingOf(move, costModel(WORLD))
  }
  expect(saving(5, 'eu')).toEqual({
    from: 'us',
    to: 'eu',
    transactionsBefore: 20,
    transactionsAfter: 20,
    predictedMs: 140,
    measuredMs: 149,
  })
  expect(saving(3, 'eu')).toMatchObject({ predictedMs: 140, measuredMs: undefined })
  expect(saving(1, 'eu')).toBeUndefined()
})
