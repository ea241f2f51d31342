// Collects statistics for the dry run of a move, which tells an operator which of the application's statements the move would
// affect. `session-router.ts` reports statements here as it sends them. Nothing here changes a route. A need is a condition on
// where tenants live, such as that one database owns them all. `TransactionNeeds` derives the needs of a statement, given the
// earlier ones of its transaction block, and `catalog.seen` sums them up for all sessions of the proxy.
//
// It also counts the statements that cross the WAN, for `meridian tax statements`: those that are sent to another region,
// those for whose rows other regions are asked (probed), and those that wait for other regions' latest commits.

import { systemClock } from '@meridian/loop'
import { TransactionNeeds } from '@meridian/postgres/forecast'
import type { Crossed } from '@meridian/postgres/forecast'
import { ROUTES } from '@meridian/postgres/routing'
import type { PerDatabase, StatementAnalysis } from '@meridian/postgres/statements'
import type { Statement } from '../sql/statements.ts'
import { IDLE } from '../wire/messages.ts'
import type { Admitted } from './admit.ts'
import { isCatalogFresh } from './facts/catalog.ts'
import type { RoutedSession } from './routed-session.ts'

/** The reasons of the routes by which a statement waits for the latest commits of other regions. */
const BARRIERS: ReadonlySet<string> = new Set(['copy', 'tenant-copies', 'global-rows'])

/** What the proxy has done so far for a statement that needs another region. */
interface Crossing {
  readonly analysis: StatementAnalysis
  readonly sinceMs: number
  /** The statement takes the snapshot of a REPEATABLE READ block. */
  readonly keepsSnapshot: boolean
  isProbed?: true
  /** The statement has waited for other owners' latest commits: the reason of that route. */
  awaited?: string
  /** Why the statement has first left its database. */
  route?: keyof typeof ROUTES
}

/**
 * Counts the statements that depend on where tenants live, so that the dry run of a move can name them. A session gets a new
 * counter after each transaction, unless the client has pipelined the next one. `regional` lists what the session is content to
 * share only within its region, such as advisory locks, so that a move does not break it.
 */
export class StatementCounter {
  /** What the statements of the open transaction block have done. */
  #block: TransactionNeeds | undefined
  /**
   * Follows the BEGIN and COMMIT that were sent, because the status in ReadyForQuery lags in a pipeline. Undefined before the
   * first.
   */
  #isInBlock: boolean | undefined
  /** The crossing of the client's current statement. It outlasts the replay of the statements before that one. */
  #crossing: Crossing | undefined
  /** Each counts a crossing whose statement was sent, once the database has answered. */
  #unanswered: (() => void)[] = []

  /** Notes a verdict on the client's current statement, which may get several. */
  routed({ admission, route, analyzed }: Admitted, keepsSnapshot: boolean): void {
    if (route === undefined || analyzed === undefined) return
    const awaited = BARRIERS.has(route.reason) && route.kind !== 'run' ? route.reason : undefined
    const isProbed = route.kind === 'ask' && route.reason === 'probes' && route.extent === 'remote'
    const leaves = route.kind === 'go' && (route.to === 'owner' || route.to === 'home' || route.to === 'complete-copy')
    if (!isProbed && awaited === undefined && !(leaves && admission.kind !== 'refuse')) return
    const crossing = (this.#crossing ??= { analysis: analyzed.analysis, sinceMs: systemClock.nowMs(), keepsSnapshot })
    if (leaves) crossing.route ??= route.reason
    if (isProbed) crossing.isProbed = true
    if (awaited !== undefined) crossing.awaited = awaited
  }

  /** Notes that the client's current statement is sent for the first time. `countRefusal` counts a refused one. */
  sent({ destinations, server }: RoutedSession, isRefused: boolean): void {
    const crossing = this.#crossing
    this.#crossing = undefined
    if (crossing === undefined || isRefused) return
    const { analysis, sinceMs, isProbed, awaited } = crossing
    // A statement that has only waited for its tenant's fence, or has returned to the proxy's region, was not forwarded.
    const route = server.address === destinations.reading.address ? undefined : crossing.route
    if ((route ?? isProbed ?? awaited) === undefined) return
    const outcome = route !== undefined ? 'forwarded' : isProbed ? 'probed' : 'waited'
    const reason = awaited === 'tenant-copies' ? 'needs-tenant-copies' : route
    const crossed: Crossed =
      outcome === 'waited'
        ? whyWaited(crossing)
        : { outcome, reason: reason ?? 'asks-all-owners', why: whyCrossed(analysis, reason) }
    this.#unanswered.push(() => destinations.catalog.seen.cross(analysis, crossed, systemClock.nowMs() - sinceMs))
  }

  /** Notes that the database has answered all statements. */
  answered(): void {
    if (this.#unanswered.length > 0) for (const count of this.#unanswered.splice(0)) count()
  }

  /** Counts a statement that has been analyzed for its route. */
  count(session: RoutedSession, analysis: StatementAnalysis, regional: readonly PerDatabase[]): void {
    const needs = this.#enter(session) ? (this.#block ??= new TransactionNeeds()) : new TransactionNeeds()
    // For a two-phase commit, only the session's tenant (`key`) counts, and not the transaction's (`current`). COMMIT PREPARED
    // runs after the transaction, so the latter would not lead it to the same database.
    const tenant = analysis.perDatabase.includes('two-phase') ? session.tenancy.key : session.tenancy.current
    for (const needed of needs.next(analysis, tenant !== undefined, regional))
      session.destinations.catalog.seen.count(analysis, needed)
  }

  /** Analyzes and counts a statement whose route needed no analysis. Only a limited number per second is analyzed. */
  sample(session: RoutedSession, statement: Statement, regional: readonly PerDatabase[]): void {
    const { destinations, server, tenancy, longTexts } = session
    const { catalog } = destinations
    const hasTenant = tenancy.current !== undefined
    // A BEGIN or COMMIT must be noted even if it is not sampled.
    this.#enter(session)
    if (!catalog.takesSample(systemClock.nowMs())) return
    // The call is made for its side effect: it starts to load the schema if the proxy's copy is missing or outdated.
    if (!hasTenant) isCatalogFresh(session)
    // Until the schema is loaded, `analyzeSample` keeps the text, and later counts it as a statement without a tenant. That
    // would be wrong for one with a tenant, which is therefore skipped meanwhile.
    const sampled = hasTenant ? catalog.analyze(statement, server) : catalog.analyzeSample(statement, server)
    if (sampled !== undefined) return this.count(session, sampled.analysis, regional)
    // A text that is too costly for the main thread is analyzed by a worker thread, and counted apart from its transaction.
    if (!catalog.needsWorker(statement)) return
    void catalog
      .sampleInWorker(statement.sql ?? '', longTexts.context())
      .then((analyzed) => analyzed && catalog.seen.note(analyzed.analysis, hasTenant, regional))
  }

  /** Follows BEGIN and COMMIT. Returns whether the session's current statement belongs to a block that stays open. */
  #enter({ watch, exchange }: RoutedSession): boolean {
    const shape = watch.statement?.shape
    // `afterEnd` is set if the text ends a transaction. It is `begin` if the next one starts at once, as after COMMIT AND
    // CHAIN.
    if (shape?.afterEnd !== undefined) {
      this.#block = undefined
      this.#isInBlock = shape.afterEnd === 'begin'
      return false
    }
    if (shape?.begins === true) this.#isInBlock = true
    return this.#isInBlock ?? exchange.status !== IDLE
  }
}

function whyWaited({ analysis: { reach, why, pins }, keepsSnapshot, awaited }: Crossing): Crossed {
  const waited = (reason: string, cause: string): Crossed => ({
    outcome: 'waited',
    reason,
    why: `The statement waits for the latest commits of other regions, because it ${cause}.`,
  })
  if (awaited === 'global-rows') return waited('awaits-home', 'reads global rows, and its database may lack some')
  if (reach === 'open') return waited('awaits-all-owners', why ?? 'may read any tenant')
  if (keepsSnapshot) return waited('awaits-snapshot', 'takes the snapshot of a REPEATABLE READ transaction')
  const key = pins.find((pin) => pin.key)?.key
  return key === undefined
    ? waited('awaits-owner', 'names a tenant of another region')
    : waited('awaits-row', `names a row by ${key.table}.${key.column}, and this region owns no such row`)
}

function whyCrossed({ why, pins }: StatementAnalysis, route: keyof typeof ROUTES | undefined): string {
  if (route !== undefined && route !== 'needs-complete-copy') return ROUTES[route].replaceAll('`', '')
  const key = pins.find((pin) => pin.key)?.key
  const cause = key && `names a row by ${key.table}.${key.column}, and this region lacks that row`
  return `The statement ${why ?? cause ?? 'names tenants of several regions'}.`
}
