import { pollUntil } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import type { Store } from '@meridian/store'
import { MeridianError, messageOf, revision as revisionOf } from '@meridian/topology'
import type { Recorder } from '../events/recorder.ts'
import type { WitnessPhaseEvent } from '../events/store-event.ts'
import { valueMark } from '../events/value-mark.ts'
import { CommitDecoder } from './commit-decoder.ts'

const FIRST_REVISION = revisionOf(1)

export interface StoreWitnessOptions {
  readonly witness: string
  readonly tier: string
  readonly decodes: boolean
  /** Only keys under these prefixes are recorded. */
  readonly prefixes: readonly string[]
  /** Used only by this witness, which also closes it. */
  readonly store: Store
  readonly recorder: Pick<Recorder, 'record'>
  readonly clock: Clock
}

/**
 * Records all commits of a store from its first revision on, from the store's watch. The witness is `lost` in three cases: the
 * first revisions are already compacted, the watch ends, or the dump fails. This is recorded in the history and never thrown,
 * because the run must not fail because of a witness.
 */
export class StoreWitness implements AsyncDisposable {
  readonly #options: StoreWitnessOptions
  readonly #stop = new AbortController()
  readonly #watching: Promise<void>
  #seen = 0n
  #lost = false

  constructor(options: StoreWitnessOptions) {
    this.#options = options
    this.#phase({ phase: 'began' })
    this.#watching = this.#watch()
  }

  /**
   * Reads and records the whole store with a quorum read, without the watch. Then waits until the watch has reached the same
   * revision, and ends it. Nothing is recorded after this.
   */
  async finish(signal: AbortSignal): Promise<void> {
    const { store, prefixes, recorder, witness, tier, clock } = this.#options
    try {
      // One listing of all keys, because several listings would have different revisions.
      const { records, revision } = await store.list('', { signal })
      const isOver = (): boolean => this.#lost || this.#seen >= revision
      if (!(await pollUntil(isOver, Boolean, { clock, signal, everyMs: 20, limitMs: 300_000 })))
        throw new MeridianError('UNAVAILABLE', `gave up waiting for ${witness} to see revision ${revision}`)
      if (this.#lost) return
      const rows = records.filter(({ key }) => prefixes.some((prefix) => key.startsWith(prefix)))
      for (const { key, value, modRevision } of rows) {
        const rev = String(modRevision)
        recorder.record({ kind: 'store-row', witness, tier, rev, key, value: valueMark(value) })
      }
      this.#phase({ phase: 'ended', rev: String(revision), rows: rows.length })
    } catch (error) {
      this.#lose(error)
    } finally {
      await this[Symbol.asyncDispose]()
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort()
    await this.#watching
    await this.#options.store[Symbol.asyncDispose]()
  }

  async #watch(): Promise<void> {
    const { store, prefixes, recorder } = this.#options
    const decoder = new CommitDecoder(this.#options)
    const { signal } = this.#stop
    try {
      for await (const event of store.watch({ fromRevision: FIRST_REVISION, prefixes, signal })) {
        if (signal.aborted) return
        if (event.kind === 'compacted') {
          throw new MeridianError('COMPACTED', `the changes before revision ${event.compactRevision} are compacted`)
        }
        if (event.kind === 'changes') {
          for (const entry of decoder.read(event.revision, event.changes)) recorder.record(entry)
        }
        this.#seen = event.revision
      }
      if (!signal.aborted) throw new Error('the watch ended')
    } catch (error) {
      this.#lose(error)
    }
  }

  #lose(error: unknown): void {
    if (this.#lost) return
    this.#lost = true
    this.#phase({ phase: 'lost', why: messageOf(error) })
  }

  #phase(phase: Pick<WitnessPhaseEvent, 'phase'> & Partial<WitnessPhaseEvent>): void {
    const { witness, tier, decodes, recorder } = this.#options
    recorder.record({ kind: 'witness', witness, tier, decodes, rev: '', rows: 0, why: '', ...phase })
  }
}
