import { isDeepStrictEqual } from 'node:util'
import { aborted } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import type { Store, StoreUsers } from '@meridian/store'
import { isMeridianError, MeridianError, RANGE_PREFIX, regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import type { AccessRecord } from './access-record.ts'
import { changeAccess } from './access-store.ts'
import { regionRights } from './region-rights.ts'

/** Changes of users cannot compare an election. What a server that was replaced still changes is mended after this time, ms. */
const COMPARE_EVERY_MS = 60_000
const AGAIN_MS = 1000

export interface ConfinementOptions {
  /** Region of this server. */
  readonly region: RegionId
  readonly store: Store
  readonly view: GlobalView
  /** Those of G. Undefined without TLS. */
  readonly users: StoreUsers | undefined
  readonly clock: Clock
  readonly log: Logger
}

/** Keeps the servers of some regions from the records of all others, with users and roles of etcd. */
export class Confinement {
  readonly #options: ConfinementOptions

  constructor(options: ConfinementOptions) {
    this.#options = options
  }

  has(region: string): boolean {
    return this.#confined?.includes(region) === true
  }

  /**
   * Returns the confined regions when etcd goes by the change.
   *
   * @throws MeridianError INVALID_ARGUMENT without TLS, and for the region of this server; those of `StoreUsers`
   */
  async set(region: RegionId, isConfined: boolean, signal: AbortSignal): Promise<readonly string[]> {
    const { region: own, store, view, users } = this.#options
    if (users === undefined) throw new MeridianError('INVALID_ARGUMENT', 'without TLS, etcd cannot tell regions apart')
    const change = (record: AccessRecord): AccessRecord => {
      const confined = [...(record.confined ?? []).filter((each) => each !== region), ...(isConfined ? [region] : [])]
      // So one region always remains that is not confined.
      if (!confined.includes(own)) return { ...record, confined }
      throw new MeridianError(
        'INVALID_ARGUMENT',
        `this is a server of ${own}: ask one of a region that will not be confined`,
      )
    }
    const { record, revision } = await changeAccess(store, change, signal)
    await view.mirror.waitFor(revision, signal)
    await this.#apply(signal)
    return record.confined ?? []
  }

  /** Gives a new region its user, if etcd has users. @throws MeridianError REGION_BUSY if it was confined and then removed */
  async admit(region: RegionId, signal: AbortSignal): Promise<void> {
    // A region that registers for the first time also writes the settings.
    if (this.has(region) && !this.#options.view.regions.has(region))
      throw new MeridianError(
        'REGION_BUSY',
        `a confined region cannot join; first: meridian access confine ${region} --lift`,
      )
    await this.#apply(signal, region)
  }

  /** Lets the rights follow the owners of the ranges, until `signal` aborts. For the leader of the global tier. */
  async keep(signal: AbortSignal): Promise<void> {
    const { view, clock, log } = this.#options
    await this.#until(() => this.#confined !== undefined, signal)
    while (!signal.aborted) {
      let { ranges, access } = view
      const applied = this.#rights()
      const differ = (): boolean => {
        // The view also changes with every renewal of a region lease.
        if (ranges === view.ranges && access === view.access) return false
        ;({ ranges, access } = view)
        return !isDeepStrictEqual(applied, this.#rights())
      }
      let restMs = COMPARE_EVERY_MS
      try {
        await this.#apply(signal)
      } catch (error) {
        if (signal.aborted || !isMeridianError(error)) throw error
        log.warn({ err: error }, 'rights of confined regions not set')
        restMs = AGAIN_MS
      }
      await this.#during(
        () => !differ(),
        (ended) => clock.sleep(restMs, ended),
        signal,
      )
    }
  }

  /** The same campaign at G, but only while the region of this server is not confined. */
  unlessConfined(campaign: (signal: AbortSignal) => Promise<void>): (signal: AbortSignal) => Promise<void> {
    const isFree = (): boolean => !this.has(this.#options.region)
    if (this.#options.users === undefined) return campaign
    return async (signal) => {
      while (!signal.aborted) {
        await this.#until(isFree, signal)
        await this.#during(isFree, campaign, signal)
      }
    }
  }

  get #confined(): readonly string[] | undefined {
    const { access } = this.#options.view
    return access === 'unreadable' ? undefined : access.confined
  }

  #rights(...joining: readonly RegionId[]) {
    const { view, region: own } = this.#options
    const confined = this.#confined ?? []
    const regions = [own, ...view.regions.keys(), ...confined.map(regionId), ...joining]
    return regionRights(regions, confined, confined.length === 0 ? [] : [...view.mirror.list(RANGE_PREFIX)])
  }

  async #apply(signal: AbortSignal, ...joining: readonly RegionId[]): Promise<void> {
    const { users } = this.#options
    if (this.#confined === undefined) return
    await (this.#confined.length === 0
      ? users?.stopEnforcing(signal)
      : users?.enforce(this.#rights(...joining), signal))
  }

  #until(holds: () => boolean, signal: AbortSignal): Promise<void> {
    return this.#during(() => !holds(), aborted, signal)
  }

  /** Runs `work`, and aborts it when the view changes so that `holds` is false. */
  async #during(
    holds: () => boolean,
    work: (signal: AbortSignal) => Promise<unknown>,
    signal: AbortSignal,
  ): Promise<void> {
    if (signal.aborted || !holds()) return
    const over = new AbortController()
    const unsubscribe = this.#options.view.subscribe(() => {
      if (!holds()) over.abort()
    })
    try {
      await work(AbortSignal.any([signal, over.signal]))
    } catch (error) {
      if (!over.signal.aborted) throw error
    } finally {
      unsubscribe()
    }
  }
}
