import { backoffMs } from '@meridian/loop'
import { ERROR_TABLE } from '@meridian/protocol'
import type { RetryClass } from '@meridian/protocol'
import type { ErrorCode } from '@meridian/topology'

/** Pause between attempts while the map or the leader is changing. */
const RETRY_BACKOFF = { delayMsMin: 20, delayMsMax: 1000 }

/** See `retryPauseMs`. */
const FROZEN_PAUSE_MS = 500

/**
 * Pause before the next attempt, ms; a new route ends it sooner. A freeze ends with a new route, and until then further attempts only
 * slow down the nodes that must finish the transfer. So a frozen shard gets a long pause at once. It leaves time for more attempts:
 * if the feed is late, only a refusal brings the route.
 *
 * @param vain attempts without a new route
 * @param remainingMs until the deadline
 */
export function retryPauseMs(isFrozen: boolean, vain: number, remainingMs: number, random: () => number): number {
  const leastMs = isFrozen ? Math.min(FROZEN_PAUSE_MS, remainingMs / 4) : 0
  return Math.min(Math.max(leastMs, backoffMs(RETRY_BACKOFF, vain, random)), remainingMs)
}

/** How to react to a refusal, from the error table. */
export function retryClass(code: ErrorCode): RetryClass {
  return ERROR_TABLE[code].retry
}

/** True if another attempt can succeed within the caller's deadline. */
export function worthRetrying(code: ErrorCode): boolean {
  return retryClass(code) !== 'give-up'
}

/** The time allowed for an answer, as a multiple of the slowest answer so far. */
export const ANSWER_FACTOR = 2
/** The minimum time allowed for an answer, ms. */
const ANSWER_MS_MIN = 50

/**
 * Shortens the pause before the next attempt at a write that surely had no effect, ms. It leaves enough time for the answer of that
 * attempt. If the deadline cut the attempt off, its outcome would become unknown.
 *
 * @param remainingMs until the deadline
 * @param answerMs time of the slowest answer so far
 * @returns undefined if no answer can arrive in time
 */
export function answerablePauseMs(pauseMs: number, remainingMs: number, answerMs: number): number | undefined {
  const latestMs = remainingMs - Math.max(ANSWER_MS_MIN, ANSWER_FACTOR * answerMs)
  return latestMs < 0 ? undefined : Math.min(pauseMs, latestMs)
}
