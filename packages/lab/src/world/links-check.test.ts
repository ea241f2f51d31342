import { setImmediate } from 'node:timers/promises'
import { expect, it } from 'vitest'
import type { Lab } from '../lab.ts'
import { calibrated, canaries } from './links-check.ts'

/** Two links of 70 ms on a busy machine. @param fastestMs the fastest round trip of each link, for each calibration */
function calibrate(fastestMs: (attempt: number) => readonly number[]) {
  let attempt = 0
  const busy = { source: 'a', nominalMs: 70, measuredMs: 90, p99Ms: 99, withinBound: false, attempts: 3 }
  const rows = () => fastestMs(++attempt).map((minMs, at) => ({ ...busy, target: `b${at}`, minMs }))
  const lab = { calibrate: () => Promise.resolve({ rows: rows(), ok: false }) }
  return calibrated(lab, { signal: new AbortController().signal, note: () => {} })
}

it('links count as correct if each was as fast as configured once', async () => {
  expect(await calibrate((attempt) => [attempt === 1 ? 71 : 80, attempt === 5 ? 71 : 80])).toMatchObject({
    ok: false,
    rows: [{ minMs: 71 }, { minMs: 71 }],
  })
})

it.each([80, 1])('a link that always takes %i ms is refused', async (ms) => {
  await expect(calibrate(() => [71, ms])).rejects.toMatchObject({ code: 'CALIBRATION_FAILED' })
})

it('three regions have one cut at a time, and a leak is named', async () => {
  const steps: string[] = []
  const canary: Lab['canary'] = async (a, b, style = 'refuse', inTurn) => {
    await inTurn?.(async () => {
      steps.push('cut')
      await setImmediate()
      steps.push('heal')
    })
    const leaks = a + b === 'bc' ? ['outward'] : []
    return { a, b, style, ok: leaks.length === 0, leaks, healed: true, watchedMs: 0 }
  }
  const checked = canaries(
    { regions: ['a', 'b', 'c'], canary },
    { signal: new AbortController().signal, report: () => {} },
  )
  await expect(checked).rejects.toThrow(/did not heal\nb - c: outward$/)
  expect(steps).toEqual(['cut', 'heal', 'cut', 'heal', 'cut', 'heal'])
})
