import { expect, it } from 'vitest'
import { CopyPace } from './copy-pace.ts'

const [LEAST, MOST] = [100, 100_000]

/** A node with 20 writes a second. They take 10 ms, and longer by `slowdown` of the rate of copies. */
function node() {
  const pace = new CopyPace(() => LEAST)
  let nowMs = 0
  const run = (seconds: number, isCopying: boolean, slowdown: (rate: number) => number) => {
    const rates = Array.from({ length: 20 * seconds }, () => {
      nowMs += 50
      const rate = isCopying ? Math.min(MOST, pace.rateAt(nowMs)) : 0
      if (isCopying) pace.copies(rate / 20, nowMs)
      pace.wrote(10 * slowdown(rate), nowMs)
      return rate
    }).slice(10 * seconds)
    return rates.reduce((sum, rate) => sum + rate) / rates.length
  }
  run(30, false, () => 1)
  return { run, rateAfter: (ms: number) => pace.rateAt(nowMs + ms) }
}

it.each([
  ['do not disturb writes: it is not limited', () => 1, MOST, MOST],
  ['double a write at 10,000: writes stay below 1.5 times', (rate: number) => 1 + rate / 10_000, 2000, 5000],
  ['always disturb writes: it is the least', (rate: number) => 2 + rate / LEAST, LEAST, 1.5 * LEAST],
])('the rate of copies that %s', (_, slowdown, least, most) => {
  const rate = node().run(60, true, slowdown)
  expect(rate).toBeGreaterThanOrEqual(least)
  expect(rate).toBeLessThanOrEqual(most)
})

it('copies get fast again if writes are slow for another reason, or if they end', () => {
  const { run, rateAfter } = node()
  expect(run(20, true, () => 2)).toBeLessThan(2 * LEAST)
  expect(rateAfter(11_000)).toBe(Infinity)
  expect(run(2400, true, () => 2)).toBe(MOST)
})

it('a node with one write a second sets no limit', () => {
  const pace = new CopyPace(() => LEAST)
  for (let nowMs = 0; nowMs < 100_000; nowMs += 1000) {
    pace.wrote(10, nowMs)
    expect(pace.rateAt(nowMs)).toBe(Infinity)
  }
})

it('a node that copies from its first write on slows down too', () => {
  const pace = new CopyPace(() => LEAST)
  for (let nowMs = 0; nowMs < 10_000; nowMs += 50) {
    pace.copies(10, nowMs)
    pace.wrote(nowMs < 2000 ? 10 : 20, nowMs)
  }
  expect(pace.rateAt(10_000)).toBe(LEAST)
})

it('a rate that the copies do not use does not grow', () => {
  const { run, rateAfter } = node()
  run(120, true, () => 1)
  expect(rateAfter(0)).toBeLessThan(3 * MOST)
})

it('writes that vary by themselves do not slow copies down', () => {
  const pace = new CopyPace(() => LEAST)
  let seed = 1
  const random = (): number => (seed = (seed * 48_271) % 2_147_483_647) / 2_147_483_647
  const rates: number[] = []
  // Six writes a second take 5 to 20 ms. Copies begin after a minute, and can use eight times the least rate.
  for (let nowMs = 0; nowMs < 360_000; nowMs += 1000 / 6) {
    if (nowMs > 60_000) {
      rates.push(Math.min(8 * LEAST, pace.rateAt(nowMs)))
      pace.copies((rates.at(-1) ?? 0) / 6, nowMs)
    }
    pace.wrote(5 * 4 ** random(), nowMs)
  }
  expect(rates.reduce((sum, rate) => sum + rate) / rates.length).toBeGreaterThan(6 * LEAST)
})
