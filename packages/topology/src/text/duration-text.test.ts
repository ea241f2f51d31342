import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { formatDuration, parseDuration } from './duration-text.ts'

describe('a duration', () => {
  it.each([
    ['250ms', 250],
    ['9s', 9000],
    ['1.5s', 1500],
    ['2m', 120_000],
    ['1h', 3_600_000],
  ])('can be %s', (text, ms) => {
    expect(parseDuration(text)).toBe(ms)
  })

  it.each(['', '9', 's', '-1s', '1 s', '1d', '0.5ms', '1e3s', '9S'])('cannot be %j', (text) => {
    expect(parseDuration(text)).toBeUndefined()
  })

  it('is written so that it can be read again', () => {
    fc.assert(fc.property(fc.nat(1e9), (ms) => parseDuration(formatDuration(ms)) === ms))
  })
})
