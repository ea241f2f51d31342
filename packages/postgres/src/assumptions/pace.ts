import type { Clock } from '@meridian/loop'

const PAUSE_MS = { least: 250, most: 2_000 }
/** With thousands of tables, a watch rests so many times as long as it has looked. */
const REST_FACTOR = 20

/** Repeats `look` until the signal aborts. */
export async function paced(clock: Clock, signal: AbortSignal, look: () => Promise<void>): Promise<void> {
  // The least of the recent times: a single slow look has mended something, or met a busy machine.
  for (let lastMs = 0; ;) {
    const begunMs = clock.nowMs()
    await look()
    const tookMs = clock.nowMs() - begunMs
    const restMs = REST_FACTOR * Math.min(tookMs, lastMs)
    lastMs = tookMs
    await clock.sleep(Math.min(PAUSE_MS.most, Math.max(PAUSE_MS.least, restMs)), signal)
  }
}
