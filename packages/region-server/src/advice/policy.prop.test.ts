import { VALUE_BYTES_MAX } from '@meridian/store'
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { FREE, REGIONS, taxOf } from '../../test/tenant-counts.ts'
import type { Counts } from '../../test/tenant-counts.ts'
import { followedCodec, markOf, NOTHING_FOLLOWED, withMoves } from './followed.ts'
import { look } from './policy.ts'
import type { Streaks } from './policy.ts'

// Times are minutes of virtual time. The policy looks once in each.

const MINUTE_MS = 60_000
const DAY = 1440

interface Play {
  readonly minutes: number
  /** All transactions up to this time. */
  readonly countsAt: (minute: number) => Counts
  /** Another server decides from then on. After a restart of all, the counts are gone too. */
  readonly events?: readonly { readonly at: number; readonly isRestart: boolean }[]
  readonly regions?: readonly string[]
  /** The control: nobody knows which regions a tenant has left. */
  readonly forgets?: boolean
}

/** Tenants begin in us. Only the stored bytes outlast a server. */
async function play({ minutes, countsAt, events = [], regions = REGIONS, forgets = false }: Play) {
  const moves: { tenant: string; to: string; at: number }[] = []
  const owners = new Map<string, string>()
  let stored = followedCodec.encode(NOTHING_FOLLOWED)
  let streaks: Streaks = new Map()
  let countedFrom = 0
  for (let now = 1; now <= minutes; now += 1) {
    for (const { isRestart } of events.filter(({ at }) => at === now)) {
      streaks = new Map()
      if (isRestart) countedFrom = now
    }
    const from = (sinceMs: number): number => Math.max(countedFrom, now - sinceMs / MINUTE_MS)
    const taxes = async (sinceMs: number) => {
      const [all, old] = [countsAt(now), countsAt(from(sinceMs))]
      for (const [tenant, own] of Object.entries(all))
        for (const [region, count] of Object.entries(own)) own[region] = count - (old[tenant]?.[region] ?? 0)
      return taxOf(
        all,
        { fromWallMs: from(sinceMs) * MINUTE_MS, toWallMs: now * MINUTE_MS },
        (tenant) => owners.get(tenant) ?? 'us',
      )
    }
    const followed = { ...followedCodec.decode(stored), ...(forgets && { left: [] }) }
    const world = {
      everyMs: 10_000,
      wallMs: now * MINUTE_MS,
      followed,
      regionsOf: () => regions,
      taxes,
      facts: async () => FREE,
    }
    const outcome = await look(world, streaks)
    streaks = outcome.streaks
    if (outcome.moves.length > 0) stored = followedCodec.encode(outcome.followed)
    for (const { tenant, to } of outcome.moves) {
      owners.set(tenant, to)
      moves.push({ tenant, to, at: now })
    }
  }
  return moves
}

/** The clients are in `first` for a share of each period, and then in `second`. */
const alternating =
  (period: number, share: number, first: string, second: string) =>
  (minute: number): Counts => {
    const inFirst = Math.floor(minute / period) * share * period + Math.min(minute % period, share * period)
    return { a: { [first]: Math.round(600 * inFirst), [second]: Math.round(600 * (minute - inFirst)) } }
  }

const neverReturns = (forgets: boolean) =>
  fc.asyncProperty(
    fc.record({
      // From six seconds to a week.
      period: fc.noBias(fc.integer({ min: -10, max: 40 })).map((tenths) => 10 ** (tenths / 10)),
      share: fc.constantFrom(0.1, 0.3, 0.5, 0.7, 0.9),
      pair: fc.shuffledSubarray(REGIONS, { minLength: 2, maxLength: 2 }),
      events: fc.array(fc.record({ at: fc.noBias(fc.nat(99)), isRestart: fc.boolean() }), { maxLength: 8 }),
    }),
    async ({ period, share, pair: [first = '', second = ''], events }) => {
      const minutes = Math.ceil(Math.max(DAY / 2, 2.5 * period))
      const timed = events.map(({ at, isRestart }) => ({ at: Math.ceil((at * minutes) / 100), isRestart }))
      const moves = await play({ minutes, countsAt: alternating(period, share, first, second), events: timed, forgets })
      const owners = ['us', ...moves.map(({ to }) => to)]
      return new Set(owners).size === owners.length && moves.every(({ to }) => to === first || to === second)
    },
  )
const RUNS = { seed: 48, numRuns: 50, endOnFailure: true }

it('never moves a tenant back, whatever the period of its clients, and whichever server decides', async () => {
  expect((await fc.check(neverReturns(false), RUNS)).counterexample).toBeNull()
}, 60_000)

it('the control: without the stored record, tenants do move back', async () => {
  expect(await fc.check(neverReturns(true), RUNS)).toMatchObject({
    failed: true,
    errorInstance: { message: expect.stringContaining('returning false') },
  })
}, 60_000)

const steady = (minute: number): Counts => ({ a: { eu: 600 * minute } })

it.each<[string, Partial<Play>, string[]]>([
  ['follows steady demand, once it has two hours of counts', {}, ['eu 120']],
  ['needs them again after a restart', { events: [{ at: 100, isRestart: true }] }, ['eu 220']],
  ['waits 15 minutes under a new server', { events: [{ at: 119, isRestart: false }] }, ['eu 133']],
  ['stays without a policy', { regions: [] }, []],
  ['keeps to the regions of its policy', { regions: ['ap', 'us'] }, []],
  ['stays if its clients change every half hour', { countsAt: alternating(60, 0.5, 'us', 'eu') }, []],
  ['stays for a nightly job', { countsAt: alternating(DAY, 0.9, 'us', 'eu'), minutes: 3 * DAY }, []],
  ['stays for a burst', { countsAt: (minute) => ({ a: { us: minute, eu: minute > 200 ? 1e6 : 0 } }) }, []],
])('a tenant %s', async (_, how, moves) => {
  expect((await play({ minutes: DAY, countsAt: steady, ...how })).map(({ to, at }) => `${to} ${at}`)).toEqual(moves)
})

it('moves at most 100 tenants in an hour, the busiest first, also under a new server', async () => {
  const countsAt = (minute: number): Counts =>
    Object.fromEntries(Array.from({ length: 150 }, (_, at) => [at, { eu: (100 + at) * minute }]))
  const moves = await play({ minutes: 200, countsAt, events: [{ at: 121, isRestart: false }] })
  expect([...Map.groupBy(moves, ({ at }) => at)].map(([at, some]) => [at, some.length, some[0]?.tenant])).toEqual([
    [120, 100, '149'],
    [180, 50, '49'],
  ])
})

it('fits all that it remembers into one record', () => {
  const left = Array.from({ length: 40_000 }, (_, at) => markOf(String(at), 'us'))
  const full = withMoves({ left, jobs: [] }, [], 0)
  expect(full.left.at(-1)).toBe(left.at(-1))
  expect(followedCodec.encode(full).length).toBeLessThan(VALUE_BYTES_MAX)
})
