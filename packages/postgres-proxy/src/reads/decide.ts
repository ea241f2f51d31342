import { COPY_LEASE } from '@meridian/postgres'
import type { Verdict } from '@meridian/postgres/statements'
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

/** Of a statement of a session without a tenant, in a database that does not own every range. */
export interface Situation {
  readonly owner: Owner
  /** `absent`: no complete copy is planned here. */
  readonly copy: 'current' | 'late' | 'absent'
  /** The copy was looked at after the statement had arrived. */
  readonly hasLooked: boolean
  /** Its fence has every range, but one is frozen or has no lease. */
  readonly mayOwnAll: boolean
  /** The statement has waited for the hold time. */
  readonly isOverdue: boolean
  readonly isAtHome: boolean
  /** The transaction has left its reading database. */
  readonly isAway: boolean
  /** It has neither written nor locked here, and was not led here for that. */
  readonly mayLeave: boolean
  /** What binds it to its region, by this statement or an earlier one. It continues "this transaction". */
  readonly regional: string | undefined
  readonly isSerializable: boolean
  /** It keeps a snapshot that was taken while the copy was not current. */
  readonly hasOldSnapshot: boolean
  /** `meridian.rows` is `owned`: the session deals with the rows of this database only. */
  readonly keepsToOwned: boolean
}

export type Decision =
  | { readonly kind: 'run' | 'look-up' | 'wait' | 'go-to-owner' | 'go-home' | 'go-back' }
  | { readonly kind: 'refuse'; readonly error: SqlError }

export type Judged = Pick<Verdict, 'reach' | 'writes' | 'locks' | 'regional' | 'why'> & {
  readonly pins: readonly unknown[]
}

const RUN: Decision = { kind: 'run' }
const WAIT: Decision = { kind: 'wait' }
const NAME_IT = `Name one tenant, in WHERE or by SET LOCAL meridian.key`
const IN_EACH = `Or run it in each region, after SET meridian.rows = 'owned', and with WHERE meridian.owns(tenant).`
const SPLIT = 'Use two transactions, or keep the tenants in one region.'

const refuse = (code: string, message: string, hint: string): Decision => ({
  kind: 'refuse',
  error: new SqlError(code, `meridian: ${message}`, hint),
})
const never = (message: string, hint: string): Decision => refuse(SQLSTATE.notSupported, message, hint)

function causeOf({ why }: Judged, { owner }: Situation): string {
  if (owner === 'missing') return 'names a row that this database lacks'
  if (owner === 'unknown') return why ?? 'does not name tenants of one owner'
  return 'names a tenant of another region, in a transaction that cannot go there'
}

/** Pure. A statement runs at the owner of its rows, or on a complete and current copy of them, or not at all. */
export function decide(statement: Judged, at: Situation): Decision {
  const { reach, writes, locks } = statement
  if (locks.has('global') && !at.isAtHome)
    return at.mayLeave
      ? { kind: 'go-home' }
      : never('this transaction locks global rows, and writes or locks rows in another region than the home', SPLIT)
  if (statement.regional !== undefined && at.isAway)
    return at.mayLeave ? { kind: 'go-back' } : staysBehind(statement.regional)
  if (reach === 'none') return RUN
  // The database draws the tenant of a sign-up, and its fence then leads the way.
  if (reach === 'insert' && statement.pins.length === 0) return RUN
  if (at.keepsToOwned && reach !== 'insert' && !writes.has('global')) return RUN
  if (at.owner === 'here') return RUN
  if (locks.has('tenant') || (at.isSerializable && reach !== 'insert')) return atOwner(statement, at)
  const mayGo = at.mayLeave && at.regional === undefined && !locks.has('global')
  if (writes.has('tenant') && at.owner === 'frozen') return at.mayLeave ? { kind: 'go-to-owner' } : RUN
  if (writes.has('tenant') && at.owner === 'elsewhere') {
    if (at.regional !== undefined) return staysBehind(at.regional)
    if (mayGo) return { kind: 'go-to-owner' }
    // A complete copy may hold the rows, so the fence can tell whether there are any.
    if (at.copy === 'absent' || locks.has('global')) return twoOwners('writes')
  }
  if (at.copy === 'current' && !at.hasOldSnapshot) return RUN
  if (at.owner === 'unasked') return { kind: 'look-up' }
  // To leave costs a replay, and the lease may only need its renewal.
  if ((at.owner === 'elsewhere' || at.owner === 'frozen') && mayGo && (at.hasLooked || at.copy !== 'late'))
    return { kind: 'go-to-owner' }
  return withoutCopy(statement, at)
}

/** Only the owner's locks keep writers out, and one at a standby stops its stream. */
function atOwner(statement: Judged, at: Situation): Decision {
  const verb = statement.locks.has('tenant') ? 'locks' : 'reads as serializable'
  if (at.owner === 'unasked') return { kind: 'look-up' }
  if (at.owner === 'frozen') return at.mayLeave ? { kind: 'go-to-owner' } : RUN
  if (at.owner === 'elsewhere') {
    if (at.regional !== undefined) return staysBehind(at.regional)
    return at.mayLeave && !statement.locks.has('global') ? { kind: 'go-to-owner' } : twoOwners(verb)
  }
  // Its key has no row, so there is nothing to lock.
  if (at.owner === 'missing') return at.copy === 'current' && !at.hasOldSnapshot ? RUN : withoutCopy(statement, at)
  if (!at.isOverdue && (!at.hasLooked || at.mayOwnAll)) return WAIT
  return never(
    `this statement ${verb} rows that several regions may own: it ${causeOf(statement, at)}`,
    `${NAME_IT}. ${IN_EACH}`,
  )
}

function withoutCopy(statement: Judged, at: Situation): Decision {
  const cause = `it ${causeOf(statement, at)}`
  if (at.copy === 'current') {
    const message = `the snapshot of this transaction may lack rows of other regions, which this statement needs: ${cause}`
    return at.isAway
      ? never(message, `${NAME_IT}, or use READ COMMITTED.`)
      : refuse(SQLSTATE.tryAgain, message, 'Run the transaction again.')
  }
  if (at.copy === 'absent' && at.hasLooked && at.isAway)
    return never(
      `the database that owns what this transaction writes or locks keeps no copy of some tenants, and this statement needs all: ${cause}`,
      `${NAME_IT}. ${IN_EACH}`,
    )
  if (at.copy === 'absent' && at.hasLooked)
    return never(
      `this database keeps no copy of some tenants, and this statement needs all: ${cause}`,
      `${NAME_IT}. Or use the proxy of a region with a copy of every tenant, if there is one: see meridian tenant list.`,
    )
  if (!at.isOverdue) return WAIT
  return refuse(
    SQLSTATE.notNow,
    `this database has no current copy of the tenants of other regions, and this statement needs one: ${cause}`,
    `See meridian status. ${NAME_IT}. Or allow older rows: SET ${COPY_LEASE.maxAge} = '1h'.`,
  )
}

const staysBehind = (regional: string): Decision =>
  never(
    `this transaction ${regional}, and needs a tenant in another region, where that would be lost`,
    'Use two transactions, or the proxy of the region of the tenant.',
  )

const twoOwners = (verb: string): Decision =>
  never(
    `this statement ${verb} rows of a tenant in another region, but its transaction has written or locked rows here`,
    SPLIT,
  )
