import { memoryCeiling } from '@meridian/hlc/testing'
import { silentLogger } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { expect, it } from 'vitest'
import type { RegionServerPorts } from '../ports.ts'
import { openClocks } from './server-clocks.ts'

const { signal } = new AbortController()

it.each([
  ['is right', 1000, 1000],
  ['stays in doubt', Infinity, 5000],
])('after a jump to a time that %s, a writer waits no longer than is of use', async (_, doubtedMs, waitMs) => {
  const clock = new ManualClock()
  let originMs = 1_800_000_000_000
  const ports = { clock, physical: { nowMs: () => originMs + clock.nowMs() }, ceiling: memoryCeiling() }
  const timing = { maxClockOffsetMs: 500, regionRenewMs: 2000 }
  const clocks = await openClocks(ports as unknown as RegionServerPorts, 'a', timing, silentLogger)
  const sinceMs = clock.nowMs()
  const passedMs = () => clock.nowMs() - sinceMs
  clocks.doubt = () => (passedMs() < doubtedMs ? 'others disagree' : undefined)
  expect(clocks.hlc.recovery?.(signal)).toBeUndefined()
  originMs += 2700
  const waited = clocks.hlc.recovery?.(signal)?.then(passedMs)
  await clock.advance(6000)
  expect(await waited).toBe(waitMs)
  expect(clocks.hlc.recovery?.(signal)).toBeUndefined()
})
