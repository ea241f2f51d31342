import { LinkedAbort } from '@meridian/loop'
import { AUDIT_KEY, STAMP_KEY } from '@meridian/topology'
import type { Revision } from '@meridian/topology'
import type { Store, Txn, TxnOutcome } from './store.ts'

type Writes = readonly { readonly key: string; readonly value?: Uint8Array | undefined }[]

/** No two commits agree in both: the audit record names its server and its stamp. */
function nameOf(writes: Writes): string | undefined {
  const [stamp, audit] = [STAMP_KEY, AUDIT_KEY].map((name) => writes.find(({ key }) => key === name)?.value)
  return stamp && audit && Buffer.concat([stamp, audit]).toString('latin1')
}

/**
 * Lets a caller have its answer before this process reacts to the commit. The watch brings the commit at about the same time as
 * the store's answer, and the reaction takes longer than the call. Whichever comes first ends the call. So the watch never waits
 * for the store or for the caller.
 */
export class AnswerFirst {
  readonly #giveWay: () => Promise<void>
  readonly #running = new Map<string, (outcome: TxnOutcome) => void>()
  #answered: Revision | undefined

  /** @param giveWay resolves when an answer that is ready has been sent */
  constructor(giveWay: () => Promise<void>) {
    this.#giveWay = giveWay
  }

  async commit(txn: Txn, signal: AbortSignal | undefined, send: Store['txn']): Promise<TxnOutcome> {
    const name = nameOf(txn.operations)
    if (name === undefined) return send(txn, signal)
    // The end of the call must not cancel the request: that would count against the member.
    using wanted = new LinkedAbort(signal)
    const seen = new Promise<TxnOutcome>((resolve) => this.#running.set(name, resolve))
    try {
      const outcome = await Promise.race([send(txn, wanted.signal), seen])
      if (outcome.committed) this.#answered = outcome.revision
      return outcome
    } finally {
      this.#running.delete(name)
    }
  }

  /** What the event of these changes waits for, if anything. */
  before(revision: Revision, changes: Writes): Promise<void> | undefined {
    const end = this.#running.size === 0 ? undefined : this.#running.get(nameOf(changes) ?? '')
    end?.({ committed: true, revision })
    return end !== undefined || revision === this.#answered ? this.#giveWay() : undefined
  }
}
