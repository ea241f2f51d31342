import type { StatementAnalysis } from './analysis.ts'
import type { PerDatabase } from './effects.ts'
import { needsOf } from './need.ts'
import type { Need, Needed } from './need.ts'

// Statements that each work after a move can still fail together, because a transaction runs in one database. For example,
// `NOTIFY news` binds its transaction to the session's database, so a following UPDATE cannot go to the
// owner of its tenant.

/** How a transaction holds rows. The verb continues "This transaction". */
type Hold = 'writes' | 'locks' | undefined

const holdOf = ({ writes, locks }: StatementAnalysis, kind: 'tenant' | 'global', before?: Hold): Hold =>
  writes.has(kind) ? 'writes' : (before ?? (locks.has(kind) ? 'locks' : undefined))

/** Derives the needs of the statements of one transaction, with regard to the statements before them. */
export class TransactionNeeds {
  #tenant: Hold
  #global: Hold
  /** What binds the transaction to the database of its session, such as `uses NOTIFY`. */
  #regional: string | undefined
  /** What binds the transaction to the home, such as `changes a role`. */
  #homeOnly: string | undefined
  #createsTenant = false
  /** A write of global rows can be repeated in any database, but their locks exist only at the home. */
  #locksGlobal = false
  /** The needs of the whole transaction that one of its statements has been given. */
  readonly #given: Need[] = []

  /** Returns the needs of the transaction's next statement. The parameters are those of `needsOf`. */
  next(analysis: StatementAnalysis, hasTenant: boolean, regional: readonly PerDatabase[]): Needed[] {
    const needs = needsOf(analysis, hasTenant, regional).map((needed) => this.#bound(needed))
    const isFirst = (this.#tenant ?? this.#global ?? this.#regional ?? this.#homeOnly) === undefined
    this.#createsTenant ||= this.#tenant === undefined && analysis.reach === 'insert' && analysis.pins.length === 0
    this.#tenant = holdOf(analysis, 'tenant', this.#tenant)
    // With a named tenant, `needsOf` covers global row locks, advisory locks, notifications and local tables.
    if (!hasTenant || analysis.writes.has('global')) this.#global = holdOf(analysis, 'global', this.#global)
    this.#locksGlobal ||= !hasTenant && analysis.locks.has('global')
    if (!hasTenant) this.#regional ??= analysis.regional
    if (analysis.changesRoles === true) this.#homeOnly ??= analysis.homeOnly
    for (const needed of this.#together()) {
      if (this.#given.includes(needed.need)) continue
      this.#given.push(needed.need)
      // Without a named tenant, `needsOf` also covers a single statement that does both things.
      if ((hasTenant || !isFirst) && !needs.some(({ need }) => need === needed.need)) needs.push(needed)
    }
    return needs
  }

  /** Withdraws the forwarding of a statement whose transaction can no longer leave its database. */
  #bound(needed: Needed): Needed {
    const { need, why, route } = needed
    if (route !== 'forwarded') return needed
    const other = this.#regional ?? this.#homeOnly ?? (this.#locksGlobal ? 'locks global rows' : undefined)
    if (other !== undefined) return { need, why: `${why}, in a transaction that ${other}` }
    // A key is assumed to belong to the tenant that the transaction holds, so its owner has the row.
    if (this.#tenant === undefined || need === 'row-in-copy') return needed
    return { need, why: `${why}, in a transaction that ${this.#tenant} rows of a tenant`, route: 'owner' }
  }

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
