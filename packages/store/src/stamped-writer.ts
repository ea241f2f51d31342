import { StampRefusedError } from '@meridian/hlc'
import type { HybridClock, Timestamp } from '@meridian/hlc'
import { callOrigin } from '@meridian/loop'
import { decodeStamp, encodeStamp, MeridianError, STAMP_KEY } from '@meridian/topology'
import type { Leadership } from './election.ts'
import { guardedTxn } from './guarded-txn.ts'
import type { Store, StoreRecord, Txn, TxnOutcome } from './store.ts'

/** Attempts of one commit against other writers of `/stamp`. */
const ATTEMPTS_MAX = 16

const CLOCK_ADVICE = 'Ask another server, or set the wrong clock right: meridian region list'

/** A store lost its data while this process ran. The process must restart, because its copy of the data is no longer valid. */
export class StoreLostError extends Error {
  override readonly name = 'StoreLostError'
}

/**
 * Commits records that need an order, each with a stamp. The stamp of a commit is `/stamp` at its revision. It never falls, so
 * stamps have the order of revisions, for all writers (I31).
 *
 * A writer takes its stamp before the trip to the store, so another one may overtake it. In a regional tier it is then refused,
 * and tries again. In the global tier, writers near the leader would overtake a far one every time. So there an overtaken
 * commit takes the stamp that it finds, as a clock does that receives a greater one (SPEC.md, "Stamps").
 */
export class StampedWriter {
  readonly #store: Store
  readonly #hlc: HybridClock
  readonly #tier: 'global' | 'regional'

  constructor(store: Store, hlc: HybridClock, tier: 'global' | 'regional' = 'regional') {
    this.#store = store
    this.#hlc = hlc
    this.#tier = tier
  }

  /**
   * Like `Store.txn`, or like `guardedTxn` if there is a `leadership`. If the stored stamp refuses the
   * transaction, it is tried again with a new stamp. So a refusal always comes from the caller's own guards.
   *
   * @throws MeridianError CLOCK_OFFSET if this process's clock is in doubt, or too far behind the stored stamp; LEADERSHIP_LOST;
   *   UNAVAILABLE; OUTCOME_UNKNOWN
   * @throws StoreLostError
   */
  async commit(txn: Txn, leadership: Leadership | undefined, signal: AbortSignal): Promise<TxnOutcome> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      await this.ready(signal)
      const stamp = this.stamp()
      const stamped = this.stamped(txn, stamp)
      const outcome =
        leadership === undefined
          ? await this.#store.txn(stamped, signal)
          : await guardedTxn(this.#store, leadership, stamped, signal)
      this.learn(outcome)
      if (outcome.committed) return outcome
      const last = outcome.records.find((record) => record.key === STAMP_KEY)
      if (last === undefined) throw new StoreLostError('the store has no stamp')
      if (Buffer.compare(last.value, encodeStamp(this.#bound(stamp))) < 0) {
        return { ...outcome, records: outcome.records.filter((record) => record !== last) }
      }
    }
    throw new MeridianError('UNAVAILABLE', `Other writers committed a higher stamp first, ${ATTEMPTS_MAX} times.`)
  }

  /**
   * Await it before `stamp`. Right after a jump of the clock, a call waits to see whether the new time is right. Loops do not
   * wait: they try again by themselves, and may have leases to renew.
   */
  async ready(signal: AbortSignal): Promise<void> {
    if (callOrigin() !== undefined) await this.#hlc.recovery?.(signal)
  }

  /** For callers that need the stamp before they send `stamped` themselves, and `learn` its outcome. @throws MeridianError CLOCK_OFFSET */
  stamp(): Timestamp {
    try {
      return this.#hlc.now()
    } catch (cause) {
      if (!(cause instanceof StampRefusedError)) throw cause
      throw new MeridianError('CLOCK_OFFSET', `${cause.message}. ${CLOCK_ADVICE}`, { cause })
    }
  }

  /** `txn` with its stamp. A refusal reads `/stamp` as well. */
  stamped(txn: Txn, stamp: Timestamp): Txn {
    return stampedTxn(txn, stamp, this.#bound(stamp))
  }

  /** Call it before anything follows from the outcome of `stamped`: that must get a greater stamp than the commit (I29). */
  learn(outcome: TxnOutcome): void {
    const value = outcome.committed ? outcome.kept : outcome.records.find(({ key }) => key === STAMP_KEY)?.value
    if (value !== undefined) this.observe({ value })
  }

  /** If `/stamp` is further ahead than the maximum offset, one of the two clocks is wrong, and the writer must hear of it. */
  #bound(stamp: Timestamp): Timestamp {
    return this.#tier === 'global' ? { ...stamp, wallMs: stamp.wallMs + this.#hlc.maxOffsetMs } : stamp
  }

  /**
   * Takes note of a value of `/stamp`. One that is too far ahead is held, not merged: `stamp` refuses
   * until the wall clock has caught up, or the clock is rewound.
   */
  observe(last: Pick<StoreRecord, 'value'>): void {
    this.#hlc.observeCommitted(decodeStamp(last.value))
  }
}

/** `txn`, refused unless `/stamp` is below `bound`. It raises `/stamp` to `stamp`. A refusal reads `/stamp` as well. */
export function stampedTxn(txn: Txn, stamp: Timestamp, bound = stamp): Txn {
  const { guards, operations, onRefusalRead = [] } = txn
  const put = { kind: 'put', key: STAMP_KEY, value: encodeStamp(stamp) } as const
  return {
    ...txn,
    guards: [...guards, { kind: 'value-below', key: STAMP_KEY, bound: encodeStamp(bound) }],
    operations: [...operations, bound === stamp ? put : { ...put, rising: true }],
    onRefusalRead: [...onRefusalRead, STAMP_KEY],
  }
}
