import { nodeId, zoneId } from '@meridian/topology'
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { BRAKE_OFF, braked, isExcessive } from './brake.ts'
import type { Brake } from './brake.ts'

const WAIT_MS = 6000
const EVERY_MS = 10_000
const TIMES = { waitMs: WAIT_MS, slowStartEveryMs: EVERY_MS }
const nodes = (count: number, zone = 'z') =>
  Array.from({ length: count }, (_, index) => ({ nodeId: nodeId(`n${index}`), zone: zoneId(zone) }))
/** In a region of one zone. */
const look = (before: Brake, nowMs: number, silent: number, up: number) =>
  braked(before, { nowMs, silent: nodes(silent), missing: nodes(silent), up: nodes(up), ...TIMES, most: 100 })

describe('the brake', () => {
  it.each([
    [1, 1, false],
    [1, 2, false],
    [2, 2, true],
    [1, 3, false],
    [2, 3, true],
    [2, 4, true],
    [2, 5, false],
    [3, 4, true],
    [2, 10, false],
    [3, 10, true],
    [3, 29, true],
    [3, 30, false],
    [3, 40, false],
    [4, 40, false],
    [5, 40, true],
    [100, 1000, false],
    [101, 1000, true],
  ])('%i lost nodes of %i turn the brake on: %s', (lost, of, on) => {
    expect(isExcessive(lost, of)).toBe(on)
  })

  it('lets a few nodes be declared dead at once, and counts them as lost for W_N', () => {
    const [first, two] = look(BRAKE_OFF, 0, 2, 10)
    expect([first.on, two]).toEqual([undefined, ['n0', 'n1']])
    const [second, none] = look(first, 3000, 1, 8)
    expect([second.on?.sinceMs, none]).toEqual([3000, []])
    const [, one] = look(first, WAIT_MS, 1, 8)
    expect(one).toEqual(['n0'])
  })

  it('lets one node per ten seconds be declared dead while it is on, and turns off when few are lost', () => {
    let brake = BRAKE_OFF
    const fell: [number, number][] = []
    let up = 11
    for (let nowMs = 0; nowMs <= 60_000; nowMs += 500) {
      const silent = Math.max(0, up - 6)
      const [next, given] = look(brake, nowMs, silent, up)
      brake = next
      up -= given.length
      if (given.length > 0) fell.push([nowMs, given.length])
    }
    // Five of eleven are silent: they are declared dead one by one. W_N after the third, two of eight are a normal loss.
    expect(fell).toEqual([
      [10_000, 1],
      [20_000, 1],
      [30_000, 1],
      [36_000, 2],
    ])
    expect(brake.on).toBeUndefined()
  })

  /** How many nodes are declared dead at which time, if `silent` of `total` stay silent. */
  function verdicts(silent: number, total: number): Record<number, number> {
    const [all, fell] = [nodes(total), {} as Record<number, number>]
    for (let [brake, nowMs, dead] = [BRAKE_OFF, 0, 0]; dead < silent && nowMs < 200_000; nowMs += 500) {
      const left = all.slice(dead, silent)
      const sight = { nowMs, silent: left, missing: left, up: all.slice(dead), ...TIMES, most: 100 }
      const [next, given] = braked(brake, sight)
      brake = next
      dead += given.length
      if (given.length > 0) fell[nowMs] = given.length
    }
    return fell
  }

  it.each([
    [2, 3, { 10_000: 1, 16_000: 1 }],
    [4, 4, { 10_000: 1, 20_000: 1, 30_000: 1, 36_000: 1 }],
    [5, 10, { 70_000: 5 }],
    [250, 500, { 70_000: 100, 70_500: 100, 71_000: 50 }],
    [99, 500, { 10_000: 1, 20_000: 1, 30_000: 1, 40_000: 1, 50_000: 1, 60_000: 1, 70_000: 93 }],
  ])('declares all of %i silent nodes among %i dead within 70 s', (silent, total, fell) => {
    expect(verdicts(silent, total)).toEqual(fell)
  })

  it('does not take a partition for the loss of a zone when its first node returns', () => {
    const [cut, up] = [nodes(50, 'a'), [...nodes(50, 'a'), ...nodes(50, 'b')]]
    const [held] = braked(BRAKE_OFF, { nowMs: 0, silent: cut, missing: cut, up, ...TIMES, most: 32 })
    const rest = cut.slice(1)
    expect(braked(held, { nowMs: 30_000, silent: rest, missing: rest, up, ...TIMES, most: 32 })[1]).toEqual([])
  })

  it('gives the end of a partition a whole grace period, although nodes have returned a minute before', () => {
    const steps = [
      [0, 8],
      [1000, 6],
      [12_000, 6],
      [62_000, 1],
      [71_999, 1],
    ] as const
    const brake = steps.reduce((before, [nowMs, silent]) => {
      const [next, given] = look(before, nowMs, silent, 10)
      expect(given).toEqual([])
      return next
    }, BRAKE_OFF)
    expect(look(brake, 72_000, 1, 10)[1]).toEqual(['n0'])
  })

  it('turns off when the silent nodes come back, and gives the last one ten seconds more', () => {
    const [on] = look(BRAKE_OFF, 0, 6, 10)
    expect(on.on).toBeDefined()
    expect(look(on, 500, 0, 10)[0].on).toBeUndefined()
    const [waiting, none] = look(on, 500, 1, 10)
    expect([waiting.on?.nextMs, none, look(waiting, 10_499, 1, 10)[1]]).toEqual([10_500, [], []])
    expect(look(waiting, 10_500, 1, 10)).toMatchObject([{ on: undefined }, ['n0']])
  })

  it('declares none of 5,000 nodes dead if their servers take back only 30 a second', () => {
    let [brake] = look(BRAKE_OFF, 0, 5000, 10_000)
    for (let [nowMs, silent] = [3000, 4910]; silent > 0; nowMs += 3000, silent -= 90) {
      const [next, given] = look(brake, nowMs, silent, 10_000)
      expect(given, `at ${nowMs} ms`).toEqual([])
      brake = next
    }
  })

  it('lets nodes that keep coming and going delay a verdict by a minute at most', () => {
    let [brake] = look(BRAKE_OFF, 0, 6, 20)
    const fell: number[] = []
    for (let nowMs = 1000; nowMs <= 130_000; nowMs += 1000) {
      const [next, given] = look(brake, nowMs, nowMs % 2000 === 0 ? 6 : 4, 20)
      brake = next
      if (given.length > 0) fell.push(nowMs)
    }
    // By the second, the brake has been on for too long. No further grace period begins.
    expect(fell.slice(0, 5)).toEqual([61_000, 123_000, 124_000, 125_000, 126_000])
  })

  it('declares no live node dead when a partition of up to a minute heals, and a dead one within 15 s after the last return', () => {
    const story = fc.record({
      total: fc.constantFrom(10, 30, 300),
      cutMs: fc.oneof(fc.integer({ min: 4000, max: 12_000 }), fc.integer({ min: 12_000, max: 60_000 })),
      seed: fc.integer(),
    })
    fc.assert(
      fc.property(story, ({ total, cutMs, seed }) => {
        const random = fc.sample(fc.noBias(fc.nat(1000)), { seed, numRuns: 2 * total }).map((n) => n / 1000)
        const up = nodes(total).map((node, at) => ({
          ...node,
          zone: zoneId('abc'[at % 3]),
          renewedMs: -2400 * random[at],
          // The first node is dead, and the second returns first.
          backMs:
            at === 0 ? Infinity : at >= total / 2 ? -Infinity : cutMs + (at === 1 ? 0 : 5000 * random[total + at]),
        }))
        let brake = BRAKE_OFF
        const dead: string[] = []
        for (let nowMs = 0; nowMs <= cutMs + 20_000 && dead.length === 0; nowMs += 500) {
          const silentFor = (ms: number) => up.filter((node) => nowMs < node.backMs && nowMs - node.renewedMs >= ms)
          const sight = { nowMs, silent: silentFor(WAIT_MS), missing: silentFor(WAIT_MS / 2), up, ...TIMES, most: 32 }
          const [next, given] = braked(brake, sight)
          brake = next
          dead.push(...given)
        }
        expect(dead).toEqual(['n0'])
      }),
      // This partition heals before any node is silent.
      { examples: [[{ total: 10, cutMs: 4000, seed: 888_592_960 }]] },
    )
  })

  /** `silent/up` per zone, how many nodes may be declared dead at once, and whether the brake is on. */
  it.each([
    ['370/370 0/370 0/371', 370, false],
    ['340/370 0/370 0/371', 340, false],
    ['300/370 0/370 0/371', 0, true],
    ['370/370 2/370 3/371', 375, false],
    ['370/370 90/370 0/371', 370, true],
    ['370/370 370/370 0/371', 0, true],
    ['5/5 0/5', 0, true],
    ['1/1 0/1 0/1', 1, false],
  ])('counts the loss of a whole zone as one failure: %s', (text, count, on) => {
    const zones = text.split(' ').map((zone) => zone.split('/').map(Number))
    const of = (column: number) => zones.flatMap((zone, index) => nodes(zone[column] ?? 0, `z${index}`))
    const [brake, given] = braked(BRAKE_OFF, {
      nowMs: 0,
      silent: of(0),
      missing: of(0),
      up: of(1),
      ...TIMES,
      most: 1000,
    })
    expect([given.length, brake.on !== undefined]).toEqual([count, on])
  })

  it('lets the nodes of a lost zone be declared dead in batches while they fall silent one after another', () => {
    let brake = BRAKE_OFF
    let fallen = 0
    for (let nowMs = 0; nowMs <= 5000; nowMs += 100) {
      const silent = Math.min(370, nowMs / 5) - fallen
      const up = [...nodes(370 - fallen, 'a'), ...nodes(370, 'b'), ...nodes(370, 'c')]
      const sight = { nowMs, silent: nodes(Math.max(0, silent), 'a'), up, ...TIMES, most: 32 }
      const [next, given] = braked(brake, { ...sight, missing: sight.silent })
      brake = next
      fallen += given.length
    }
    expect(fallen).toBe(370)
  })

  it('never lets more nodes than the limit be declared dead within W_N, except one per ten seconds, in its first 70 s', () => {
    fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 60 }),
        fc.array(fc.record({ ms: fc.integer({ min: 1, max: 4000 }), dies: fc.nat(8), returns: fc.nat(4) }), {
          maxLength: 60,
        }),
        (total, steps) => {
          let brake = BRAKE_OFF
          let nowMs = 0
          let silent = 0
          let up = total
          const fell: number[] = []
          for (const { ms, dies, returns } of steps) {
            nowMs += ms
            silent = Math.max(0, Math.min(up, silent + dies) - returns)
            const [next, given] = look(brake, nowMs, silent, up)
            const before = fell.filter((atMs) => nowMs - atMs < WAIT_MS).length
            const isBraking = nowMs - (brake.on?.sinceMs ?? nowMs) < 70_000
            brake = next
            if (isBraking && given.length > 1) expect(isExcessive(before + given.length, up + before)).toBe(false)
            if (isBraking && given.length === 1 && isExcessive(before + 1, up + before)) {
              expect(nowMs - (fell.at(-1) ?? -Infinity)).toBeGreaterThanOrEqual(EVERY_MS)
            }
            for (const _ of given) fell.push(nowMs)
            up -= given.length
            silent -= given.length
          }
        },
      ),
    )
  })
})
