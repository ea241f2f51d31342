import { systemPhysicalClock } from '@meridian/hlc'

let originMs: number | undefined

/**
 * Sets the wall clock of the servers and agents in this process to the machine's time. From then on, only `stepWallClock` steps
 * it. The machine's own clock steps when a paused virtual machine resumes, which drops all leases, also in a test that allows no
 * refused write.
 */
export function steadyWallClock(): void {
  originMs = undefined
  stepWallClock(0)
}

export function stepWallClock(byMs: number): void {
  const steppedMs = (originMs ?? Date.now() - performance.now()) + byMs
  originMs = steppedMs
  systemPhysicalClock.nowMs = () => Math.floor(steppedMs + performance.now())
}
