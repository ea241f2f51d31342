import type { Database } from '../../db/connection.ts'
import { subscriptionOf } from '../../stored/state-queries.ts'
import type { DatabaseState } from '../../stored/state.ts'
import { appliedLsn } from '../steps/detach.ts'
import { atHome } from './home-copy.ts'

/** A stream from a home that is lost has no worker to tell its LSNs. Its origin tells them then, so that tenants can still move. */
export async function withHomeLsns(db: Database, state: DatabaseState): Promise<DatabaseState> {
  const copy = state.hasGlobalRows ? atHome(state, state.copies) : undefined
  const silent = copy?.state === 'following' ? subscriptionOf(state, copy.stream) : undefined
  if (silent?.receivedLsn !== null) return state
  const lsn = (await appliedLsn(db, silent.name)) ?? null
  const told = { ...silent, receivedLsn: lsn, passedLsn: lsn }
  return { ...state, subscriptions: state.subscriptions.map((each) => (each === silent ? told : each)) }
}
