import { systemPhysicalClock } from '@meridian/hlc'

let originMs: number | undefined

/**
 * From now on, only `stepWallClock` steps the wall clock of the servers and agents in this process. The machine's own clock
 * steps when a paused virtual machine resumes. That drops all leases, also in a test that allows no refused write.
 */
export function steadyWallClock(): void {
  stepWallClock(0)
}

export function stepWallClock(byMs: number): void {
  const steppedMs = (originMs ?? Date.now() - performance.now()) + byMs
  originMs = steppedMs
  systemPhysicalClock.nowMs = () => Math.floor(steppedMs + performance.now())
}
