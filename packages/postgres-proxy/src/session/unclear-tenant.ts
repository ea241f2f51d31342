// The proxy routes a statement by the tenant in the session's settings. If a text changes that setting in a way that the proxy
// cannot read, it normally asks the database afterwards. This file handles the texts for which that would be too late.
// `requests.ts` calls it for such a text, and gets an `Admission`: the verdict to run the text, or to wait and ask again.

import { systemClock } from '@meridian/loop'
import { refusal } from '@meridian/postgres/routing'
import { RUN } from '../routing/admission.ts'
import type { Admission } from '../routing/admission.ts'
import { COPY_EVERY_MS } from '../routing/facts/copy-watch.ts'
import { KEY_HINT } from '../sql/statement-watch.ts'
import { refusalError } from '../wire/sql-error.ts'
import type { SessionContext } from './context.ts'

const CANNOT_FOLLOW = refusalError(refusal('unclear-tenant', { remedy: KEY_HINT }))

/**
 * Judges a text that changes the tenant and uses rows before the proxy can ask for the new value, such as
 * `SELECT log_in('ann'); SELECT * FROM orders`. It could read a stale copy, so it runs only in a database that owns all tenants.
 */
export function admissionOfUnclear({ destinations, upstream, server, transaction }: SessionContext): Admission {
  // The session is not in its tenant's database yet: its transaction has no permit to run here, and could not get one. The
  // caller moves the session first, and asks again there.
  if (transaction.permit === undefined && !upstream.isSettled) return RUN
  const { login, holdMs } = upstream.options
  // `copy` polls which tenants the database owns, and how recent its replica of the others is.
  const { copy } = destinations.watch(server.address, login)
  if (copy.ownsAll) return RUN
  // The last poll of the database may be stale, so the statement is refused only after a new one, or at the time limit.
  const until = async (signal: AbortSignal): Promise<void> => {
    const sinceMs = systemClock.nowMs()
    while (!copy.ownsAll && !signal.aborted) {
      if ((copy.view?.polledAtMs ?? -Infinity) >= sinceMs || systemClock.nowMs() - sinceMs > holdMs) throw CANNOT_FOLLOW
      // Wait for the next poll, and start one if none was sent since `sinceMs`. `reader` says that a statement waits, not a
      // commit.
      await copy.next('reader', sinceMs, COPY_EVERY_MS, signal)
    }
  }
  return { kind: 'wait', until }
}
