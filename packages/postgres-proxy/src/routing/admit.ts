// Computes where one statement of a client may run. It analyzes the statement, describes the session, calls the pure function
// `route` (`postgres/src/routing/route.ts`), and turns the answer into an `Admission`: send, wait, change the database, or
// fail. `routing/admission.ts` only defines that type. `session/admission.ts` is the session's entry point, which gets here
// through `session-router.ts`, and again after each wait.
//
// The catalog is the proxy's cached schema. A view is what polls have shown of a database's copy of other owners' tenants. The
// checks, which an operator can switch off, keep statements from reading such a copy while it is incomplete or too old. Regional
// state is what databases do not share, such as advisory locks, notifications and local (unreplicated) tables. The home is the
// database that owns the global tables. `tenancy.current` is the tenant that the session or its transaction has named, if any.

import { isAscii } from 'node:buffer'
import { systemClock } from '@meridian/loop'
import { refusal, route } from '@meridian/postgres/routing'
import type { Facts, Route } from '@meridian/postgres/routing'
import { withOwnedRows } from '@meridian/postgres/statements'
import type { AnalyzedText } from '@meridian/postgres/statements'
import { shapeOf } from '../sql/shape.ts'
import { STATEMENT_BYTES_MAX } from '../sql/statement-watch.ts'
import { UNKNOWN } from '../sql/statements.ts'
import type { Statement } from '../sql/statements.ts'
import { CLIENT } from '../wire/messages.ts'
import { refusalError } from '../wire/sql-error.ts'
import { AGAIN, INCOMPLETE, RUN } from './admission.ts'
import type { Admission } from './admission.ts'
import { isCatalogFresh, isUtf8 } from './facts/catalog.ts'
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
  /** The Query to send in place of the client's COPY FROM. It stores no row of a tenant that is owned elsewhere. */
  readonly guardedQuery?: Buffer | undefined
  /** The text to run in place of the client's, so that SKIP LOCKED also skips the rows of other owners. */
  readonly ownedSql?: string | undefined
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
  // Rows do not matter if the database has all tenants open, or will reject the statement because its transaction has failed.
  const checksRows = !hasAllOpen(session) && !isRejected(session, statement)
  // Until the first move, most statements need no analysis.
  if (!checksRows && !mayUseRegionalState(session, statement)) return UNCHECKED

  const pending = waiting()
  // `arrive` is true if the transaction is new to this database. What another database has said about rows is then void.
  if (checksRows && router.transaction.arrive(session, pending.sinceMs)) pending.forgetRows()
  const analyzed = catalog.analyze(statement, server)
  // A text that is too costly for the main thread goes to a worker thread, and is admitted again when that has finished.
  if (analyzed === undefined && catalog.needsWorker(statement))
    return { admission: longTexts.isStatementReady(statement, true) ? AGAIN : INCOMPLETE }
  if (analyzed === undefined) return { admission: withoutCatalog(session, statement, checksRows, pending.sinceMs) }
  if (checksRows && !hasBindArrived(client.reader, analyzed.analysis)) return { admission: INCOMPLETE }

  const { view } = known ?? destinations.watch(server.address, upstream.options.login).copy
  const hasParsed = session.recorder.hasParsed && !session.exchange.isIdle
  if (checksRows) router.transaction.noteRouted(statement, analyzed.analysis, hasParsed ? view : undefined)
  const subject = {
    statement,
    analyzed,
    view,
    checksRows,
    ownedSql: checksRows ? ownedSqlOf(session, statement, analyzed) : undefined,
  }
  let facts = describe(router, pending, subject)
  let outcome = route(analyzed.analysis, facts)
  // `route` asks in which database to look next for a missing row. Unlike its other questions, this one needs no query.
  if (outcome.kind === 'ask' && outcome.reason === 'next-owner') {
    facts = { ...facts, answers: { ...facts.answers, nextOwner: pending.searchNextOwner(outcome.part) } }
    outcome = route(analyzed.analysis, facts)
  }
  const portal = client.reader.type === CLIENT.bind ? currentPortal(session) : undefined
  const guardedQuery = checksRows ? prepareForOtherTenants(router, subject, facts, outcome) : undefined
  const admission = isEarly(session, guardedQuery) ? AGAIN : carryOut(router, pending, subject, facts, outcome)
  // A statement that only takes advisory locks, and does not run in this database, must not tie the transaction to it.
  const seen =
    facts.statement.lock !== undefined && isNotRunHere(outcome) ? catalog.analyze(HARMLESS, server) : analyzed
  const ownedSql = outcome.takesOwnedRows === true ? subject.ownedSql : undefined
  return { admission, route: outcome, analyzed: seen, checksRows, portal, guardedQuery, ownedSql }
}

/** The responses of a guarded COPY are rewritten, so no earlier ones may be outstanding. */
const isEarly = ({ exchange }: RoutedSession, guardedQuery: Buffer | undefined): boolean =>
  guardedQuery !== undefined && !exchange.isAnswered

/** Whether the session's database owns all tenants, and none of them is closed. */
const hasAllOpen = ({ destinations, server: { address } }: RoutedSession): boolean =>
  destinations.copyAt(address)?.ownsAll === true && destinations.holdsAt(address)?.isEmpty !== false

/** Returns the text that limits a statement with SKIP LOCKED to the rows of its database, if there is one. */
function ownedSqlOf(
  { server: { parameters }, client, watch }: RoutedSession,
  { sql }: Statement,
  { analysis: { queueTenant } }: AnalyzedText,
): string | undefined {
  // The text of an EXECUTE is not the client's own, because the proxy has put its PREPARE before it.
  if (queueTenant === undefined || sql === undefined || sql !== watch.statement?.sql) return undefined
  const isReadable = isUtf8(parameters) || isAscii(Buffer.from(sql, 'latin1'))
  const isPlain = isReadable && parameters.get('standard_conforming_strings') !== 'off'
  return isPlain && client.reader.size <= STATEMENT_BYTES_MAX ? withOwnedRows(sql, queueTenant) : undefined
}

/**
 * Tells without an analysis whether a statement may use advisory locks, notifications or the local tables of another region. The
 * last is possible if a named tenant has led the session out of `reading`, the database of the proxy's sessions without a tenant.
 */
function mayUseRegionalState({ destinations, tenancy, server, locks }: RoutedSession, statement: Statement): boolean {
  const { catalog, reading } = destinations
  if (catalog.mayNeedHome(statement) || (locks.statement !== undefined && locks.isInUse)) return true
  return tenancy.current !== undefined && catalog.forSessions.localTables.size > 0 && server.address !== reading.address
}

/**
 * Before the first catalog is loaded, nothing can be analyzed. A statement then runs only if an analysis could not change its
 * route: the checks are off, or the database will reject it anyway, or neither its rows nor regional state need checking.
 */
function withoutCatalog(session: RoutedSession, statement: Statement, checksRows: boolean, sinceMs: number): Admission {
  const { destinations, server, tenancy, watch } = session
  const view = destinations.copyAt(server.address)?.view
  // The text ends the transaction, as by COMMIT, and has no further work after that.
  const onlyEnds = watch.ending() !== undefined && statement.shape.afterEnd !== 'work'
  const mayRun =
    view?.isOn === false ||
    isRejected(session, statement) ||
    ((!checksRows || onlyEnds) && !mayUseRegionalState(session, statement))
  if (!mayRun) return awaitCatalog(session, sinceMs)
  // The call is made for its side effect: it starts to load the catalog.
  if (tenancy.current === undefined) isCatalogFresh(session)
  session.locks.noteRunsHere()
  return RUN
}

/** Prepares for a statement that may use more than its session's tenant. Returns the Query that replaces a COPY FROM, if any. */
function prepareForOtherTenants(
  { session }: RouterView,
  { statement, analyzed: { analysis }, view }: Subject,
  facts: Facts,
  { reason }: Route,
): Buffer | undefined {
  // The statement uses only the named tenant, and no setting (`bySettings`) could lead it to another.
  if (reason === 'named-tenant' && analysis.bySettings === undefined) return undefined
  // Unless it only takes advisory locks, the statement may use any tenant. So the proxy must keep all its read leases, its rights
  // to read each part of the database, and not give any up as unused before a move.
  if (facts.statement.lock === undefined) session.destinations.unused.usedAll()
  if (view === undefined || reason === 'catalog' || reason === 'ends-transaction') return undefined
  // A database without a complete copy may be forbidden to store some tenants. `copyTenant` is the tenant column, if the
  // statement is a COPY FROM STDIN that can take a WHERE clause.
  const isGuarded = facts.statement.isQuery && facts.database.hasChecks && view.state !== 'complete'
  return isGuarded && analysis.copyTenant !== undefined
    ? guardedCopy(statement.sql ?? '', analysis.copyTenant, session.destinations.keyspace.keyType)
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
      // Advisory locks and LISTEN at the home are lost if the home moves, so the session must know that it may have some.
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
      if (pending.hasIdleSnapshot) return pending.dropIdleSnapshot()
      if (outcome.reason === 'global-rows') return awaitGlobalRows(session, pending.sinceMs)
      // The statement waits for a poll, because the copy may lack commits, or the database's ownership is unclear.
      return outcome.reason === 'copy'
        ? awaitCommits(session, session.server.address, pending)
        : awaitPoll(session, pending.sinceMs)
  }
}

/** Makes the statement wait for the catalog, and refuses it once it has waited for the proxy's limit, `holdMs`. */
function awaitCatalog(session: RoutedSession, sinceMs: number): Admission {
  // The call is made for its side effect: it starts to load the catalog.
  isCatalogFresh(session)
  if (systemClock.nowMs() - sinceMs <= session.upstream.options.holdMs) return awaitPoll(session, sinceMs)
  const cause = session.destinations.catalog.failure ?? 'it has no answer yet'
  return { kind: 'refuse', error: refusalError(refusal('no-catalog', { cause })) }
}

/** Asks the home for a receipt, and makes the statement wait for the next poll, which may show that its database has applied it. */
function awaitGlobalRows(session: RoutedSession, sinceMs: number): Admission {
  const { destinations, server, upstream } = session
  const home = destinations.find(destinations.homeKey)
  if (typeof home !== 'string')
    destinations.receipts.request(server.address, sinceMs, upstream.options.login, [home.clientAddress])
  return awaitPoll(session, sinceMs)
}

/** Makes the statement wait for the next poll of its database. @param sinceMs when the statement arrived */
function awaitPoll({ destinations, server, upstream }: RoutedSession, sinceMs: number): Admission {
  const { copy } = destinations.watch(server.address, upstream.options.login)
  return { kind: 'wait', until: (signal) => copy.next('reader', sinceMs, COPY_EVERY_MS, signal) }
}

/** `advisory-lock`: the statement goes to the session's second connection, which holds its locks at the home. */
const isNotRunHere = ({ reason }: Route): boolean => reason === 'advisory-lock' || reason === 'transaction-has-failed'
