import type { GlobalView } from '@meridian/global'
import type { Clock } from '@meridian/loop'
import type { Guard, Operation, Store, StoreRecord } from '@meridian/store'
import type { Mirror } from '@meridian/store/mirror'
import type { Revision } from '@meridian/topology'

/** After a failed commit, the store counts as failing for so long, ms. */
const FAILING_MS = 30_000

export interface EventTiers {
  readonly globalStore: Store
  readonly globalView: Pick<GlobalView, 'mirror' | 'record' | 'payloads'>
  readonly regionStore: Store
  readonly regionMirror: Mirror
}

/** Writes events and the state of deliveries to the store of the region. */
export class EventStore {
  readonly tiers: EventTiers
  readonly #clock: Clock
  #failedMs = -Infinity

  constructor(tiers: EventTiers, clock: Clock) {
    this.tiers = tiers
    this.#clock = clock
  }

  get isFailing(): boolean {
    return this.#clock.nowMs() - this.#failedMs < FAILING_MS
  }

  /** The records of a key in the global tier and in the region. */
  get(key: string): readonly [global: StoreRecord | undefined, regional: StoreRecord | undefined] {
    return [this.tiers.globalView.record(key), this.tiers.regionMirror.get(key)]
  }

  /** Calls `listener` with the keys under the prefixes that have changed in either tier. It must not throw. */
  watch(prefixes: readonly string[], listener: (keys: readonly string[]) => void): Disposable {
    const { globalView, regionMirror } = this.tiers
    const tell = (changed: readonly string[]): void => {
      const keys = changed.filter((key) => prefixes.some((prefix) => key.startsWith(prefix)))
      if (keys.length > 0) listener(keys)
    }
    const ends = [globalView.mirror, regionMirror].map((mirror) =>
      mirror.subscribe(({ changes }) => tell(changes.map(({ key }) => key))),
    )
    ends.push(globalView.payloads.subscribe(tell))
    return { [Symbol.dispose]: () => ends.forEach((end) => end()) }
  }

  /**
   * Commits what `decide` makes of the mirrors, and waits until they show it. It decides again if another writer came first.
   *
   * @returns false if there was nothing to write
   */
  async commit(decide: () => readonly Operation[], signal: AbortSignal): Promise<boolean> {
    const { regionStore: store, regionMirror: mirror } = this.tiers
    for (let operations = decide(); operations.length > 0; operations = decide()) {
      const guards = operations.map(({ key }): Guard => ({
        kind: 'mod-revision',
        key,
        equals: mirror.get(key)?.modRevision ?? (0n as Revision),
      }))
      const { committed, revision } = await store.txn({ guards, operations }, signal).catch((error: unknown) => {
        if (!signal.aborted) this.#failedMs = this.#clock.nowMs()
        throw error
      })
      await mirror.waitFor(revision, signal)
      if (committed) return true
    }
    return false
  }
}
