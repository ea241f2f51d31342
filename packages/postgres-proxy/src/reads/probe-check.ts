// Serves a statement whose values name no tenant, in a database that has no current copy of all tenants. Probes, which are
// queries with the statement's own conditions, find the tenants whose rows it can reach. If this database owns them all, the
// statement runs here, even after a write. If one other does, the statement goes there, and is probed again.

import { LinkedAbort, systemClock } from '@meridian/loop'
import { COPY_LEASE, holds, union } from '@meridian/postgres'
import { Probing } from '@meridian/postgres/statements'
import type { AnalyzedText, Bound, ProbedDatabases, Results, StatementAnalysis } from '@meridian/postgres/statements'
import { messageOf } from '@meridian/topology'
import { LoginRefused, PasswordsDiffer } from '../login/refusals.ts'
import { statement as question } from '../server-connection.ts'
import { STATEMENT_BYTES_MAX } from '../sql/statement-watch.ts'
import { asBytes, CLIENT, IN_TRANSACTION } from '../wire/messages.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import type { Admission } from './admission.ts'
import { isUtf8 } from './catalog.ts'
import type { CheckState, Facts, Probed } from './check-state.ts'
import type { CheckedSession } from './checked-session.ts'
import { hasCopyLease } from './copy-watch.ts'
import type { Decision, Situation } from './decide.ts'
import { isOverdue } from './outage.ts'
import { ALL_KEYS, boundOf, lookUpList, ownerOf, tenantIn } from './owners.ts'
import type { Owned } from './owners.ts'
import { AGAIN, queryInSession } from './waits.ts'

/** The pause before owners that could not answer are asked again, ms. */
const AGAIN_MS = 100
const SET_ROLE = `select set_config('role', $1, true)`
const UNKNOWN: Probed = { tenants: undefined }

/** Where probes may run: only in the statement's database, or at the other owners too. */
type Extent = 'local' | 'remote'

/** Some owner cannot answer a probe at the moment. */
class Unanswered extends Error {}

/**
 * Returns the owner of the rows that a statement can reach, or what it must wait for. Returns undefined if probes cannot help.
 *
 * @param decision what becomes of the statement without probes
 */
export function probedOwner(
  state: CheckState,
  analyzed: AnalyzedText,
  at: Situation,
  decision: Decision,
  facts: Facts,
): Owned | Admission | undefined {
  const [{ session }, { pending, statement }] = [state, facts]
  const extent = extentOf(state, analyzed.analysis, at, decision, facts)
  if (extent === undefined) return undefined
  if (!session.exchange.isAnswered) return AGAIN
  if (pending.probed?.[extent] !== undefined) {
    const { tenants, confirmation, isOnlyRoute } = pending.probed[extent]
    const owned = placeOf(session, tenants)
    if (isOnlyRoute === true && owned.owner === 'here') {
      pending.probed = undefined
      return AGAIN
    }
    if (owned.owner === 'here' || owned.owner === 'frozen') pending.confirmation = confirmation
    else if (owned.owner !== 'elsewhere' || !mayGo(state, analyzed.analysis, at)) return undefined
    // A complete copy can serve the later reads of the transaction too.
    else if (decision.kind === 'forward' && extent === 'local') return undefined
    return owned
  }
  const { reader } = session.client
  const bind = reader.type === CLIENT.bind ? reader.peek(Math.min(reader.size, STATEMENT_BYTES_MAX)) : null
  if (bind === undefined) return { kind: 'incomplete' }
  const parameters = bind ? boundOf(Buffer.from(bind), statement.types, isUtf8(session.server.parameters)) : []
  const until = async (signal: AbortSignal): Promise<void> => {
    try {
      const probed = await probe(state, { analyzed, parameters, extent, at }, facts, signal)
      pending.probed = { ...pending.probed, [extent]: probed }
    } catch (error) {
      if (!(error instanceof Unanswered)) throw error
      if (isOverdue(session, facts.view, pending.sinceMs))
        throw new SqlError(
          SQLSTATE.notNow,
          `meridian: another region may have rows for this statement, and cannot be asked: ${error.message}`,
          'See meridian status. Confine each tenant table to one tenant in WHERE.',
        )
      await session.destinations.changed(AGAIN_MS, signal)
    }
  }
  return { kind: 'wait', until }
}

function extentOf(
  { session, settings }: CheckState,
  analysis: StatementAnalysis,
  at: Situation,
  { kind }: Decision,
  { view }: Facts,
): Extent | undefined {
  const { probePlan, reach, writes, locks, ownerOnly } = analysis
  if (probePlan === undefined || (at.owner !== 'unknown' && at.owner !== 'missing')) return undefined
  if (session.hasFailed || at.isSerializable || at.asksOwnership === true || at.mayOwnAll) return undefined
  const isOutage = kind === 'wait' && at.copy === 'late' && at.hasPolled && !hasCopyLease(view)
  if (kind !== 'refuse' && kind !== 'forward' && !isOutage) return undefined
  // A probe that is unlikely to help must not take the transaction's snapshot before the copy has caught up.
  if (isOutage && settings.keepsSnapshot && probePlan.selection !== 'local') return undefined
  // A queue's FOR UPDATE would work only until two regions have jobs at once, so it is better refused from the start.
  if ((locks.has('tenant') || ownerOnly !== undefined) && reach === 'open')
    return probePlan.selection === 'local' ? 'local' : undefined
  // Other owners cannot tell what they had when the transaction took its snapshot.
  const mayAsk = at.copy === 'absent' && !keepsSnapshot(session, settings) && session.destinations.owners.length > 0
  // Forwarding serves a read whoever owns its rows. A write would have to come back, and an earlier one be replayed.
  return mayAsk && (kind === 'refuse' || writes.size > 0 || (!session.exchange.isIdle && session.recorder.hasWritten))
    ? 'remote'
    : 'local'
}

const keepsSnapshot = ({ exchange }: CheckedSession, settings: CheckState['settings']): boolean =>
  settings.keepsSnapshot && !exchange.isIdle

const mayGo = (
  { transaction, session }: CheckState,
  { targetPins, writes }: StatementAnalysis,
  at: Situation,
): boolean =>
  at.mayLeave &&
  (!transaction.mayHaveWritten || session.transaction.globalWrite.mayBeReplayed) &&
  at.regional === undefined &&
  targetPins === undefined &&
  !writes.has('global')

function placeOf({ server, destinations }: CheckedSession, tenants: readonly string[] | undefined): Owned {
  try {
    return ownerOf(tenants && { tenants: [...tenants], lookUps: [] }, new Map(), server.address, destinations)
  } catch (error) {
    // A column of a global table may have a value that is no valid tenant.
    if (error instanceof SqlError) return { owner: 'unknown' }
    throw error
  }
}

interface Request {
  readonly analyzed: AnalyzedText
  readonly parameters: readonly Bound[]
  readonly extent: Extent
  readonly at: Situation
}

async function probe(
  state: CheckState,
  { analyzed, parameters, extent, at }: Request,
  { view }: Facts,
  signal: AbortSignal,
): Promise<Probed> {
  const [{ session, settings }, { analysis }] = [state, analyzed]
  let role: string | undefined
  const askHere = async (queries: readonly string[]): Promise<Results> => {
    const list = lookUpList([...queries, 'select current_user'])
    const results = (await queryInSession(state, view, COPY_LEASE.lookUpSql, [list])).map((row) => tenantIn(row))
    role = results.pop()
    return results
  }
  const askAt: AskAt = async (address, queries) => {
    const ask = async (limit: AbortSignal): Promise<Results> => {
      using either = new LinkedAbort(limit, signal)
      const statements = [
        question(SET_ROLE, [asBytes(role ?? '')]),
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
    return session.step(ask).catch((error: unknown) => {
      throw error instanceof LoginRefused ? error : new Unanswered(messageOf(error), { cause: error })
    })
  }
  // The other owners are asked as the session's present role.
  if (extent === 'remote') await askHere([])
  const databases: ProbedDatabases = {
    askHere,
    askOthers: extent === 'remote' ? (queriesFor) => askOwners(session, queriesFor, askAt) : undefined,
    areHere: (tenants) => placeOf(session, tenants).owner === 'here',
    canGoTo: (tenants) => mayGo(state, analysis, at) && placeOf(session, tenants).owner !== 'unknown',
  }
  const probing = new Probing(analyzed, parameters, databases)
  const tenants = await probing.findTenants()
  if (probing.isOnlyRoute) return { tenants, isOnlyRoute: true }
  if (tenants === undefined || !probing.hasFollowedJoins || keepsSnapshot(session, settings)) return { tenants }
  // Outside a transaction block, a write has committed before its tenants could be confirmed.
  if (analysis.writes.size > 0 && session.exchange.status !== IN_TRANSACTION)
    return analysis.probePlan?.hasOnlyTarget === true && analysis.writes.size === 1 ? { tenants } : UNKNOWN

  const { address } = session.server
  const askBeside = (queries: readonly string[]): Promise<Results> => askAt(address, queries)
  const confirm = async (): Promise<boolean> => {
    if (await probing.isUnchanged(askBeside)) return true
    const again = probing.again({ ...databases, askHere: askBeside, canGoTo: () => false })
    return placeOf(session, await again.findTenants()).owner === 'here'
  }
  const confirmation = (): Promise<boolean> => confirm().catch(() => false)
  // A confirmation would fail at each retry if the database has no free connection, or if it depends on rows that this
  // transaction has deleted, which another connection still sees.
  const isDoubtful =
    session.recorder.hasWritten || !session.destinations.probes.isConnected(address, session.upstream.options.login)
  const isHopeless = isDoubtful && databases.areHere(tenants) && !(await confirm().catch(unlessLoginFailed))
  return isHopeless ? UNKNOWN : { tenants, confirmation }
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
  { destinations, server, upstream }: CheckedSession,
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
      // The same version of the fence shows that the database owned these ranges in the snapshot of the probes.
      const [seen, ...rest] = await askAt(address, ['select version from meridian.fence', ...queriesFor(ranges)])
      if (seen !== version) throw unavailable
      return rest
    }),
  )
  const nowMs = systemClock.nowMs()
  if (owners.some(({ watch, version }) => String(watch.version) !== version || !watch.hasWriteLeasesAt(nowMs)))
    throw unavailable
  return results
}
