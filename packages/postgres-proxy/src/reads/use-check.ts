// Gathers the facts for `decideUses`, which keeps two sessions from taking one lock, or one id, in different databases.

import { systemClock } from '@meridian/loop'
import { usesOf } from '@meridian/postgres/statements'
import type { PerDatabase } from '@meridian/postgres/statements'
import type { Statement } from '../sql/statements.ts'
import { asBytes } from '../wire/messages.ts'
import { RUN } from './admission.ts'
import type { Admission } from './admission.ts'
import { isCatalogFresh } from './catalog.ts'
import type { CheckState } from './check-state.ts'
import { decideUses, LOCKS_ARE_SPLIT } from './per-database.ts'
import { askSettings, awaitPoll, awaitWorker, noCatalog } from './waits.ts'

/**
 * Checks the statement's use of what each database has for itself: advisory locks, notifications, sequences and local
 * tables.
 */
export function judgeUses(state: CheckState, statement: Statement): Admission {
  const session = state.session
  const { tenancy, destinations, upstream, server, exchange } = session
  const { catalog } = destinations
  let analyzed = state.pending?.analyzed
  const { localTables } = catalog.forSessions
  const hasOtherTables =
    tenancy.current !== undefined && localTables.size > 0 && server.address !== destinations.reading.address
  if (analyzed === undefined && !hasOtherTables && !catalog.mayNeedHome(statement)) return RUN
  analyzed ??= catalog.analyze(statement, server)
  if (analyzed === undefined && catalog.needsWorker(statement)) return awaitWorker(state, statement)
  let uses: readonly PerDatabase[] | undefined = analyzed && usesOf(analyzed.verdict, tenancy.current !== undefined)
  if (hasOtherTables && analyzed?.verdict.localNames?.some((name) => localTables.has(asBytes(name))))
    uses = [...(uses ?? []), 'tables']
  if (uses?.length === 0 || (session.hasFailed && exchange.isAnswered && statement.shape.isAtomic)) return RUN

  const nowMs = systemClock.nowMs()
  const pending = (state.pending ??= { sinceMs: nowMs })
  pending.perDatabase = analyzed
  const { copy } = destinations.watch(server.address, upstream.options.login)
  const { view } = copy
  const isOverdue = nowMs - pending.sinceMs > upstream.options.holdMs
  if (view === undefined || uses === undefined) {
    if (view?.isOn === false) return RUN
    isCatalogFresh(session)
    return isOverdue ? { kind: 'refuse', error: noCatalog(catalog.failure) } : awaitPoll(copy, pending)
  }
  if (uses.includes('locks') && session.locks.isHolding) return { kind: 'refuse', error: LOCKS_ARE_SPLIT }
  const home = destinations.find(destinations.homeKey)
  const isHome = typeof home === 'string' ? undefined : home.clientAddress === server.address
  const mayOwnAll = view.state === 'owner' || view.polledAtMs < pending.sinceMs
  const ownsRows = tenancy.current !== undefined || copy.ownsAll || (mayOwnAll ? undefined : false)
  const place = { isHome, ownsRows, isOverdue, regional: [] }
  const { isKnown, regional } = state.settings
  if (view.isOn && !isKnown && !session.hasFailed && decideUses(uses, place) !== 'run') return askSettings(state, view)
  if (view.checksNamed !== true && uses.includes('tables')) {
    pending.isUnchecked ||= !regional.includes('tables')
    uses = uses.filter((use) => use !== 'tables')
  }
  const decision = decideUses(uses, { ...place, regional })
  if (!view.isOn) pending.isUnchecked ||= decision !== 'run'
  else if (decision === 'wait') return awaitPoll(copy, pending)
  else if (decision !== 'run') return { kind: 'refuse', error: decision }
  else if (isHome === true && (uses.includes('locks') || uses.includes('notify'))) session.noteHomeUse()
  return RUN
}
