import type { Database } from '../../db/connection.ts'
import { subscriptionOf } from '../../stored/state-queries.ts'
import type { DatabaseState } from '../../stored/state.ts'
import { appliedLsn } from '../steps/detach.ts'
import { atHome } from './home-copy.ts'

/**
 * Fills in the LSNs of the subscription to the home, the region that writes the global rows (those without a tenant). A
 * tenant's move records these LSNs, so that its target can wait for the same global rows. If the home is unreachable,
 * there is no apply worker to report them. They are then read from the replication origin, so that tenants can still
 * move.
 */
export async function withHomeLsns(db: Database, state: DatabaseState): Promise<DatabaseState> {
  const copy = state.hasGlobalRows ? atHome(state, state.copies) : undefined
  const subscription = copy?.state === 'following' ? subscriptionOf(state, copy.stream) : undefined
  // Only null needs filling in: the subscription exists, but has no apply worker.
  if (subscription?.receivedLsn !== null) return state
  const lsn = (await appliedLsn(db, subscription.name)) ?? null
  const withLsns = { ...subscription, receivedLsn: lsn, passedLsn: lsn }
  return { ...state, subscriptions: state.subscriptions.map((each) => (each === subscription ? withLsns : each)) }
}
