import { LinkedAbort, systemClock, unlessAborted } from '@meridian/loop'
import { READERS_WAIT_MS } from '@meridian/postgres'
import { isDown } from '../routing/outage.ts'
import type { SessionContext } from './context.ts'

/**
 * Runs an exchange in which the home waits for the readers of global rows. Dropping a reader takes longer than one step may, so
 * the steps are repeated for as long as the home answers the proxy's polls.
 */
export async function readersStep<T>(session: SessionContext, call: (signal: AbortSignal) => Promise<T>): Promise<T> {
  using ended = new LinkedAbort(session.ended.signal)
  const endMs = systemClock.nowMs() + READERS_WAIT_MS
  const answer = call(ended.signal)
  answer.catch((error: unknown) => ended.abort(error))
  for (;;) {
    const isLast = systemClock.nowMs() > endMs
    try {
      return await session.step((signal) => unlessAborted(answer, signal))
    } catch (error) {
      if (!isLast && !ended.signal.aborted && !isDown(session, session.server.address, false)) continue
      ended.abort(error)
      throw error
    }
  }
}
