// Before some statements, the proxy runs probes: queries that find which tenants the statement can reach, and so where it may
// run. This file closes the race between the two. Suppose that a probe finds no row `acme` in a global table of sites, and a
// European tenant then takes that name. The statement would see the global row, but none of that tenant's own rows. So its
// result is held back until the probes have been repeated, which is after it has taken its snapshot.

import { SERVER } from '../wire/messages.ts'
import type { RoutedSession } from './routed-session.ts'

/** Resolves to whether the tenants of a statement still belong to its database. It never rejects. */
export type Confirmation = () => Promise<boolean>

/** DataRow, CopyData and CommandComplete, which a statement sends only after it has taken its snapshot. */
const RESULTS: ReadonlySet<number> = new Set(Buffer.from('DdC'))

/**
 * Holds back the results of a transaction's statements until they are confirmed, and otherwise fails the transaction. The
 * session's router calls `expect` when it sends a probed statement, and `mayPass` for each message of the database.
 */
export class ResultGate {
  readonly #due: Confirmation[] = []
  #isConfirming = false

  /** Notes a statement that has been sent while no other result was outstanding. */
  expect(confirmation: Confirmation): void {
    this.#due.push(confirmation)
  }

  /** Whether the database's next message, which has this type, may be handled now. */
  mayPass(type: number, { server, transaction }: RoutedSession): boolean {
    if (this.#isConfirming || this.#due.length === 0) return !this.#isConfirming
    // A failed statement has no result to confirm.
    if (type === SERVER.error) this.#due.length = 0
    if (!RESULTS.has(type)) return true
    this.#isConfirming = true
    void Promise.all(this.#due.splice(0).map((confirm) => confirm())).then((outcomes) => {
      if (outcomes.includes(false)) {
        // Abort the transaction by revoking its permit, its right to use its database. `lose` alone is not enough, because
        // during a move even a lost permit may let responses pass. A permit always blocks them once its era is over: the period
        // in which the database has deleted none of the replicated rows that the statement reads. So an ended era is made up
        // here. `reads` keeps the first era that it gets, so the real one is cleared first.
        transaction.permit?.reads(undefined)
        transaction.permit?.reads({ untilMs: -Infinity, isOver: true })
        transaction.permit?.lose('the rows that lead to the tenants of a statement may have changed while it ran')
      }
      this.#isConfirming = false
      // Wake the session, so that it handles the responses that were held back.
      server.peer.listener?.onInput()
    })
    return false
  }
}
