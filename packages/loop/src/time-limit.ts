import type { Clock } from './clock.ts'
import { LinkedAbort } from './linked-abort.ts'

const DONE = new Error('done')

/**
 * Runs `call` with a signal that aborts after `limitMs` or with `parent`. The call decides how to react to an abort.
 * Once it has ended, the signal aborts no more.
 */
export async function withTimeLimit<T>(
  clock: Clock,
  limitMs: number,
  call: (signal: AbortSignal) => Promise<T>,
  parent?: AbortSignal,
): Promise<T> {
  using late = new LinkedAbort(parent)
  const done = new AbortController()
  const timer = clock.sleep(limitMs, done.signal).then(
    () => late.abort(new Error(`no answer in ${Math.round(limitMs)} ms`)),
    () => {}, // the call ended first
  )
  try {
    return await call(late.signal)
  } finally {
    done.abort(DONE)
    await timer
  }
}
