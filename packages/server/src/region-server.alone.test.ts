import { afterEach, expect, it, vi } from 'vitest'
import { wallUs } from './region-server.ts'

afterEach(() => vi.restoreAllMocks())

it('the time that a server tells to others follows a step of the wall clock, in both directions', () => {
  for (const wallMs of [Date.now() + 8 * 3_600_000, Date.now()]) {
    vi.spyOn(Date, 'now').mockReturnValue(wallMs)
    expect(Math.abs(Number(wallUs()) / 1000 - wallMs)).toBeLessThan(1)
  }
})
