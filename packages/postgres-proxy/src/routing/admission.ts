// Defines the type `Admission`: the verdict on one statement, which is to run here, go to another database, wait, or fail. This
// file has no logic. `routing/admit.ts` computes the verdict from the rules of routing, `session/admission.ts` combines it with
// the checks of advisory locks, and `session/requests.ts` carries it out.
//
// A key is an encoded tenant, and the home is the region that owns the global tables. A replay rolls a transaction back and
// sends its messages again.

import { refusal } from '@meridian/postgres/routing'
import type { Key } from '@meridian/topology'
import { refusalError } from '../wire/sql-error.ts'
import type { SqlError } from '../wire/sql-error.ts'

/** What becomes of a statement. */
export type Admission =
  /** The statement goes to the database that the tenant of its session or transaction chooses. */
  | { readonly kind: 'run' }
  /**
   * The transaction goes to the owner of the key, by a replay if it has begun. If that cannot be done, the statement fails
   * with `otherwise`.
   */
  | { readonly kind: 'route'; readonly key: Key; readonly otherwise: SqlError; readonly reason?: Reason }
  /**
   * The transaction is replayed at the owner of the key, even if it is there already, to take a new snapshot. No response
   * may be outstanding. If that cannot be done, the statement fails with `otherwise`.
   */
  | { readonly kind: 'restart'; readonly key: Key; readonly otherwise: SqlError }
  /**
   * The statement is judged again when `until` resolves. That is called once all earlier messages are answered, and must end
   * by itself. If it rejects with an SqlError, the statement fails with that.
   */
  | { readonly kind: 'wait'; readonly until: (signal: AbortSignal) => Promise<void> }
  /** More of the statement's message has to arrive, or a worker thread has to finish reading its long text. */
  | { readonly kind: 'incomplete' }
  /** The statement fails as if the database had refused it. The session goes on. */
  | { readonly kind: 'refuse'; readonly error: SqlError }

export const RUN: Admission = { kind: 'run' }
export const INCOMPLETE: Admission = { kind: 'incomplete' }
/** Makes the session ask again as soon as all earlier messages are answered. */
export const AGAIN: Admission = { kind: 'wait', until: () => Promise.resolve() }

/**
 * Why a transaction goes elsewhere: it has `named` its tenant, it writes `global` rows, or it uses `rows` of a tenant that its
 * session has not named.
 */
export type Reason = 'named' | 'global' | 'rows'

/** The error for a global write whose wait has timed out: the home still lacks commits to which its rows may refer. */
export const HOME_IS_BEHIND: SqlError = refusalError(refusal('home-is-behind'))
