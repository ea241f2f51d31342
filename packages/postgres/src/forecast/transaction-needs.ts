import type { StatementAnalysis } from '../statements/analysis.ts'
import type { PerDatabase } from '../statements/effects.ts'
import { lockStatementIn } from '../statements/lock-statement.ts'
import { needsOf } from './need.ts'
import type { Need, Needed } from './need.ts'

// Statements that each work after a move can still fail together, because a transaction runs in one database. For example,
// `NOTIFY news` binds its transaction to the session's database, so a following UPDATE cannot go to the
// owner of its tenant.
//
// A proxy uses this file to record such needs, which are conditions on where tenants live, so that the preview of a move can warn
// of them. The owner is the one database that may write a tenant, and the home is the one that writes global rows. A session has
// a tenant if it has named one, as by `SET LOCAL meridian.key`. `needsOf` gives the needs of a single statement.

/** Whether a transaction has written rows, or only locked them. The verb continues "This transaction". */
type Hold = 'writes' | 'locks' | undefined

/** Returns the stronger of what a statement does to one kind of rows, and of what its transaction has done `before`. */
const holdOf = ({ writes, locks }: StatementAnalysis, kind: 'tenant' | 'global', before?: Hold): Hold =>
  writes.has(kind) ? 'writes' : (before ?? (locks.has(kind) ? 'locks' : undefined))

/** Derives the needs of the statements of one transaction, with regard to the statements before them. */
export class TransactionNeeds {
  /** What the transaction has done so far to tenant rows, and to global rows. */
  #tenant: Hold
  #global: Hold
  /** What binds the transaction to the database of its session, such as `uses NOTIFY`. */
  #regional: string | undefined
  /** What binds the transaction to the home, such as `changes a role`. */
  #homeOnly: string | undefined
  #createsTenant = false
  /** Whether it has locked global rows. That binds it to the home, whereas a write of them can be repeated in any database. */
  #locksGlobal = false
  /** The needs of the whole transaction that have been reported already. Each is attributed to one statement only. */
  readonly #given: Need[] = []

  /**
   * Returns the needs of the transaction's next statement.
   *
   * @param regional the things, such as advisory locks, that the session is content to share only within its region
   */
  next(analysis: StatementAnalysis, hasTenant: boolean, regional: readonly PerDatabase[]): Needed[] {
    // A statement that only takes or releases advisory locks runs on another connection, and binds its transaction to nothing.
    if (analysis.regional !== undefined && lockStatementIn(analysis.shape) !== undefined) return []
    const needs = this.#ownNeeds(analysis, hasTenant, regional)
    const isFirst = (this.#tenant ?? this.#global ?? this.#regional ?? this.#homeOnly) === undefined
    // An INSERT without pins (values that name a tenant) lets the database generate the id of a new tenant.
    this.#createsTenant ||= this.#tenant === undefined && analysis.reach === 'insert' && analysis.pins.length === 0
    this.#tenant = holdOf(analysis, 'tenant', this.#tenant)
    // With a named tenant, the tenant is known from the start, so `needsOf` reports the needs of global row locks, advisory
    // locks, notifications and local tables from the statement alone. Only without one must they be remembered here.
    if (!hasTenant || analysis.writes.has('global')) this.#global = holdOf(analysis, 'global', this.#global)
    this.#locksGlobal ||= !hasTenant && analysis.locks.has('global')
    if (!hasTenant) this.#regional ??= analysis.regional
    if (analysis.changesRoles === true) this.#homeOnly ??= analysis.homeOnly
    for (const needed of this.#together()) {
      if (this.#given.includes(needed.need)) continue
      this.#given.push(needed.need)
      // If the first such statement causes a combined need by itself, as by writing a tenant and calling `pg_notify`, `needsOf`
      // has judged that already. It does so only without a named tenant.
      if ((hasTenant || !isFirst) && !needs.some(({ need }) => need === needed.need)) needs.push(needed)
    }
    return needs
  }

  /**
   * Returns the needs of a statement itself. Earlier statements matter here too: the proxy can normally forward a read to a
   * database that has its rows, but not if they have bound the transaction to one database.
   */
  #ownNeeds(analysis: StatementAnalysis, hasTenant: boolean, regional: readonly PerDatabase[]): Needed[] {
    const atHome = this.#homeOnly ?? (this.#locksGlobal ? 'locks global rows' : undefined)
    // The bond is where earlier statements hold the transaction: in its session's database, at the home, or at its tenant's
    // owner.
    const bond = this.#regional ? 'regional' : atHome ? 'home' : this.#tenant && 'tenant'
    return needsOf(analysis, hasTenant, regional, bond).map((needed) => {
      const { need, why, route } = needed
      // These needs say that the database must have a copy of all tenants, or of the statement's rows. Their reason names the
      // bond, unless the proxy can find the rows by asking all owners (`probed`), for which the transaction need not leave.
      const isRead = need === 'complete-copy' || need === 'row-in-copy'
      if (bond === undefined || !isRead || route === 'probed') return needed
      const earlier = this.#regional ?? atHome ?? `${this.#tenant} rows of a tenant`
      return { ...needed, why: `${why}, in a transaction that ${earlier}` }
    })
  }

  /**
   * Returns the needs that arise from combining the statements so far.
   *
   * - `tenant-at-home`: the tenant must stay in the session's database, whether or not that is the home of the global rows.
   * - `at-home`: the session's database must be the home.
   * - `tenant-with-home`: the home must own the tenant.
   * - `mixed-write`: the same, for a transaction that writes the global rows.
   */
  #together(): Needed[] {
    const needs: Needed[] = []
    const add = (need: Need, first: string, second: string): void =>
      void needs.push({ need, why: `is in a transaction that ${first}, and ${second}` })
    // A transaction that creates its tenant does not depend on the places of existing tenants.
    const [tenant, global, regional] = [this.#createsTenant ? undefined : this.#tenant, this.#global, this.#regional]
    if (tenant && regional) add('tenant-at-home', `${tenant} rows of a tenant`, regional)
    if (global && regional) add('at-home', `${global} global rows`, regional)
    if (this.#homeOnly && regional) add('at-home', this.#homeOnly, regional)
    if (tenant && this.#homeOnly) add('tenant-with-home', `${tenant} rows of a tenant`, this.#homeOnly)
    if (tenant && global) {
      const need = this.#locksGlobal ? 'tenant-with-home' : 'mixed-write'
      add(need, `${tenant} rows of a tenant`, `${this.#locksGlobal ? 'locks' : global} global rows`)
    }
    return needs
  }
}
