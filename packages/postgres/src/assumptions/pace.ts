const PAUSE_MS = { least: 250, most: 2_000 }
/** The pause is this many times as long as a poll, which limits the load on a database with thousands of tables. */
const REST_FACTOR = 20

/** Returns a function for the pause after one of the agent's catalog checks, which is longer if the check is slow. */
export function paced(): (tookMs: number) => number {
  let lastMs = 0
  return (tookMs) => {
    // The shorter of the last two durations counts: a single slow poll has repaired something, or met a busy machine.
    const restMs = REST_FACTOR * Math.min(tookMs, lastMs)
    lastMs = tookMs
    return Math.min(PAUSE_MS.most, Math.max(PAUSE_MS.least, restMs))
  }
}
