// The rule for where a statement may run. Each tenant has one owner database, and others may have a replicated copy that
// lags. A copy can give wrong results: `SELECT ... FOR UPDATE` there keeps no writer out. `ReadCheck` gathers the facts for
// each statement, and carries the decision out.
//
// The fence is a database's check that refuses writes to tenants that it does not own. The home is the database that owns
// the global tables. A statement's `pins` are the conditions that confine it to tenants, and its `reach` is `none` if it
// uses no tenant table. A look-up finds the tenant of a row that the statement names only by a key.

import { COPY_LEASE } from '@meridian/postgres'
import type { StatementAnalysis } from '@meridian/postgres/statements'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'

/**
 * Who owns the tenants that a statement names.
 *
 * - `here`: this database. Also if its values can match no row.
 * - `frozen`: this database by the map, but its fence is not open.
 * - `elsewhere`: one other database.
 * - `unasked`: its keys have not been looked up yet.
 * - `missing`: this database has no row with one of its keys.
 * - `unknown`: it names none, or they have several owners.
 */
export type Owner = 'here' | 'frozen' | 'elsewhere' | 'unasked' | 'missing' | 'unknown'

/** The situation of a statement in a database that does not own every range. */
export interface Situation {
  readonly owner: Owner
  /** The state of this database's copy of other owners' tenants. `absent`: no complete copy is planned here. */
  readonly copy: 'current' | 'late' | 'absent'
  /** The state of another owner's copy of all tenants, if this database has none. Undefined if there is no such copy. */
  readonly completeCopy?: 'current' | 'late' | undefined
  /** The transaction was forwarded to this complete copy, which will have the latest commits in a moment. */
  readonly staysOnCopy?: boolean
  /** The statement calls `meridian.owns`, whose result would change if it were forwarded. */
  readonly asksOwnership?: boolean
  /** The statement is a COPY FROM that will store no row of a tenant that this database may not hold. */
  readonly isGuarded?: boolean
  /** The copy has every commit from before the statement arrived, and not only those older than `meridian.max_age`. */
  readonly hasLatest: boolean
  /** No recent poll shows that the database is up to date with the home. */
  readonly mayLackGlobalRows: boolean
  /** The fence would refuse the statement as a global write, and the proxy would then replay its transaction at the home. */
  readonly wouldBeRefused?: boolean
  /** The session or its transaction has named a tenant. */
  readonly hasTenant: boolean
  /** This is the reading database, where sessions without a tenant run, and for which the writers of the proxy's region wait. */
  readonly isReading: boolean
  /** The copy's state was polled after the statement had arrived. */
  readonly hasPolled: boolean
  /** The database's fence has every range of tenants, but one is frozen for a move or has no lease. */
  readonly mayOwnAll: boolean
  /** The statement has waited as long as it may. */
  readonly isOverdue: boolean
  readonly isAtHome: boolean
  /** The transaction has left the database of its session or tenant. */
  readonly isAway: boolean
  /** The transaction has neither written nor locked here, and was not led here for that. */
  readonly mayLeave: boolean
  /** What binds the transaction to its region, by this statement or an earlier one. The text continues "this transaction". */
  readonly regional: string | undefined
  readonly isSerializable: boolean
  /** The transaction keeps a snapshot that was taken while the copy was not current. */
  readonly hasOldSnapshot: boolean
  /** `meridian.rows` is `owned`: the session deals with the rows of this database only. */
  readonly keepsToOwned: boolean
}

export type Decision =
  | { readonly kind: 'run' | 'look-up' | 'wait' | 'forward' | 'go-to-owner' | 'go-home' | 'go-back' }
  | { readonly kind: 'refuse'; readonly error: SqlError }

export type Judged = Pick<
  StatementAnalysis,
  | 'reach'
  | 'writes'
  | 'locks'
  | 'regional'
  | 'why'
  | 'ownerOnly'
  | 'homeOnly'
  | 'changesRoles'
  | 'unproven'
  | 'needsLatest'
  | 'searchesGlobal'
  | 'onlyInserts'
  | 'targetPins'
> & {
  readonly pins: readonly unknown[]
}

const RUN: Decision = { kind: 'run' }
const WAIT: Decision = { kind: 'wait' }
const GO_HOME: Decision = { kind: 'go-home' }
const RUNS_UNPROVEN = 'may write or lock rows'
const NAME_IT = 'Confine each tenant table to one tenant in WHERE'
const ALLOW_OLD = `Or allow older rows: SET ${COPY_LEASE.maxAge} = '1h'.`
const IN_EACH = `Or run it in each region, after SET meridian.rows = 'owned', and with WHERE meridian.owns(tenant).`
const SPLIT = 'Use two transactions, or keep the tenants in one region.'

const refuse = (code: string, message: string, hint: string): Decision => ({
  kind: 'refuse',
  error: new SqlError(code, `meridian: ${message}`, hint),
})
/** Refuses a statement with an error that does not ask for a retry. */
const refuseForGood = (message: string, hint: string): Decision => refuse(SQLSTATE.notSupported, message, hint)

function causeOf({ why }: Judged, { owner }: Situation): string {
  if (owner === 'missing') return 'names a row that this database lacks'
  if (owner === 'unknown') return why ?? 'does not name tenants of one owner'
  return 'names a tenant of another region, in a transaction that cannot go there'
}

/** Returns what a statement does that only the owner of its rows can do. It continues "this statement". */
function reasonForOwner({ locks, ownerOnly, unproven, reach }: Judged, at: Situation): string | undefined {
  if (locks.has('tenant')) return 'locks rows'
  if (ownerOnly !== undefined) return `${ownerOnly} for rows`
  if (at.isSerializable && reach !== 'insert' && reach !== 'none') return 'reads as serializable rows'
  // By naming a tenant, a session has chosen the owner for what the analyzer cannot follow.
  const isChosen = at.hasTenant && !at.isAway && (reach === 'none' || at.owner === 'unknown')
  return unproven === undefined || isChosen ? undefined : RUNS_UNPROVEN
}

const needsHome = ({ locks, homeOnly }: Judged): boolean => locks.has('global') || homeOnly !== undefined

/** Whether a statement writes tenant rows, and `decide` lets it run in every situation whose owner is `here`. */
export const isPlainWrite = (statement: Judged): boolean =>
  statement.writes.has('tenant') &&
  statement.reach !== 'none' &&
  statement.reach !== 'open' &&
  statement.regional === undefined &&
  !needsHome(statement)

/** Whether the statement must not miss a row that its owner has committed a moment ago. */
export const needsLatest = (statement: Judged, at: Situation): boolean =>
  statement.needsLatest === true ||
  (at.owner === 'missing' && (statement.writes.has('tenant') || reasonForOwner(statement, at) !== undefined))

/**
 * Decides where a statement runs: at the owner of its rows, on a complete and current copy of them, or not at all. This prevents
 * answers such as `DELETE 0` from a copy that does not have the row yet. The function is pure.
 */
export function decide(statement: Judged, at: Situation): Decision {
  const { reach, writes } = statement
  const forHome = at.isAtHome ? undefined : decideHome(statement, at)
  if (forHome !== undefined) return forHome
  // A statement that is tied to its region, as by NOTIFY or a local table, must go back to the session's own database.
  if (statement.regional !== undefined && at.isAway)
    return at.mayLeave ? { kind: 'go-back' } : refuseRegional(statement.regional)
  const reason = reasonForOwner(statement, at)
  if (reach === 'none')
    return reason === undefined || at.keepsToOwned ? RUN : atOwner(statement, { ...at, owner: 'unknown' }, reason)
  // This INSERT creates a tenant whose id the database generates. If another database owns that id, the fence refuses the
  // row, and the proxy replays the transaction there.
  if (reach === 'insert' && statement.pins.length === 0) return RUN
  if (at.keepsToOwned && reach !== 'insert' && !writes.has('global')) return RUN
  if (at.owner === 'here') return RUN
  // The fence refuses each new row of a tenant that is not here.
  if (at.hasTenant && !at.isAway && statement.onlyInserts === true && at.owner === 'unknown') return RUN
  if (reason !== undefined) return atOwner(statement, at, reason)
  if (at.isGuarded === true) return RUN
  // From here on, a copy may serve the statement. A write goes to its owner if it can. A read uses a current copy, else goes
  // to its owner, and else waits or fails. Going to the owner of a `frozen` tenant means waiting for the fence to open.
  const mayGo = at.mayLeave && at.regional === undefined && !needsHome(statement)
  if (at.owner === 'unasked' && (writes.has('tenant') || needsLatest(statement, at))) return { kind: 'look-up' }
  if (writes.has('tenant') && at.owner === 'frozen') return at.mayLeave ? { kind: 'go-to-owner' } : RUN
  if (writes.has('tenant') && at.owner === 'elsewhere') {
    if (at.regional !== undefined) return refuseRegional(at.regional)
    if (mayGo) return { kind: 'go-to-owner' }
    // The transaction cannot leave. With a copy, the write may still run here: it matches no row, or the fence refuses it.
    if (at.copy === 'absent' || needsHome(statement)) return refuseTwoOwners('writes rows')
  }
  if (at.copy === 'current' && !at.hasOldSnapshot) return onCopy(statement, at)
  if (at.staysOnCopy === true && at.copy === 'late' && !at.isOverdue) return WAIT
  if (at.owner === 'unasked') return { kind: 'look-up' }
  // Leaving costs a replay of the transaction. A copy that seems `late` is polled first, because it may be current after all.
  if ((at.owner === 'elsewhere' || at.owner === 'frozen') && mayGo && (at.hasPolled || at.copy !== 'late'))
    return { kind: 'go-to-owner' }
  return withoutCopy(statement, at)
}

/** Decides for a statement outside the home. Returns undefined if it need not go there. */
function decideHome({ locks, homeOnly, searchesGlobal, reach }: Judged, at: Situation): Decision | undefined {
  const mayGo = at.mayLeave && at.regional === undefined && !at.keepsToOwned
  if (homeOnly !== undefined)
    return mayGo
      ? GO_HOME
      : refuseForGood(`this statement ${homeOnly}, which needs the home, and its transaction cannot go there`, SPLIT)
  // A session with a tenant is not sent to the home for a lock. A separate check, `decideUses`, allows or refuses its locks.
  if (locks.has('global') && !at.hasTenant)
    return at.mayLeave
      ? GO_HOME
      : refuseForGood(
          'this transaction locks global rows, and writes or locks rows in another region than the home',
          SPLIT,
        )
  // Going at once keeps the fence's error out of the database's log.
  if (at.wouldBeRefused === true && mayGo) return GO_HOME
  // An UPDATE or DELETE of global rows is normally rerouted when the fence refuses a row. A lagging copy may lack that row,
  // so the statement would silently change nothing.
  return searchesGlobal === true && reach === 'none' && at.mayLackGlobalRows && mayGo ? GO_HOME : undefined
}

/** Decides for a statement that the copy may answer, if it is recent enough. */
function onCopy(statement: Judged, at: Situation): Decision {
  if (at.copy !== 'current' || at.hasOldSnapshot) return withoutCopy(statement, at)
  return at.hasLatest || !needsLatest(statement, at) ? RUN : withoutCopy(statement, { ...at, copy: 'late' })
}

/** Decides for a statement that no copy can answer. For example, only the owner's locks keep writers out. */
function atOwner(statement: Judged, at: Situation, reason: string): Decision {
  if (at.owner === 'unasked') return { kind: 'look-up' }
  if (at.owner === 'frozen') return at.mayLeave ? { kind: 'go-to-owner' } : RUN
  if (at.owner === 'elsewhere') {
    if (at.regional !== undefined) return refuseRegional(at.regional)
    return at.mayLeave && !needsHome(statement) ? { kind: 'go-to-owner' } : refuseTwoOwners(reason)
  }
  // The statement's key has no row, so there is nothing to lock.
  if (at.owner === 'missing') return onCopy(statement, at)
  // The tenants are unknown, so only a database that owns them all will do. Wait while this one may turn out to be that.
  if (!at.isOverdue && (!at.hasPolled || at.mayOwnAll)) return WAIT
  if (reason === RUNS_UNPROVEN)
    return refuseForGood(
      `this statement is not known to be safe on a copy: it ${statement.unproven}`,
      hintForUnproven(statement, at),
    )
  return refuseForGood(
    `this statement ${reason} that several regions may own: it ${causeOf(statement, at)}`,
    `${NAME_IT}. ${IN_EACH}`,
  )
}

/** Returns the remedy for code that the analyzer cannot follow, which runs only at the owner of a named tenant. */
function hintForUnproven({ homeOnly, changesRoles }: Judged, at: Situation): string {
  const stable = 'Declare a function that only reads as STABLE.'
  if (homeOnly !== undefined) {
    const other = changesRoles === true ? 'Or send the command for the role as a statement of its own.' : stable
    return `It also ${homeOnly}, which needs the home. Name a tenant that the home owns, by SET LOCAL meridian.key. ${other}`
  }
  if (at.hasTenant && at.isAway) return `Its transaction has left the region of its tenant. ${SPLIT} ${stable}`
  return `Name the tenant that it works for, by SET LOCAL meridian.key. ${stable} ${IN_EACH}`
}

/** Returns why a statement cannot be forwarded to another owner's complete copy, or undefined if it can. */
function whyNotForwarded(statement: Judged, at: Situation): string | undefined {
  if (at.asksOwnership === true) return 'a call of meridian.owns is not forwarded'
  if (at.completeCopy === undefined) return 'no other owner has them all'
  if (!at.mayLeave) return 'the transaction must stay here for a row that it writes or locks, or after an error'
  if (at.regional !== undefined) return `the transaction must stay here because it ${at.regional}`
  const hasOwnTargets = statement.reach === 'open' && (statement.targetPins ?? statement.unproven) !== undefined
  const mustStay = hasOwnTargets || needsHome(statement) || at.keepsToOwned
  return mustStay ? 'the statement must stay here for what it writes or locks' : undefined
}

/** Forwards, waits or refuses for a statement that needs a copy, when that is absent or late, or the transaction's snapshot is too old. */
function withoutCopy(statement: Judged, at: Situation): Decision {
  const cause = `it ${causeOf(statement, at)}`
  // A statement whose tenant is known is confined already. Its transaction keeps it from the owner.
  const remedy = at.owner === 'elsewhere' ? 'Use two transactions' : NAME_IT
  if (at.copy === 'current') {
    const message = `the snapshot of this transaction may lack rows of other regions, which this statement needs: ${cause}`
    if (at.hasTenant && !at.isAway && !at.isReading)
      return refuseForGood(message, `${remedy}, or use READ COMMITTED. ${ALLOW_OLD}`)
    return at.isAway
      ? refuseForGood(message, `${remedy}, or use READ COMMITTED.`)
      : refuse(SQLSTATE.tryAgain, message, 'Run the transaction again.')
  }
  if (at.copy === 'absent') {
    const obstacle = whyNotForwarded(statement, at)
    if (obstacle === undefined)
      return at.completeCopy === 'current' || !at.isOverdue
        ? { kind: 'forward' }
        : refuse(
            SQLSTATE.notNow,
            `the region with a copy of every tenant is unreachable or behind, and this statement needs that copy: ${cause}`,
            `See meridian status. ${remedy}.`,
          )
    const database =
      at.isAway && !at.mayLeave ? 'the database that owns what this transaction writes or locks' : 'this database'
    if (at.hasPolled)
      return refuseForGood(
        `${database} keeps no copy of some tenants, and ${obstacle}. This statement needs all: ${cause}`,
        `${remedy}. ${at.completeCopy === undefined || at.asksOwnership === true ? IN_EACH : 'Or read the rows with a plain SELECT, in a transaction of its own.'}`,
      )
  }
  if (!at.isOverdue) return WAIT
  return refuse(
    SQLSTATE.notNow,
    `this database has no current copy of the tenants of other regions, and this statement needs one: ${cause}`,
    `See meridian status. ${remedy}.${needsLatest(statement, at) ? '' : ` ${ALLOW_OLD}`}`,
  )
}

const refuseRegional = (regional: string): Decision =>
  refuseForGood(
    `this transaction ${regional}, and needs a tenant in another region, where that would be lost`,
    'Use two transactions, or the proxy of the region of the tenant.',
  )

const refuseTwoOwners = (reason: string): Decision =>
  refuseForGood(
    `this statement ${reason} of a tenant in another region, but its transaction has written or locked rows here`,
    SPLIT,
  )
