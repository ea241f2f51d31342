import type { CallOptions, MeridianClient } from '@meridian/client'
import { pollUntil } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { isMeridianError } from '@meridian/topology'
import type { ErrorCode, MeridianError } from '@meridian/topology'

/** Where an operation says how far it is. The texts are not escaped. */
export interface Report {
  /** Something happened that is worth keeping. */
  note(text: string): void
  /** What it waits for. The next one replaces it. */
  progress(text: string): void
}

/** What an operation gets besides its order. */
export interface OperationContext<Client = MeridianClient> {
  readonly client: Client
  readonly clock: Clock
  readonly signal: AbortSignal
  readonly report: Report
  /** Timeout of one request, and how long one without an answer is repeated, ms. */
  readonly timeoutMs: number
}

/** Errors without a decision by a server. Other retryable errors go to the caller. */
const UNANSWERED: readonly ErrorCode[] = [
  'UNAVAILABLE',
  'OUTCOME_UNKNOWN',
  'OVERLOADED',
  'LEADERSHIP_LOST',
  'NOT_CONTROLLER',
]
/** Pause before a call that got no answer is made again, ms. */
const AGAIN_AFTER_MS = 500

export const callOptions = ({ timeoutMs, signal }: OperationContext<unknown>): CallOptions => ({ timeoutMs, signal })

/** The answer of a call, or the MeridianError that it failed with. @throws the signal's reason; any other error */
export async function attempt<T>(signal: AbortSignal, call: () => Promise<T>): Promise<T | MeridianError> {
  try {
    return await call()
  } catch (error) {
    signal.throwIfAborted()
    if (!isMeridianError(error)) throw error
    return error
  }
}

/**
 * Repeats a call that is safe to repeat until it gets an answer, for at most `timeoutMs`.
 *
 * @throws MeridianError of the last try; the signal's reason
 */
export async function persistently<T>(
  { clock, signal, report, timeoutMs }: Omit<OperationContext, 'client'>,
  call: () => Promise<T>,
): Promise<T> {
  let said = false
  const last = await pollUntil(
    () => attempt(signal, call),
    (tried) => !isMeridianError(tried) || !UNANSWERED.includes(tried.code),
    {
      clock,
      signal,
      everyMs: AGAIN_AFTER_MS,
      limitMs: timeoutMs,
      onWait: (tried) => {
        if (!said && isMeridianError(tried)) report.note(`no answer, trying again: ${tried.code}: ${tried.message}`)
        said = true
      },
    },
  )
  if (isMeridianError(last)) throw last
  return last
}
