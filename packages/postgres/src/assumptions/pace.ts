import type { Clock } from '@meridian/loop'

const PAUSE_MS = { least: 250, most: 2_000 }
/** The pause is this many times as long as a poll, which limits the load on a database with thousands of tables. */
const REST_FACTOR = 20

/** Repeats one of the agent's catalog checks until the signal aborts, with longer pauses if the check is slow. */
export async function paced(clock: Clock, signal: AbortSignal, poll: () => Promise<void>): Promise<void> {
  // The shorter of the last two durations counts: a single slow poll has repaired something, or met a busy machine.
  for (let lastMs = 0; ;) {
    const begunMs = clock.nowMs()
    await poll()
    const tookMs = clock.nowMs() - begunMs
    const restMs = REST_FACTOR * Math.min(tookMs, lastMs)
    lastMs = tookMs
    await clock.sleep(Math.min(PAUSE_MS.most, Math.max(PAUSE_MS.least, restMs)), signal)
  }
}
