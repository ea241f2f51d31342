import type { Timing } from '@meridian/deploy'
import { CLOCK_SAMPLE_MS, ClockBehindError, ClockGuardLoop, formatTimestamp, HybridClock } from '@meridian/hlc'
import type { ClockTap } from '@meridian/hlc'
import type { Clock, Logger } from '@meridian/loop'
import type { RegionServerPorts } from '../ports.ts'

const WARN_EVERY_MS = 10_000
/** After a jump, a right clock needs the next renewal of the region lease. This is for its commit, and for the vote, ms. */
const RECOVERY_SLACK_MS = 3000

export interface ServerClocks {
  readonly guard: ClockGuardLoop
  readonly hlc: HybridClock
  /** Called with the reason whenever the clocks disagree. After that, nothing may rely on them. */
  onSuspect: (why: string) => void
  /** Asked before each stamp: why the wall clock may be wrong. */
  doubt: () => string | undefined
}

/**
 * Opens the clocks of a server; `origin` marks its stamps. Open them before the server listens, because they must take
 * note of the time in every message. If the stored ceiling is ahead of the wall clock, the server starts all the same.
 * It issues no stamps until the clock has caught up, or `ClockKeeper` has rewound it.
 */
export async function openClocks(
  { clock, physical, boot, ceiling, clockTap }: RegionServerPorts,
  origin: string,
  { maxClockOffsetMs: maxOffsetMs, regionRenewMs }: Pick<Timing, 'maxClockOffsetMs' | 'regionRenewMs'>,
  log: Logger,
): Promise<ServerClocks> {
  const clocks = { onSuspect: (_why: string): void => {}, doubt: (): string | undefined => undefined }
  let recoversByMs = -Infinity
  const guard = new ClockGuardLoop({
    clock,
    physical,
    ...(boot === undefined ? {} : { boot }),
    onSuspect: ({ pair, byMs }) => {
      recoversByMs = clock.nowMs() + regionRenewMs + RECOVERY_SLACK_MS
      log.warn({ pair, byMs }, 'clocks disagree')
      clocks.onSuspect(`${pair.join(' and ')} differ by ${Math.round(byMs)} ms`)
    },
  })
  const recover = async (byMs: number, signal: AbortSignal): Promise<void> => {
    while (clock.nowMs() < byMs && hlc.refusal() !== undefined) await clock.sleep(CLOCK_SAMPLE_MS, signal)
  }
  const options = {
    origin,
    physical: guard.physical,
    maxOffsetMs,
    ceiling,
    tap: warnOfOffsets(clock, log, clockTap),
    doubt: () => clocks.doubt(),
    recovery: (signal: AbortSignal): Promise<void> | undefined => {
      guard.look()
      return clock.nowMs() < recoversByMs ? recover(recoversByMs, signal) : undefined
    },
  }
  const hlc = await HybridClock.open({ ...options, sleep: (ms) => clock.sleep(ms) }).catch((error: unknown) => {
    if (!(error instanceof ClockBehindError)) throw error
    log.warn({ err: error }, 'the wall clock is behind that of the last run')
    return new HybridClock(options)
  })
  return Object.assign(clocks, { guard, hlc })
}

/**
 * Logs from time to time that stamps of others are too far ahead to be merged. Then a wall clock is wrong somewhere.
 */
function warnOfOffsets(clock: Clock, log: Logger, tap: ClockTap | undefined): ClockTap {
  let warnedMs = Number.NEGATIVE_INFINITY
  return {
    issued: (stamp, physicalMs) => tap?.issued(stamp, physicalMs),
    observed: (theirs, outcome, physicalMs) => {
      tap?.observed(theirs, outcome, physicalMs)
      const nowMs = clock.nowMs()
      if (outcome === 'merged' || nowMs - warnedMs < WARN_EVERY_MS) return
      warnedMs = nowMs
      const aheadMs = theirs.wallMs - physicalMs
      log.warn(
        { stamp: formatTimestamp(theirs), aheadMs },
        'a stamp is too far ahead of this clock: set the wall clocks right',
      )
    },
  }
}
