// What the proxy remembers about a client's running transaction, as `session.transaction`. The handlers of the session's
// messages fill it in. A transaction runs in the database that owns its tenant, and its route is the choice of that database.

import type { Naming } from '../sql/statement-watch.ts'
import { CommitRisk } from './commit-risk.ts'
import { GlobalWrite } from './global-write.ts'
import type { Permit } from './permit.ts'
import { RoutingBoundaries } from './routing-boundaries.ts'

/**
 * The state of a session that lasts for one transaction. The session replaces this object whenever its database is idle and the
 * client has all responses, so pipelined transactions share one.
 *
 * What the proxy learns while a transaction's first statement still waits, such as its tenant, must survive that idle time. It is
 * therefore kept in `Tenancy` and `SessionRouter`.
 */
export class Transaction {
  /** Finds the statements, such as COMMIT AND CHAIN, after which the route has to be checked although the database is not idle. */
  readonly boundaries = new RoutingBoundaries()
  /** Whether the transaction has written a global table, which every region copies. */
  readonly globalWrite = new GlobalWrite()
  /** Tells whether the statements can have committed a change, in case the session ends without their responses. */
  readonly commitRisk = new CommitRisk()
  /** A statement has altered or dropped a role. */
  changesLogin = false
  #permit: Permit | undefined
  #hasSent = false
  #isCommitHandled = false
  #reportedTenant: Naming | undefined

  /**
   * The right to use the present database, held from the transaction's first message to its last response. It is lost if the
   * tenant moves to another database meanwhile, and the proxy then rolls the transaction back.
   */
  get permit(): Permit | undefined {
    return this.#permit
  }

  /** Whether a message of the transaction has gone to the database. */
  get hasSent(): boolean {
    return this.#hasSent
  }

  /** `holdCommit` in `commit.ts`, which makes a commit's response wait for replication, has run, and must not do so again. */
  get isCommitHandled(): boolean {
    return this.#isCommitHandled
  }

  /** A tenant that the proxy has read from the session's settings, and to whose database it has yet to route the transaction. */
  get reportedTenant(): Naming | undefined {
    return this.#reportedTenant
  }

  /** Replaces the permit. The old one must be ended, because a move of its tenant would otherwise wait for it. */
  admit(permit: Permit): void {
    this.#permit?.end()
    this.#permit = permit
  }

  endPermit(): void {
    this.#permit?.end()
    this.#permit = undefined
  }

  noteSent(): void {
    this.#hasSent = true
  }

  noteCommitHandled(): void {
    this.#isCommitHandled = true
  }

  reportTenant(naming: Naming): void {
    this.#reportedTenant = naming
  }

  dropReportedTenant(): void {
    this.#reportedTenant = undefined
  }

  /** Notes that the proxy is about to run the transaction again from its first message, normally in another database. */
  beginReplay(): void {
    this.#hasSent = false
    this.boundaries.clear()
  }

  /**
   * Drops the wait for replication and the pending checks of the route, because the proxy is rolling the transaction back. The
   * permit stays, because it still decides whether the last responses may go to the client.
   */
  beginAbort(): void {
    this.globalWrite.forget()
    this.boundaries.close()
    this.#reportedTenant = undefined
  }

  /** Notes that the rollback is complete. The permit may be a later one than that whose loss caused the rollback. */
  finishAbort(): void {
    this.endPermit()
  }
}
