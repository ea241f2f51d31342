import { calledBy } from '@meridian/loop'
import type { StampedWriter, Txn } from '@meridian/store'
import { RegionLimits } from '../region-timing.ts'

/** Transactions that may run side by side. They compete for the stamp, so with more of them, most would be refused. */
const ALONE_MAX = 8

interface Waiting {
  readonly txn: Txn
  readonly signal: AbortSignal
  readonly answer: PromiseWithResolvers<boolean>
}

/**
 * Commits the registrations of many nodes in few transactions. Each one must compare only keys that it writes itself, or that
 * none of them writes.
 */
export class CommitBatcher {
  readonly #writer: Pick<StampedWriter, 'commit'>
  #waiting: Waiting[] = []
  #alone = 0
  #isBatching = false

  constructor(writer: Pick<StampedWriter, 'commit'>) {
    this.#writer = writer
  }

  /** @returns false if one of its own guards failed. @throws as `StampedWriter.commit` */
  async commit(txn: Txn, signal: AbortSignal): Promise<boolean> {
    if (this.#isBatching || this.#alone >= ALONE_MAX) {
      const answer = Promise.withResolvers<boolean>()
      this.#waiting.push({ txn, signal, answer })
      if (!this.#isBatching) void calledBy({ by: 'several nodes', call: 'RegisterNode' }, () => this.#batches())
      return answer.promise
    }
    this.#alone += 1
    try {
      return (await this.#writer.commit(txn, undefined, signal)).committed
    } finally {
      this.#alone -= 1
    }
  }

  async #batches(): Promise<void> {
    this.#isBatching = true
    while (this.#waiting.length > 0) await this.#send(this.#next())
    this.#isBatching = false
  }

  /** The oldest that write different keys. */
  #next(): Waiting[] {
    const batch: Waiting[] = []
    const written = new Set<string>()
    this.#waiting = this.#waiting.filter((each) => {
      const { txn, signal, answer } = each
      if (signal.aborted) answer.reject(signal.reason)
      else if (batch.length === RegionLimits.nodesPerTxnMax || txn.operations.some(({ key }) => written.has(key)))
        return true
      else {
        for (const { key } of txn.operations) written.add(key)
        batch.push(each)
      }
      return false
    })
    return batch
  }

  async #send(batch: readonly Waiting[]): Promise<void> {
    const newest = batch.at(-1)
    if (newest === undefined) return
    const guards = batch.flatMap(({ txn }) => txn.guards)
    const operations = batch.flatMap(({ txn }) => txn.operations)
    try {
      const { committed } = await this.#writer.commit({ guards, operations }, undefined, newest.signal)
      for (const each of batch) {
        if (committed || batch.length === 1) each.answer.resolve(committed)
        // A refusal does not say whose guard failed.
        else await this.#send([each])
      }
    } catch (error) {
      for (const { answer } of batch) answer.reject(error)
    }
  }
}
