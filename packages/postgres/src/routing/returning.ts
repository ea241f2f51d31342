// Brings a forwarded transaction back to its own database. For example, us-east lacks a restricted tenant, and owns tenant 5:
//
//     BEGIN;
//     SELECT count(*) FROM accounts;               -- is forwarded to eu-west, which has a copy of all tenants
//     SELECT * FROM accounts WHERE tenant_id = 5;  -- returns to us-east
//
// READ COMMITTED promises each statement the latest commits. So in eu-west, each read of tenant 5 would cost one round trip to
// wait for the copy, and another to run. A transaction returns by a replay, which leaves out the reads that have finished.

import { confirmed } from './confirmed.ts'
import { isPlainRead } from './demands.ts'
import type { Situation } from './facts.ts'
import { wait } from './outcomes.ts'
import type { Route } from './outcomes.ts'
import { mayGo } from './pinning.ts'

/**
 * Returns the route back for a read of a tenant that the session's own database owns, and undefined for any other statement. The
 * return only saves time, so it is made only if its replay cannot fail.
 */
export function routeBack(at: Situation): Route | undefined {
  const { analysis, facts } = at
  const { session, transaction, database, statement, answers } = facts
  // `hops` counts the changes of the database for this statement. One that has come here must not turn round.
  if (!transaction.isForwarded || !transaction.isAway || transaction.hops > 0 || !transaction.mayBeginAgain)
    return undefined
  if (session.keepsSnapshot || !statement.isAtomic || analysis.reach === 'open' || !isPlainRead(analysis))
    return undefined
  if (analysis.reach === 'none' || !database.hasChecks || database.state === 'absent' || !mayGo(at, 'owner'))
    return undefined
  const { owner, key } = answers.ownerOf(analysis)
  if (owner !== 'unasked' && (owner !== 'elsewhere' || key === undefined || !transaction.returnsBy(key)))
    return undefined
  if (!transaction.isAnswered) return wait('responses')
  if (!transaction.isReplayCertain()) return undefined
  // A copy that has the latest commits by now answers in one round trip, which is what the look-up alone would cost.
  if (owner === 'unasked') return database.isCurrent() ? undefined : { kind: 'ask', reason: 'keys', part: analysis }
  const outcome = confirmed({ ...at, owner, key }, { kind: 'go', to: 'owner', key, reason: 'returns-to-region' })
  // Any other route means that the session has state that cannot move.
  return outcome.kind === 'go' || outcome.reason === 'obstacles' ? outcome : undefined
}
