import { LinkedAbort } from '@meridian/loop'
import { AnswerNotNeeded } from '@meridian/store'
import type { Store, Txn, TxnOutcome } from '@meridian/store'

/** Most times that a transaction is sent. Many changes of leader in a row must not flood the tier. */
const SENDS_MAX = 4

/** Calls `listener` whenever the tier has a new leader. Returns a function that ends this. */
export type LeaderChanges = (listener: () => void) => () => void

export interface Answered {
  readonly outcome: TxnOutcome
  /** How many sent copies got no answer. Each of them may have taken effect, or may still do so. */
  readonly unanswered: number
}

/**
 * Sends a transaction, and sends it again if the tier gets a new leader before there is an answer. When a leader hands
 * over, it drops what members forwarded to it, and reports no error. Without the second send, the caller would wait
 * until its time limit.
 *
 * ONLY for transactions that take effect at most once, however often they are sent: they create a key and compare that
 * it is absent.
 *
 * @throws the error of the last copy that failed, if every copy failed
 */
export async function resentTxn(
  store: Pick<Store, 'txn'>,
  txn: Txn,
  changes: LeaderChanges,
  signal: AbortSignal,
): Promise<Answered> {
  signal.throwIfAborted()
  using over = new LinkedAbort(signal)
  const sent: Promise<TxnOutcome>[] = []
  const answer = Promise.withResolvers<Answered>()
  let failed = 0
  const send = (): void => {
    const unanswered = sent.length
    const sending = store.txn(txn, over.signal)
    sent.push(sending)
    sending.then(
      (outcome) => answer.resolve({ outcome, unanswered: unanswered === 0 ? sent.length - 1 : unanswered }),
      (error: unknown) => {
        failed += 1
        if (failed === sent.length) answer.reject(error)
      },
    )
  }
  const unsubscribe = changes(() => {
    if (sent.length < SENDS_MAX) send()
  })
  try {
    send()
    return await answer.promise
  } finally {
    unsubscribe()
    over.abort(new AnswerNotNeeded())
  }
}
