// Closes the race between a statement and the probes that have found its tenants. Suppose that a probe finds no site `acme`,
// and a European tenant then takes that name. The statement would see the global row, but none of that tenant's own rows.
// So its result is held back until the probes have been repeated, which is after it has taken its snapshot.

import { SERVER } from '../wire/messages.ts'
import type { RoutedSession } from './routed-session.ts'

/** Resolves to whether the tenants of a statement still belong to its database. It never rejects. */
export type Confirmation = () => Promise<boolean>

/** DataRow, CopyData and CommandComplete, which a statement sends only after it has taken its snapshot. */
const RESULTS: ReadonlySet<number> = new Set(Buffer.from('DdC'))

/** Holds back the results of a session's statements until they are confirmed, and otherwise fails their transaction. */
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
    if (type === SERVER.error) this.#due.length = 0
    if (!RESULTS.has(type)) return true
    this.#isConfirming = true
    void Promise.all(this.#due.splice(0).map((confirm) => confirm())).then((outcomes) => {
      if (outcomes.includes(false)) {
        // A lease that a move has just recalled would still let the result pass. An era that is over does not.
        transaction.permit?.reads(undefined)
        transaction.permit?.reads({ untilMs: -Infinity, isOver: true })
        transaction.permit?.lose('the rows that lead to the tenants of a statement may have changed while it ran')
      }
      this.#isConfirming = false
      server.peer.listener?.onInput()
    })
    return false
  }
}
