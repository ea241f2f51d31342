import { seededRandom } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { groupLeases, LEASES } from './lease-groups.ts'
import type { Leased } from './lease-groups.ts'

// Tests how shards share a few sequences for the ends of their write leases. Sharing may shorten a lease, but never extend
// it.

function renewed(shards: readonly Leased[], untilMs: (at: number) => number): (Leased & { endMs: number })[] {
  const wanted = shards.map(({ lease }, at) => ({ lease, untilMs: untilMs(at) }))
  const { ends, moved } = groupLeases(wanted, 0)
  return wanted.map((shard) => {
    const lease = moved.get(shard) ?? shard.lease
    return { ...shard, lease, endMs: ends.get(lease ?? 0) ?? Infinity }
  })
}
const NEW: readonly Leased[] = Array.from({ length: 200 }, () => ({ lease: undefined, untilMs: 0 }))

it('lengthens no lease, however many differ', () => {
  const random = seededRandom(1)
  for (let [round, shards] = [0, renewed(NEW, () => 0)]; round < 50; round++) {
    shards = renewed(shards, () => random.int(2 ** random.int(30)))
    expect(shards.filter(({ lease = 0, endMs, untilMs }) => endMs > untilMs || lease < 1 || lease > LEASES)).toEqual([])
  }
})

it('keeps the leases of the others while one after another ends and returns', () => {
  for (let [late, shards] = [0, renewed(NEW, () => 8000)]; late < NEW.length; late++) {
    shards = renewed(shards, (at) => (at === late ? 0 : 8000))
    expect(shards.filter(({ endMs, untilMs }) => endMs !== untilMs)).toEqual([])
  }
})

it('moves nobody who is one renewal behind', () => {
  expect(
    groupLeases(
      [8000, 8000, 6500].map((untilMs) => ({ lease: 1, untilMs })),
      0,
    ),
  ).toEqual({ ends: new Map([[1, 6500]]), moved: new Map() })
})

it('leaves the group to the one shard that stays when all others move away', () => {
  const before = renewed(NEW, () => 8000)
  expect(renewed(before, (at) => (at === 0 ? 8000 : 0))[0]).toEqual(before[0])
})
