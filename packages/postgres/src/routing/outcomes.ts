// The result types of `route` (`route.ts`), by which the proxy decides what to do with a statement: run, go, wait, refuse or ask.
// For example, an UPDATE of a tenant in another region gets `{ kind: 'go', to: 'owner', reason: 'writes-tenant' }`.
//
// The owner of a tenant is the database that may write it, others may have a replicated copy, and the home is the database that
// owns the global tables. A transaction goes elsewhere by a replay: it is rolled back, and its statements are sent again. Probes
// are queries with a statement's own conditions, which find its tenants. The checks keep statements off an outdated copy.

import type { Key } from '@meridian/topology'
import type { StatementAnalysis } from '../statements/analysis.ts'
import type { PerDatabase } from '../statements/effects.ts'
import type { ProbeExtent } from './facts.ts'
import type { Refusal, RefusalName, RouteName } from './reasons.ts'

/** The statement runs in the present database. */
interface Run {
  readonly kind: 'run'
  readonly reason:
    | 'owns-all-tenants'
    | 'transaction-has-failed'
    | 'ends-transaction'
    /** The statement uses only the tenant that its session has named. */
    | 'named-tenant'
    | 'no-tenant-rows'
    | 'owned-here'
    /** The session has limited itself to this database's own tenants, by `SET meridian.rows = 'owned'`. */
    | 'owned-rows-only'
    | 'current-copy'
    /** The database has every earlier commit of the tenants that the statement reads, though perhaps not of others. */
    | 'tenant-copies'
    /** The database's triggers refuse each row of a tenant that it does not own. */
    | 'fence-decides'
    | 'checks-are-off'
}

/**
 * The statement runs in another place:
 *
 * - `owner`: the owner of the tenant whose encoded id is `key`.
 * - `session-database`: the database of the session, which its transaction had left.
 * - `complete-copy`: another owner that has a copy of all tenants.
 * - `lock-connection`: the session's second connection, which keeps its advisory locks at the home.
 */
export type Go = { readonly kind: 'go' } & (
  | { readonly to: 'owner'; readonly key: Key | undefined; readonly reason: RouteName }
  | { readonly to: 'home' | 'session-database' | 'complete-copy' | 'lock-connection'; readonly reason: RouteName }
  /** The transaction begins again in the same database. */
  | { readonly to: 'new-snapshot'; readonly reason: 'needs-latest-rows' }
)

/**
 * The statement is routed again after the database has sent its outstanding `responses`, or after the proxy's next poll of the
 * database. That poll may show that the proxy's cached schema is up to date (`catalog`), that the `copy` or the `global-rows`
 * are current, or which ranges of tenants the database owns (`ownership`).
 */
interface Wait {
  readonly kind: 'wait'
  readonly reason: 'responses' | 'catalog' | 'copy' | 'global-rows' | 'ownership'
}

interface Refuse {
  readonly kind: 'refuse'
  readonly reason: RefusalName
  readonly refusal: Refusal
  /** Set if the cause is a feature that each database has for itself, such as advisory locks or NOTIFY. */
  readonly use?: PerDatabase
}

/**
 * The statement is routed again once the caller has fetched the fact that the reason names:
 *
 * - `settings`, `lock-settings`: the settings that govern reads, or advisory locks.
 * - `setting-values`: the application's settings that may name the tenant, as under row-level security.
 * - `obstacles`: the session's state that cannot move to another database, such as temporary tables.
 * - `possible-uses`: whether the statement really uses a feature that databases do not share.
 * - `shadowing`: whether the name in a DDL statement means a temporary relation.
 * - `keys`: the tenants of the rows that the statement names by key. `visible-rows`: whether such a row may be hidden.
 * - `next-owner`: the next database in which to look for a missing row.
 * - `probes`: the tenants that the statement's conditions select.
 * - `tenant-copies`: whether the database has the latest commits of the tenants that the values name, or the probes have found.
 */
export type Ask = { readonly kind: 'ask' } & (
  | { readonly reason: 'settings' | 'setting-values' | 'obstacles' | 'possible-uses' | 'shadowing' | 'lock-settings' }
  | { readonly reason: 'keys' | 'visible-rows' | 'next-owner'; readonly part: StatementAnalysis }
  | { readonly reason: 'tenant-copies'; readonly part: StatementAnalysis; readonly extent: ProbeExtent | undefined }
  | {
      readonly reason: 'probes'
      readonly part: StatementAnalysis
      readonly extent: ProbeExtent
      /** The transaction could go to another owner that the probes find. */
      readonly mayGo: boolean
      /** The statement has another way to run, such as forwarding, so the probes must neither fail it nor delay it much. */
      readonly hasFallback: boolean
      /** The probes look for the owners that have work for SKIP LOCKED, and their answer is the `turn`. */
      readonly choosesTurn?: boolean
    }
)

/** What the proxy has to do when it sends the statement. */
interface Duties {
  /** The statement is a read that a later replay of its transaction in another database need not repeat. */
  readonly mayLeaveOut?: boolean
  /** The checks are off, and would have intervened. The statement is counted. */
  readonly isUnchecked?: boolean
  /**
   * Probes in this database (`local`), or at all owners (`remote`), have found the statement's tenants. They may have to be
   * repeated before the client gets its result.
   */
  readonly reliesOnProbes?: ProbeExtent
  /**
   * The statement may run here only because a session setting names its tenant, as this analysis describes. The setting must
   * still do so when the rows of its cursor or portal are fetched.
   */
  readonly reliesOnSettings?: StatementAnalysis
  /** The statement must get a condition by which its SKIP LOCKED also skips the rows of other owners. */
  readonly takesOwnedRows?: boolean
  /** The statement uses advisory locks or notifications at the home, which end if the home moves. */
  readonly usesHome?: boolean
}

export type Route = (Run | Go | Wait | Refuse | Ask) & Duties

export const run = (reason: Run['reason']): Route => ({ kind: 'run', reason })
export const wait = (reason: Wait['reason']): Route => ({ kind: 'wait', reason })
export const refuse = (refusal: Refusal): Refuse => ({ kind: 'refuse', reason: refusal.name, refusal })
