// Handles the answer `go` of `route` (`postgres/src/routing/route.ts`), which says that a statement must run somewhere else.
// `admit.ts` calls it, and gets an admission, the verdict that the session acts on. That is normally either a wait until the
// target database is ready, or a key (an encoded tenant) that the target owns. A session always connects to the owner of its key,
// so the key is how a database is named. The session then moves, and replays its transaction there if that has begun.
//
// The home is the database that owns the global tables, and a complete copy is another owner's replica of all tenants. A copy
// is `late` while it may lack recent commits, and `absent` if its database lacks some tenants altogether.
//
// A transaction that leaves a database without all tenants may then read even its own region's tenants from a replica, and must
// not miss their latest commits. `noteForwarded` records such a departure, so that its later reads wait for those commits.

import { refusal } from '@meridian/postgres/routing'
import type { Facts, Go } from '@meridian/postgres/routing'
import type { StatementAnalysis } from '@meridian/postgres/statements'
import type { Key } from '@meridian/topology'
import { refusalError } from '../wire/sql-error.ts'
import type { Admission } from './admission.ts'
import type { PendingStatement } from './facts/pending-statement.ts'
import { awaitCommits, completeCopyFor, isCatchingUp } from './forwarding.ts'
import { awaitOwner } from './outage.ts'
import type { RouterView, Subject } from './router-view.ts'

const CANNOT_REROUTE = refusalError(refusal('cannot-reroute'))
const routeTo = (key: Key): Admission => ({ kind: 'route', key, otherwise: CANNOT_REROUTE })

export function go(
  router: RouterView,
  pending: PendingStatement,
  subject: Subject,
  facts: Facts,
  target: Go,
): Admission {
  const { session, transaction } = router
  const { destinations, tenancy, upstream } = session
  switch (target.to) {
    // The statement only takes or releases advisory locks. A second connection runs it at the home, and the session stays.
    case 'lock-connection':
      return session.locks.runAtHome(subject.statement)
    // The snapshot is too old. The transaction begins again in the same database, and looks its rows' tenants up again.
    case 'new-snapshot':
      transaction.renewSnapshot()
      pending.forgetRows()
      return { kind: 'restart', key: destinations.routedKey(upstream.key), otherwise: CANNOT_REROUTE }
    case 'home':
      return goHome(router, pending, subject.analyzed.analysis)
    case 'complete-copy': {
      const copy = completeCopyFor(session, pending.sinceMs)
      if (copy === undefined) throw new Error('a statement is forwarded without a complete copy')
      if (copy.state === 'late') return awaitCommits(session, copy.address, pending)
      transaction.noteForwarded()
      return routeTo(copy.key)
    }
    case 'owner':
    case 'session-database': {
      // `session-database` is the owner of the tenant that the client has named. If there is none, `routedKey` gives a key of the
      // database in which the proxy runs sessions without a tenant.
      const key = target.to === 'owner' ? target.key : tenancy.current
      const delay = target.to === 'owner' ? awaitReadyOwner(router, pending, subject, facts, key) : undefined
      if (delay !== undefined) return delay
      if (target.reason === 'takes-turn') transaction.noteTurn(session.server.address)
      if (facts.database.state !== 'absent') return routeTo(destinations.routedKey(key))
      // This database lacks some tenants. If the target is also the complete copy, a snapshot that is taken there may have to
      // serve a later read of all tenants, so the copy must catch up first.
      const keepsSnapshot = facts.session.keepsSnapshot && facts.transaction.isOpen
      const copy = keepsSnapshot ? completeCopyFor(session, pending.sinceMs) : undefined
      if (isCatchingUp(session, copy, key)) return awaitCommits(session, copy.address, pending)
      transaction.noteForwarded()
      return routeTo(destinations.routedKey(key))
    }
  }
}

/**
 * Returns undefined if the statement may leave for the owner of `key` at once. It waits, or is refused, while that owner is down
 * (`awaitOwner`). A read that leaves a late copy also waits until the owner shows all commits that the copy may have shown
 * (`leaveLateCopy`), so that no row goes back to an earlier value. A session that allows old rows does without that.
 */
function awaitReadyOwner(
  { session, settings, ownerRead }: RouterView,
  { sinceMs }: PendingStatement,
  { analyzed }: Subject,
  { database }: Facts,
  key: Key | undefined,
): Admission | undefined {
  const outage = awaitOwner(session, key, sinceMs)
  // An exact session may leave a copy that was current when its statement arrived.
  const isLate = database.state !== 'absent' && !(database.isCurrent() && database.isFollowing())
  if (outage !== undefined || !isLate || settings.allowsOld) return outage
  return ownerRead.leaveLateCopy(session, analyzed.analysis, key, sinceMs)
}

/** A global write goes to the home only when the home has this database's commits, to which its rows may refer. */
function goHome(
  { session, transaction }: RouterView,
  pending: PendingStatement,
  analysis: StatementAnalysis,
): Admission {
  const { homeKey: key } = session.destinations
  // Only two kinds of statements are sent home for a global write, and so wait: an UPDATE or DELETE (`searchesGlobal`), and a
  // plain INSERT. The others go there to lock global rows, or for what only the home can do, such as changing a role.
  if (analysis.searchesGlobal !== true && analysis.insertsGlobalRow !== true) return routeTo(key)
  session.meter?.writesGlobalRows()
  const isReplayed = !session.exchange.isIdle
  transaction.noteSentHome(isReplayed)
  // A transaction that has begun is rolled back first. `session/replay/relocation.ts` then waits, if the reason is `global`.
  const delay = isReplayed ? undefined : pending.awaitHome()
  return delay ?? { kind: 'route', key, otherwise: CANNOT_REROUTE, reason: 'global' }
}
