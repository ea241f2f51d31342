import { backoffMs } from '@meridian/loop'
import { ERROR_TABLE } from '@meridian/protocol'
import type { RetryClass } from '@meridian/protocol'
import type { ErrorCode } from '@meridian/topology'

/** Pause between attempts while the map or the leader is changing. */
export const RETRY_BACKOFF = { delayMsMin: 20, delayMsMax: 1000 }

/**
 * The `attempt` to compute a pause from. A freeze ends with a new token, and a new route ends every pause. So a frozen shard gets the
 * longest one: its nodes must finish the transfer, and further attempts would slow them down.
 *
 * @param vain attempts without a new route
 */
export const backoffStep = (code: ErrorCode, vain: number): number => (code === 'RANGE_FROZEN' ? Infinity : vain)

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
 * Pause before the next attempt at a write that surely had no effect, ms. It leaves enough time for the answer of that
 * attempt. If the deadline cut the attempt off, its outcome would become unknown.
 *
 * @param remainingMs until the deadline
 * @param answerMs time of the slowest answer so far
 * @returns undefined if no answer can arrive in time
 */
export function answerablePauseMs(
  attempt: number,
  remainingMs: number,
  answerMs: number,
  random: () => number,
): number | undefined {
  const latestMs = remainingMs - Math.max(ANSWER_MS_MIN, ANSWER_FACTOR * answerMs)
  return latestMs < 0 ? undefined : Math.min(backoffMs(RETRY_BACKOFF, attempt, random), latestMs)
}
