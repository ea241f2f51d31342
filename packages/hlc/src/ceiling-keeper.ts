import { CEILING_AHEAD_MS } from './ceiling.ts'
import type { MonotonicClock } from './clock-guard-loop.ts'
import type { HybridClock } from './hybrid-clock.ts'

/** Twice per lead. If one raise takes up to this long, stamps still find the ceiling high enough. */
export const CEILING_RAISE_EVERY_MS = CEILING_AHEAD_MS / 2

/** So under steady load, one stamp in this time waits for the disk, ms. */
export const CEILING_KEPT_MS = 20_000

export interface CeilingKeeperOptions {
  readonly hlc: HybridClock
  readonly clock: MonotonicClock
  /** Called for each raise that failed. The next raise is still tried. Must not throw. */
  readonly onFailure: (error: unknown) => void
}

/**
 * After a stamp had to wait for the disk, keeps the stored ceiling ahead for a while, so that the next ones need not. That
 * takes five small writes a second. Runs until the signal aborts, then rejects with its reason.
 */
export async function keepCeiling(options: CeilingKeeperOptions, signal: AbortSignal): Promise<void> {
  const { hlc, clock, onFailure } = options
  let wake = (): void => {}
  signal.addEventListener('abort', () => wake(), { once: true })
  for (;;) {
    for (const untilMs = clock.nowMs() + CEILING_KEPT_MS; clock.nowMs() < untilMs;) {
      await hlc.raiseCeiling().catch(onFailure)
      await clock.sleep(CEILING_RAISE_EVERY_MS, signal)
    }
    signal.throwIfAborted()
    await new Promise<void>((resolve) => {
      wake = resolve
      void hlc.nextWaitForDisk().then(resolve)
    })
    signal.throwIfAborted()
  }
}
