import { systemClock } from '@meridian/loop'
import { COPY_LEASE } from '@meridian/postgres'
import { proveCommits } from '../../routing/forwarding.ts'
import type { Statement } from '../../sql/statements.ts'
import type { SessionContext } from '../context.ts'

/**
 * Waits before a REPEATABLE READ transaction without a tenant is replayed at the home for a global write. If it has read tenants,
 * the replay reads them from the home's copy, and is refused unless the proxy knew that copy to be current before the snapshot.
 *
 * @param statements those that the replay will run
 */
export async function awaitSnapshotAtHome(session: SessionContext, statements: readonly Statement[]): Promise<true> {
  const { destinations, server, tenancy, router } = session
  const home = destinations.find(destinations.homeKey)
  if (!router.settings.keepsSnapshot || tenancy.key !== undefined || typeof home === 'string') return true
  const readsTenants = statements.some(
    (each) => (destinations.catalog.analyze(each, server)?.analysis.reach ?? 'none') !== 'none',
  )
  if (!readsTenants) return true
  const sinceMs = systemClock.nowMs()
  const { copy } = destinations.watch(home.clientAddress, session.upstream.options.login)
  // The proxy may begin to poll the home only now. Before the first result, the copy would count as one that lags.
  if (copy.view === undefined) await copy.next('reader', sinceMs, COPY_LEASE.ageMs, session.ended.signal)
  await proveCommits(session, home.clientAddress, sinceMs)
  return true
}
