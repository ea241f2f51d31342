import { REGION_LEASE_PREFIX } from '@meridian/global'
import { unlessAborted } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { StampedStore } from '@meridian/store'
import type { Listing, ListOptions, Txn, TxnOutcome } from '@meridian/store'
import { INCARNATION_KEY, RENEWALS_KEY } from '@meridian/topology'
import type { Revision } from '@meridian/topology'

/** The small listings that a server repeats. A large one would give a proof that is old when it arrives. */
const ROUTINE: readonly string[] = [INCARNATION_KEY, REGION_LEASE_PREFIX, RENEWALS_KEY]

/** An answer of a majority of a tier. Every commit from before `askedMs` has at most this revision. */
export interface Proof {
  readonly askedMs: number
  readonly answeredMs: number
  readonly revision: Revision
}

/**
 * A store that remembers what its last linearizable listing and its last commit have proven. Several loops of a server need to
 * know that a tier works. For example, the renewal of a lease shows that it accepts writes, so no test write is needed.
 */
export class ProvenStore extends StampedStore {
  readonly #clock: Clock
  #lastRead: (Proof & Pick<Listing, 'raftTerm'>) | undefined
  #lastWrite: Proof | undefined
  #reading: Promise<Proof | undefined> | undefined

  constructor(clock: Clock, ...stamped: ConstructorParameters<typeof StampedStore>) {
    super(...stamped)
    this.#clock = clock
  }

  get lastRead(): (Proof & Pick<Listing, 'raftTerm'>) | undefined {
    return this.#lastRead
  }

  get lastWrite(): Proof | undefined {
    return this.#lastWrite
  }

  /** Returns the proof of a listing that is running, or else of a new one. Undefined: that listing has failed. */
  async prove(signal: AbortSignal): Promise<Proof | undefined> {
    if (this.#reading !== undefined) return unlessAborted(this.#reading, signal)
    void this.list(INCARNATION_KEY, { consistency: 'linearizable', signal })
    return this.#reading
  }

  override list(prefix: string, options?: ListOptions): Promise<Listing> {
    const askedMs = this.#clock.nowMs()
    const listing = super.list(prefix, options)
    if (!ROUTINE.includes(prefix) || options?.consistency === 'local' || options?.revision !== undefined) return listing
    const reading = listing
      .then(
        ({ revision, raftTerm }) => (this.#lastRead = { askedMs, answeredMs: this.#clock.nowMs(), revision, raftTerm }),
        () => undefined,
      )
      .finally(() => {
        if (this.#reading === reading) this.#reading = undefined
      })
    this.#reading = reading
    return listing
  }

  override async txn(txn: Txn, signal?: AbortSignal): Promise<TxnOutcome> {
    const askedMs = this.#clock.nowMs()
    const outcome = await super.txn(txn, signal)
    // etcd answers a transaction without operations like a read.
    if (outcome.committed && txn.operations.length > 0)
      this.#lastWrite = { askedMs, answeredMs: this.#clock.nowMs(), revision: outcome.revision }
    return outcome
  }
}
