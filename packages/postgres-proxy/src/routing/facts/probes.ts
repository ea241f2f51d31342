// Finds the tenants of a statement whose values name none, such as `SELECT * FROM orders WHERE email = $1`, in a database that
// has no current copy of all tenants. Probes, which are queries with the statement's own conditions, return the tenants whose
// rows it can reach. If this database owns them all, the statement runs here, even after a write. If one other does, the
// statement goes there, and is probed again.
//
// `pending-statement.ts` calls `askProbes` when the routing rules ask for probes. Rows can change between the probes and the
// statement. So a result may need a confirmation: the proxy repeats the probes on another connection, and withholds the result
// until they have shown that this database owns all tenants that the statement can reach.

import { randomInt } from 'node:crypto'
import { LinkedAbort, systemClock, withTimeLimit } from '@meridian/loop'
import { COPY_LEASE, holds, union } from '@meridian/postgres'
import { refusal } from '@meridian/postgres/routing'
import type { Ask, Facts, Owned } from '@meridian/postgres/routing'
import { Probing } from '@meridian/postgres/statements'
import type { AnalyzedText, Bound, ProbedDatabases, Results } from '@meridian/postgres/statements'
import { messageOf } from '@meridian/topology'
import { LoginRefused, PasswordsDiffer } from '../../login/refusals.ts'
import { statement as question } from '../../server-connection.ts'
import { asBytes, IN_TRANSACTION } from '../../wire/messages.ts'
import { refusalError, SqlError } from '../../wire/sql-error.ts'
import type { Admission } from '../admission.ts'
import { isDown } from '../outage.ts'
import type { Confirmation } from '../result-gate.ts'
import type { RoutedSession } from '../routed-session.ts'
import type { RouterView, Subject } from '../router-view.ts'
import { ALL_KEYS, lookUpList, NONE, ownerOf, parametersOf, tenantIn } from './owners.ts'
import { queryInSession } from './queries.ts'

/** The pause before owners that could not answer are asked again, ms. */
const AGAIN_MS = 100
/**
 * The time limit for the probes of a statement that can do without them, ms. The database ends their queries after half of it,
 * which leaves the rest for a login.
 */
const OPTIONAL_MS = 2_000
const SET_UP = `select set_config('role', $1, true), set_config('statement_timeout', $2, true)`

export interface Probed {
  /** The tenants whose rows the statement can reach. Undefined if they could be any. */
  readonly tenants: readonly string[] | undefined
  /** What must hold before the client gets the statement's result. */
  readonly confirmation?: Confirmation
  /**
   * The list has only the tenants of the keys that a write or lock names, such as `where check_id = 7`, and another database
   * owns them. That is enough to send the statement there, where it is probed again.
   */
  readonly isOnlyRoute?: boolean
}

const UNKNOWN: Probed = { tenants: undefined }

type Question = Extract<Ask, { reason: 'probes' }>

/** Some owner cannot answer a probe at the moment. */
class Unanswered extends Error {}

/**
 * Makes a statement wait for its probes. If an owner cannot be asked, the wait ends without a result, so that the statement asks
 * again. Once it has waited too long (`isOverdue`), it is refused. A statement that has another way to run (`hasFallback`) takes
 * that instead, and waits only for a move to end, or for the first poll of an owner.
 */
export function askProbes(
  router: RouterView,
  { statement, analyzed }: Subject,
  asked: Question,
  facts: Facts,
  onResult: (probed: Probed) => void,
): Admission {
  const { session } = router
  // Copy the values, because the client's next message may overwrite their buffer.
  const parameters = parametersOf(session, statement).map((each) => ({
    ...each,
    value: each.value && Buffer.from(each.value),
  }))
  const until = async (signal: AbortSignal): Promise<void> => {
    try {
      // `part` is the analysis of what needs the probes: the whole statement, or only its write or its read.
      onResult(await probe(router, { ...analyzed, analysis: asked.part }, parameters, asked, signal))
    } catch (error) {
      if (!(error instanceof Unanswered)) throw error
      const isHopeless = (): boolean =>
        error.cause !== undefined || session.destinations.owners.some(({ address }) => isDown(session, address, false))
      if (asked.hasFallback && !signal.aborted && (isHopeless() || facts.statement.isOverdue()))
        return onResult(UNKNOWN)
      if (facts.statement.isOverdue()) throw refusalError(refusal('probe-unanswered', { cause: error.message }))
      await session.destinations.changed(AGAIN_MS, signal)
    }
  }
  return { kind: 'wait', until }
}

/** Returns where the tenants that probes have found are owned. */
export function placeOf({ server, destinations }: RoutedSession, tenants: readonly string[] | undefined): Owned {
  try {
    return ownerOf(tenants && { tenants: [...tenants], lookUps: [] }, NONE, server.address, destinations)
  } catch (error) {
    // A column of a global table may have a value that is no valid tenant.
    if (error instanceof SqlError) return { owner: 'unknown' }
    throw error
  }
}

/**
 * Chooses one of the owners that have work for a statement with SKIP LOCKED, or this database if none has. The choice is random,
 * because a fixed order could fall into step with a worker that polls several queues, and starve one.
 *
 * @param tenants those with matching rows. If they are not known, each owner that answers may have some
 * @param mayGo the transaction can leave its database. If not, this database is chosen whenever it may have work
 */
export function chooseTurn(session: RoutedSession, tenants: readonly string[] | undefined, mayGo: boolean): Owned {
  const { destinations, server, upstream } = session
  const keys =
    tenants?.map((tenant) => destinations.keyOf(tenant)) ??
    destinations.owners
      .filter(({ address }) => destinations.watch(address, upstream.options.login).owned.length > 0)
      .map(({ key }) => key)
  const byAddress = new Map(
    keys.flatMap((key) => {
      const found = destinations.find(key)
      return typeof found === 'string' ? [] : [[found.clientAddress, key] as const]
    }),
  )
  if (!mayGo && (tenants === undefined || byAddress.has(server.address))) return { owner: 'here' }
  const [address = server.address, key] = [...byAddress][randomInt(byAddress.size || 1)] ?? []
  return address === server.address ? { owner: 'here' } : { owner: 'elsewhere', key }
}

/**
 * Runs the probes, and decides whether their result needs a confirmation. `Probing` builds the queries, and this function
 * supplies the connections: `askHere` uses the client's own session, `askAt` a connection of the proxy with the session's role,
 * and `askBeside` such a connection to the session's database. The extent `local` asks only this database, and `remote` the other
 * owners too. `mayGo` says whether the transaction is free to change its database.
 *
 * A confirmation is needed if a probe has read a join column, and not just a tenant column. A commit before the statement's
 * snapshot could change that column, and so join the statement to rows of another tenant. That cannot happen if the probes and
 * the statement share a snapshot (`keepsSnapshot`), as under REPEATABLE READ. A lock of any tenant's rows needs one too: a row of
 * another owner may have arrived meanwhile, and a lock on its copy keeps no writer out.
 */
async function probe(
  router: RouterView,
  analyzed: AnalyzedText,
  parameters: readonly Bound[],
  { extent, mayGo, hasFallback, choosesTurn }: Question,
  signal: AbortSignal,
): Promise<Probed> {
  const [{ session, settings }, { analysis }] = [router, analyzed]
  let role: string | undefined
  const askHere = async (queries: readonly string[]): Promise<Results> => {
    // `lookUpSql` runs a list of queries in one round trip, and returns one text for each, which `tenantIn` decodes.
    const list = lookUpList([...queries, 'select current_user'])
    const results = (await queryInSession(router, COPY_LEASE.lookUpSql, [list])).map((row) => tenantIn(row))
    role = results.pop()
    return results
  }
  const askAt: AskAt = async (address, queries) => {
    const ask = async (limit: AbortSignal): Promise<Results> => {
      using either = new LinkedAbort(limit, signal)
      const statements = [
        question(SET_UP, [asBytes(role ?? ''), String(hasFallback ? OPTIONAL_MS / 2 : 0)]),
        question(COPY_LEASE.lookUpSql, [lookUpList(queries)]),
      ]
      const rows = await session.destinations.probes.ask(
        address,
        session.upstream.options.login,
        statements,
        either.signal,
      )
      return rows.slice(1).map((row) => tenantIn(row))
    }
    return (hasFallback ? withTimeLimit(systemClock, OPTIONAL_MS, ask, signal) : session.step(ask)).catch(
      (error: unknown) => {
        throw error instanceof LoginRefused ? error : new Unanswered(messageOf(error), { cause: error })
      },
    )
  }
  const { address } = session.server
  const askBeside = (queries: readonly string[]): Promise<Results> => askAt(address, queries)
  const askOthers: ProbedDatabases['askOthers'] = async (queriesFor) => {
    // This call only reads the session's present role, as which the other owners are asked.
    if (role === undefined) await askHere([])
    return askOwners(session, queriesFor, askAt)
  }
  const databases: ProbedDatabases = {
    askHere,
    askOthers: extent === 'remote' ? askOthers : undefined,
    areHere: (tenants) => placeOf(session, tenants).owner === 'here',
    canGoTo: (tenants) => mayGo && placeOf(session, tenants).owner !== 'unknown',
  }
  const probing = new Probing(analyzed, parameters, hasFallback ? sparingly(databases, askBeside) : databases)
  const tenants = await probing.findTenants()
  // Such a statement takes only the rows of its database, whatever the probes have missed.
  if (choosesTurn === true) return { tenants }
  if (probing.isOnlyRoute) return { tenants, isOnlyRoute: true }
  const keepsSnapshot = settings.keepsSnapshot && !session.exchange.isIdle
  const locksAnyTenant = analysis.locks.has('tenant') && analysis.reach === 'open'
  if (tenants === undefined || !(probing.hasFollowedJoins || locksAnyTenant) || keepsSnapshot) return { tenants }
  // Outside a transaction block, a write commits before its tenants could be confirmed, so it must be harmless without that. It
  // is if the statement writes no global rows, and its target is its only tenant table (`hasOnlyTarget`). For example, a DELETE
  // then at worst misses another owner's row that has only just begun to match, and still deletes the right rows here.
  if (analysis.writes.size > 0 && session.exchange.status !== IN_TRANSACTION)
    return analysis.probePlan?.hasOnlyTarget === true && analysis.writes.size === 1 ? { tenants } : UNKNOWN

  // The result stands if the probes find nothing new, or if a whole new search again finds only tenants of this database.
  const confirm = async (): Promise<boolean> => {
    if (await probing.isUnchanged(askBeside)) return true
    const again = probing.again({ ...databases, askHere: askBeside, canGoTo: () => false })
    return placeOf(session, await again.findTenants()).owner === 'here'
  }
  const confirmation = (): Promise<boolean> => confirm().catch(() => false)
  // A confirmation would fail at each retry if the database has no free connection, or if it depends on rows that this
  // transaction has deleted, which another connection still sees. If either is possible, try the confirmation now, and give up on
  // the probes if it fails.
  const isDoubtful =
    session.recorder.hasWritten || !session.destinations.probes.isConnected(address, session.upstream.options.login)
  const isHopeless = isDoubtful && databases.areHere(tenants) && !(await confirm().catch(unlessLoginFailed))
  return isHopeless ? UNKNOWN : { tenants, confirmation }
}

/**
 * Limits the probes of a statement that can do without them. The other owners are
 * asked once, because a second round trip would cost as much as forwarding. The queries that search this database's tenant
 * tables use the proxy's own connection, where a slow one can be given up without ending the client's session. That connection
 * misses the transaction's own writes, so these must not matter.
 */
function sparingly(databases: ProbedDatabases, askBeside: ProbedDatabases['askHere']): ProbedDatabases {
  const { askHere, askOthers } = databases
  let hasAsked = false
  return {
    ...databases,
    askHere: (queries) => (hasAsked ? askBeside(queries) : askHere(queries)),
    askOthers:
      askOthers &&
      ((queriesFor) => {
        if (hasAsked) throw new Unanswered('one round trip has not settled it', { cause: 'limit' })
        hasAsked = true
        return askOthers(queriesFor)
      }),
  }
}

/** Rethrows a failed login, which says nothing about the statement, and so must not lead to a permanent refusal. */
function unlessLoginFailed(error: unknown): false {
  if (error instanceof LoginRefused || (error instanceof Unanswered && error.cause instanceof PasswordsDiffer))
    throw error
  return false
}

type AskAt = (address: string, queries: readonly string[]) => Promise<Results>

/** Asks all other owners at once. Their results count only if they and this database own all tenants between them. */
async function askOwners(
  { destinations, server, upstream }: RoutedSession,
  queriesFor: Parameters<NonNullable<ProbedDatabases['askOthers']>>[0],
  askAt: AskAt,
): Promise<Results[]> {
  const owners = destinations.owners.map(({ address }) => {
    const watch = destinations.watch(address, upstream.options.login)
    return { address, watch, ranges: watch.owned, version: String(watch.version) }
  })
  const unavailable = new Unanswered('some tenants are moving or unavailable')
  if (!holds(union(owners.flatMap(({ ranges }) => ranges)), ALL_KEYS)) throw unavailable
  const others = owners.filter(({ address }) => address !== server.address)
  const results = await Promise.all(
    others.map(async ({ address, ranges, version }) => {
      // The fence is the database's record of what it owns. If its version is the one that the proxy has polled, the database
      // owned these ranges in the snapshot of the probes.
      const [seen, ...rest] = await askAt(address, ['select version from meridian.fence', ...queriesFor(ranges)])
      if (seen !== version) throw unavailable
      return rest
    }),
  )
  const nowMs = systemClock.nowMs()
  // No owner may have changed its ranges meanwhile, or lost its time-limited right to write them, its write leases.
  if (owners.some(({ watch, version }) => String(watch.version) !== version || !watch.hasWriteLeasesAt(nowMs)))
    throw unavailable
  return results
}
