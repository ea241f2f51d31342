import type { GlobalView } from '@meridian/global'
import type { Clock } from '@meridian/loop'
import type { Guard, Operation, Store, StoreRecord } from '@meridian/store'
import type { Mirror } from '@meridian/store/mirror'
import { SETTINGS_KEY } from '@meridian/topology'
import type { Revision } from '@meridian/topology'

/** From this cluster version on, events are in the regions' stores. Older servers look for them in the global tier. */
const REGIONAL_EVENTS_VERSION = 5
/** After a failed commit, the store counts as failing for so long, ms. */
const FAILING_MS = 30_000

export interface EventTiers {
  readonly globalStore: Store
  readonly globalView: Pick<GlobalView, 'mirror' | 'clusterVersion' | 'record' | 'payloads'>
  readonly regionStore: Store
  readonly regionMirror: Mirror
}

/** Writes events and the state of deliveries to the tier that keeps them at the present cluster version. */
export class EventStore {
  readonly tiers: EventTiers
  readonly #clock: Clock
  #failedMs = -Infinity

  constructor(tiers: EventTiers, clock: Clock) {
    this.tiers = tiers
    this.#clock = clock
  }

  get isRegional(): boolean {
    return this.tiers.globalView.clusterVersion >= REGIONAL_EVENTS_VERSION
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
    const { globalStore, globalView, regionStore, regionMirror } = this.tiers
    for (let operations = decide(); operations.length > 0; operations = decide()) {
      const [store, mirror] = this.isRegional ? [regionStore, regionMirror] : [globalStore, globalView.mirror]
      // The settings are compared, so that whoever sees cluster version 5 has all events of the global tier.
      const guards = [...operations.map(({ key }) => key), ...(this.isRegional ? [] : [SETTINGS_KEY])].map(
        (key): Guard => ({ kind: 'mod-revision', key, equals: mirror.get(key)?.modRevision ?? (0n as Revision) }),
      )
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
