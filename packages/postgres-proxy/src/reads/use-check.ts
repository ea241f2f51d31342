// Gathers the facts for `decideUses`, which keeps two sessions from taking one lock, or one id, in different databases.

import { systemClock } from '@meridian/loop'
import { COPY_LEASE } from '@meridian/postgres'
import { usesOf } from '@meridian/postgres/statements'
import type { PerDatabase, StatementAnalysis } from '@meridian/postgres/statements'
import type { Statement } from '../sql/statements.ts'
import { asBytes } from '../wire/messages.ts'
import { RUN } from './admission.ts'
import type { Admission } from './admission.ts'
import { isCatalogFresh } from './catalog.ts'
import type { CheckState, Pending } from './check-state.ts'
import type { CopyView } from './copy-watch.ts'
import { lookUpList, tenantIn } from './owners.ts'
import { decideUses, LOCKS_ARE_SPLIT, PREPARED_ELSEWHERE } from './per-database.ts'
import type { Place } from './per-database.ts'
import { ask, askSettings, awaitPoll, awaitWorker, noCatalog } from './waits.ts'

/**
 * Checks the statement's use of what each database has for itself: advisory locks, notifications, sequences, local
 * tables and the like.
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
  let uses: readonly PerDatabase[] | undefined = analyzed && usesOf(analyzed.analysis, tenancy.current !== undefined)
  if (hasOtherTables && analyzed?.analysis.localNames?.some((name) => localTables.has(asBytes(name))))
    uses = [...(uses ?? []), 'tables']
  const possibleUses = analyzed?.analysis.possibleUses ?? []
  if (uses?.length === 0 && possibleUses.length === 0) return RUN
  // A failed transaction runs nothing, unless the text first ends it or returns to a savepoint.
  const { rewinds, afterEnd } = statement.shape
  if (session.hasFailed && exchange.isAnswered && !rewinds && afterEnd !== 'work') return RUN
  if (uses?.includes('two-phase') === true && tenancy.isDiverted && tenancy.isAwayFrom(tenancy.key))
    return { kind: 'refuse', error: PREPARED_ELSEWHERE }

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
  const ownsAll = copy.ownsAll || (mayOwnAll ? undefined : false)
  const naming = tenancy.key !== undefined ? 'session' : tenancy.current !== undefined ? 'transaction' : undefined
  const place: Place = { isHome, ownsAll, naming, isOverdue, regional: [] }
  if (possibleUses.length > 0 && ownsAll !== true) {
    if (pending.confirmedUses === undefined && !session.hasFailed)
      return confirmUses(state, view, pending, possibleUses)
    uses = [...uses, ...(pending.confirmedUses ?? possibleUses.map(({ use }) => use))]
  }
  if (pending.isShadowed === true) uses = uses.filter((use) => use !== 'schema')
  const { isKnown, regional } = state.settings
  if (view.isOn && !isKnown && !session.hasFailed && decideUses(uses, place) !== 'run') return askSettings(state, view)
  if (view.checksNamed !== true && uses.includes('tables')) {
    pending.isUnchecked ||= !regional.includes('tables')
    uses = uses.filter((use) => use !== 'tables')
  }
  // Once the database has answered, there is no doubt about what the statement's names mean.
  const { shadowableName, shadowedSql } = (pending.isShadowed === undefined ? analyzed?.analysis : undefined) ?? {}
  const decision = decideUses(uses, { ...place, regional, shadowableName })
  if (!view.isOn) pending.isUnchecked ||= decision !== 'run'
  else if (decision === 'wait') return awaitPoll(copy, pending)
  else if (decision !== 'run' && shadowedSql !== undefined && !session.hasFailed)
    return ask(state, view, COPY_LEASE.lookUpSql, [lookUpList([shadowedSql])], ([row]) => {
      pending.isShadowed = tenantIn(row) !== undefined
    })
  else if (decision !== 'run') return { kind: 'refuse', error: decision }
  else if (isHome === true && (uses.includes('locks') || uses.includes('notify'))) session.noteHomeUse()
  return RUN
}

/** Makes the statement wait until its database has said which of its possible uses are real. */
function confirmUses(
  state: CheckState,
  view: CopyView,
  pending: Pending,
  possibleUses: NonNullable<StatementAnalysis['possibleUses']>,
): Admission {
  return ask(state, view, COPY_LEASE.lookUpSql, [lookUpList(possibleUses.map(({ unless }) => unless))], (rows) => {
    pending.confirmedUses = possibleUses.flatMap(({ use }, at) => (tenantIn(rows[at]) === undefined ? use : []))
  })
}
