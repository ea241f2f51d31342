// Turns the decision for a statement into what its session must do: send it, wait, change the database, or fail.

import { COPY_LEASE } from '@meridian/postgres'
import type { Key } from '@meridian/topology'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { HOME_IS_BEHIND, RUN } from './admission.ts'
import type { Admission } from './admission.ts'
import type { CheckState, Facts, Pending } from './check-state.ts'
import type { Decision } from './decide.ts'
import { remember } from './find-owner.ts'
import { awaitCommits, isCatchingUp } from './forwarding.ts'
import { awaitOwner } from './outage.ts'
import { leaveLateCopy } from './owner-read.ts'
import { lookUpList, tenantIn } from './owners.ts'
import { hasLatest } from './situation.ts'
import { AGAIN, ask, awaitPoll } from './waits.ts'

const cannotGo = (): SqlError =>
  new SqlError(
    SQLSTATE.notSupported,
    'meridian: this statement needs another database, and its transaction cannot be replayed there',
    'Begin the transaction with SET LOCAL meridian.key, or use two transactions.',
  )

/** Turns a decision into an admission for the session. @param key the key of a tenant that the statement names */
export function carryOut(
  state: CheckState,
  decision: Decision,
  { copy, view, pending }: Facts,
  key: Key | undefined,
  hasLease: boolean,
): Admission {
  const [session, transaction] = [state.session, state.transaction]
  const { destinations, tenancy } = session
  const outage = decision.kind === 'go-to-owner' ? awaitOwner(session, key, pending.sinceMs) : undefined
  if (outage !== undefined) return outage
  const isCopyLate = !hasLease && view.state !== 'absent'
  const delay = decision.kind === 'go-to-owner' && isCopyLate ? leaveLateCopy(state, key, pending) : undefined
  if (delay !== undefined) return delay
  switch (decision.kind) {
    case 'run':
      return RUN
    case 'refuse':
      return decision
    case 'wait':
      return transaction.isForwarded
        ? awaitCommits(session, session.server.address, pending.sinceMs)
        : awaitPoll(copy, pending)
    case 'forward': {
      const { completeCopy } = pending
      if (completeCopy === undefined) throw new Error('a statement is forwarded without a complete copy')
      if (completeCopy.state === 'late') return awaitCommits(session, completeCopy.address, pending.sinceMs)
      transaction.isForwarded = true
      return { kind: 'route', key: completeCopy.key, otherwise: cannotGo() }
    }
    case 'go-home':
      return goHome(state, pending)
    case 'go-back':
    case 'go-to-owner':
      // A snapshot that is taken on the complete copy may have to serve a later read of all tenants too.
      if (state.settings.keepsSnapshot && !session.exchange.isIdle && isCatchingUp(session, pending.completeCopy, key))
        return awaitCommits(session, pending.completeCopy.address, pending.sinceMs)
      transaction.isForwarded ||= view.state === 'absent'
      return {
        kind: 'route',
        key: destinations.routedKey(decision.kind === 'go-back' ? tenancy.current : key),
        otherwise: cannotGo(),
      }
    case 'look-up': {
      const lookUps = pending.named?.lookUps ?? []
      return ask(state, view, COPY_LEASE.lookUpSql, [lookUpList(lookUps)], (rows) => {
        pending.found = new Map(lookUps.map((sql, at) => [sql, tenantIn(rows[at])]))
        pending.isFoundLatest = hasLatest(state, view)
        if (hasLease) for (const [sql, tenant] of pending.found) remember(state, sql, tenant)
      })
    }
  }
}

/**
 * Under REPEATABLE READ, a Parse or a look-up takes the snapshot before the copy has the latest commits. If the client has read
 * nothing from that snapshot, the transaction begins again.
 */
export function renewSnapshot(state: CheckState, pending: Pending): Admission {
  const [session, transaction] = [state.session, state.transaction]
  const { exchange, destinations, upstream } = session
  if (!state.settings.keepsSnapshot || transaction.isSnapshotFinal || transaction.snapshot === undefined) return RUN
  if (!exchange.isAnswered) return AGAIN
  if (exchange.isIdle || session.hasFailed || !session.isPassing) return RUN
  transaction.isSnapshotFinal = true
  transaction.snapshot = pending.found = undefined
  return { kind: 'restart', key: destinations.routedKey(upstream.key), otherwise: cannotGo() }
}

/** A global write goes to the home only when the home has this database's commits, to which its rows may refer. */
function goHome(state: CheckState, pending: Pending): Admission {
  const session = state.session
  const route = { kind: 'route', key: session.destinations.homeKey, otherwise: cannotGo() } as const
  const { searchesGlobal, insertsGlobalRow } = pending.analyzed?.analysis ?? {}
  if (searchesGlobal !== true && insertsGlobalRow !== true) return route
  session.meter?.writesGlobalRows()
  state.transaction.wasSentHome = !session.exchange.isIdle
  // A running transaction is replayed, and the replay has its own wait for the home.
  if (!session.exchange.isIdle || pending.isHomeCurrent === true) return { ...route, reason: 'global' }
  const until = async (): Promise<void> => {
    pending.isHomeCurrent = await session.isHomeCurrent(route.key)
    if (!pending.isHomeCurrent) throw HOME_IS_BEHIND
  }
  return { kind: 'wait', until }
}
