// Computes where one statement of a client may run. It analyzes the statement, describes the session, calls the pure function
// `route` (`postgres/src/routing/route.ts`), and turns the answer into an `Admission`: send, wait, change the database, or
// fail. `routing/admission.ts` only defines that type. `session/admission.ts` is the session's entry point, which gets here
// through `session-router.ts`, and again after each wait.
//
// The catalog is the proxy's cached schema. A view is what polls have shown of a database's copy of other owners' tenants. The
// checks, which an operator can switch off, keep statements from reading such a copy while it is incomplete or too old.

import { systemClock } from '@meridian/loop'
import { areChecksOn, refusal, route } from '@meridian/postgres/routing'
import type { Facts, Route } from '@meridian/postgres/routing'
import type { AnalyzedText } from '@meridian/postgres/statements'
import { shapeOf } from '../sql/shape.ts'
import { UNKNOWN } from '../sql/statements.ts'
import type { Statement } from '../sql/statements.ts'
import { CLIENT } from '../wire/messages.ts'
import { refusalError } from '../wire/sql-error.ts'
import { AGAIN, INCOMPLETE, RUN } from './admission.ts'
import type { Admission } from './admission.ts'
import { isCatalogFresh } from './facts/catalog.ts'
import { COPY_EVERY_MS } from './facts/copy-watch.ts'
import { describe, isRejected } from './facts/describe.ts'
import { hasBindArrived } from './facts/owners.ts'
import type { PendingStatement } from './facts/pending-statement.ts'
import { awaitCommits } from './forwarding.ts'
import { go } from './go.ts'
import { guardedCopy } from './guarded-copy.ts'
import { currentPortal } from './portal-check.ts'
import type { RoutedSession } from './routed-session.ts'
import type { RouterView, Subject } from './router-view.ts'

/** Stands in for a statement that only takes advisory locks and does not run in this database. See the end of `admit`. */
const HARMLESS: Statement = { ...UNKNOWN, sql: 'select 1', shape: shapeOf('select 1', () => false) }

/** The admission of a statement, and what the session has to know when it sends that statement. */
export interface Admitted {
  readonly admission: Admission
  readonly route?: Route
  readonly analyzed?: AnalyzedText | undefined
  /** The route depends on the statement's rows. That is not so in a database that owns all tenants. */
  readonly checksRows?: boolean
  /** The name of the portal, if the statement is a Bind. */
  readonly portal?: string | undefined
  /** The Query to send in place of the client's COPY FROM. */
  readonly guardedQuery?: Buffer | undefined
}

/** The result for a statement that runs without an analysis. */
const UNCHECKED: Admitted = { admission: RUN }

/**
 * Decides what becomes of a statement:
 *
 * 1. If the database owns all tenants, most statements run at once.
 * 2. Otherwise the statement is analyzed. It may have to wait for the catalog, a worker thread, or the rest of its Bind.
 * 3. `describe` gathers the facts, and `route` decides.
 * 4. `carryOut` turns that route into an admission.
 *
 * @param waiting returns what is known of the statement from earlier calls
 */
export function admit(router: RouterView, statement: Statement, waiting: () => PendingStatement): Admitted {
  const { session } = router
  const { destinations, server, upstream, client, longTexts } = session
  const { catalog } = destinations
  const known = destinations.copyAt(server.address)
  const checksRows = known?.ownsAll !== true && !isRejected(session, statement)
  // Until the first move, most statements need no analysis.
  if (!checksRows && !mayUseRegionalState(session, statement)) return UNCHECKED

  const pending = waiting()
  if (checksRows && router.transaction.arrive(session, pending.sinceMs)) pending.forgetRows()
  const analyzed = catalog.analyze(statement, server)
  if (analyzed === undefined && catalog.needsWorker(statement))
    return { admission: longTexts.isStatementReady(statement, true) ? AGAIN : INCOMPLETE }
  if (analyzed === undefined) return { admission: withoutCatalog(session, statement, checksRows, pending.sinceMs) }
  if (checksRows && !hasBindArrived(client.reader, analyzed.analysis)) return { admission: INCOMPLETE }

  const { view } = known ?? destinations.watch(server.address, upstream.options.login).copy
  const subject = { statement, analyzed, view, checksRows }
  let facts = describe(router, pending, subject)
  let outcome = route(analyzed.analysis, facts)
  // `route` asks in which database to look next for a missing row. Unlike its other questions, this one needs no query.
  if (outcome.kind === 'ask' && outcome.reason === 'next-owner') {
    facts = { ...facts, answers: { ...facts.answers, nextOwner: pending.searchNextOwner(outcome.part) } }
    outcome = route(analyzed.analysis, facts)
  }
  const portal = client.reader.type === CLIENT.bind ? currentPortal(session) : undefined
  const guardedQuery = checksRows ? prepareForOtherTenants(router, subject, facts, outcome) : undefined
  const admission = carryOut(router, pending, subject, facts, outcome)
  const isNotRunHere = outcome.reason === 'advisory-lock' || outcome.reason === 'transaction-has-failed'
  // A statement that only takes advisory locks, and does not run in this database, must not tie the transaction to it.
  const seen = facts.statement.lock !== undefined && isNotRunHere ? catalog.analyze(HARMLESS, server) : analyzed
  return { admission, route: outcome, analyzed: seen, checksRows, portal, guardedQuery }
}

/** Tells without an analysis whether a statement may use advisory locks, notifications or the local tables of another region. */
function mayUseRegionalState({ destinations, tenancy, server, locks }: RoutedSession, statement: Statement): boolean {
  const { catalog, reading } = destinations
  if (catalog.mayNeedHome(statement) || (locks.statement !== undefined && locks.isInUse)) return true
  return tenancy.current !== undefined && catalog.forSessions.localTables.size > 0 && server.address !== reading.address
}

/** Before the first catalog is loaded, a statement runs only if no check could apply to it. */
function withoutCatalog(session: RoutedSession, statement: Statement, checksRows: boolean, sinceMs: number): Admission {
  const { destinations, server, tenancy, watch } = session
  const view = destinations.copyAt(server.address)?.view
  const areChecksOff = view !== undefined && !(tenancy.current === undefined ? view.isOn : view.checksNamed)
  const onlyEnds = watch.ending() !== undefined && statement.shape.afterEnd !== 'work'
  const mayRun =
    view?.isOn === false ||
    isRejected(session, statement) ||
    ((!checksRows || areChecksOff || onlyEnds) && !mayUseRegionalState(session, statement))
  if (!mayRun) return awaitCatalog(session, sinceMs)
  // The check starts to load the catalog.
  if (tenancy.current === undefined) isCatalogFresh(session)
  session.locks.noteRunsHere()
  return RUN
}

/** Prepares for a statement that may use more than its session's tenant. Returns the Query that replaces a COPY FROM, if any. */
function prepareForOtherTenants(
  { session, transaction }: RouterView,
  { statement, analyzed: { analysis }, view }: Subject,
  facts: Facts,
  { reason }: Route,
): Buffer | undefined {
  if (reason === 'named-tenant' && analysis.bySettings === undefined) return undefined
  // The statement may use any tenant. So the proxy must keep all its read leases, its rights to read each part of the database,
  // and not give any up as unused before a move.
  if (facts.statement.lock === undefined) session.destinations.unused.usedAll()
  if (view === undefined || reason === 'catalog' || reason === 'ends-transaction') return undefined
  // The statement's Parse may have taken the snapshot.
  if (!facts.statement.isQuery && statement.shape.isAtomic) transaction.noteSnapshot(view)
  const isGuarded = facts.statement.isQuery && areChecksOn(facts) && view.state !== 'complete'
  return isGuarded && analysis.copyTenant !== undefined
    ? guardedCopy(statement.sql ?? '', analysis.copyTenant)
    : undefined
}

/** Turns a route into the admission that the session acts on. */
function carryOut(
  router: RouterView,
  pending: PendingStatement,
  subject: Subject,
  facts: Facts,
  outcome: Route,
): Admission {
  const { session } = router
  switch (outcome.kind) {
    case 'run':
      if (outcome.usesHome === true) session.noteHomeUse()
      if (outcome.reason !== 'transaction-has-failed') session.locks.noteRunsHere()
      return RUN
    case 'refuse':
      return { kind: 'refuse', error: refusalError(outcome.refusal) }
    case 'ask':
      return pending.ask(outcome, subject, facts)
    case 'go': {
      const admission = go(router, pending, subject, facts, outcome)
      if (admission.kind === 'route' || admission.kind === 'restart' || admission.kind === 'run')
        session.events.onRoute(outcome.reason)
      return admission
    }
    case 'wait':
      if (outcome.reason === 'responses') return AGAIN
      if (outcome.reason === 'catalog') return awaitCatalog(session, pending.sinceMs)
      return outcome.reason === 'copy' && facts.transaction.isForwarded
        ? awaitCommits(session, session.server.address, pending.sinceMs)
        : awaitPoll(session, pending.sinceMs)
  }
}

/** Makes the statement wait for the catalog, and refuses it once it has waited for `holdMs`. */
function awaitCatalog(session: RoutedSession, sinceMs: number): Admission {
  // The check starts to load the catalog.
  isCatalogFresh(session)
  if (systemClock.nowMs() - sinceMs <= session.upstream.options.holdMs) return awaitPoll(session, sinceMs)
  const cause = session.destinations.catalog.failure ?? 'it has no answer yet'
  return { kind: 'refuse', error: refusalError(refusal('no-catalog', { cause })) }
}

/** Makes the statement wait for the next poll of its database. @param sinceMs when the statement arrived */
function awaitPoll({ destinations, server, upstream }: RoutedSession, sinceMs: number): Admission {
  const { copy } = destinations.watch(server.address, upstream.options.login)
  return { kind: 'wait', until: (signal) => copy.next('reader', sinceMs, COPY_EVERY_MS, signal) }
}
