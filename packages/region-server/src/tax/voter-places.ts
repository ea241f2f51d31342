import type { Clock, Logger } from '@meridian/loop'
import type { Store } from '@meridian/store'
import { isMeridianError } from '@meridian/topology'
import type { ProvenStore } from '../start/proven-store.ts'

type GlobalStore = Store & Partial<Pick<ProvenStore, 'lastRead'>>

/** While somebody listens, a new leader is noticed at most this late, ms. Commits that the old leader dropped wait until then. */
const LEADER_EVERY_MS = 250
/** The same while nobody listens. */
const IDLE_EVERY_MS = 2000
/** The members of G rarely change. */
const MEMBERS_EVERY_MS = 30_000
/** A cluster with several regions and fewer voters is about to get more, and its floors change with them. */
const VOTERS_WANTED = 3

/** A voter of G is named after its region; undefined for one that has no name yet. */
export function voterRegion(memberName: string): string | undefined {
  return memberName === '' ? undefined : memberName
}

/** The regions of the voters of G, and the region of their leader, as of a moment ago. */
export class VoterPlaces {
  readonly #store: GlobalStore
  readonly #clock: Clock
  readonly #log: Logger
  readonly #regionCount: () => number
  #regionOf: ReadonlyMap<string, string> = new Map()
  #roundTripsMs: ReadonlyMap<string, number> = new Map()
  #leader: string | undefined
  /** The Raft term in which `#leader` was seen. */
  #raftTerm: bigint | undefined
  /** The last known leader. Kept while there is none. */
  #lastLeader: string | undefined
  readonly #listeners = new Set<() => void>()

  /** @param regionCount how many regions have servers now */
  constructor(store: GlobalStore, clock: Clock, log: Logger, regionCount: () => number = () => 1) {
    this.#regionCount = regionCount
    this.#store = store
    this.#clock = clock
    this.#log = log
  }

  /** Undefined while no leader is known. */
  get leader(): string | undefined {
    return this.#leader === undefined ? undefined : this.#regionOf.get(this.#leader)
  }

  get regions(): readonly string[] {
    return [...this.#regionOf.values()]
  }

  /** How long each voter took to answer the last {@link refresh}, by region. A voter that did not answer is absent. */
  get roundTripsMs(): ReadonlyMap<string, number> {
    return this.#roundTripsMs
  }

  /**
   * Calls `listener`, which must not throw, when the leader of G has changed. Returns a function that stops the calls.
   */
  readonly onLeaderChange = (listener: () => void): (() => void) => {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  #seen(leader: string | undefined): void {
    this.#leader = leader
    if (leader === undefined || leader === this.#lastLeader) return
    const isAnother = this.#lastLeader !== undefined
    this.#lastLeader = leader
    if (isAnother) for (const listener of this.#listeners) listener()
  }

  #isRefreshDue(refreshedMs: number): boolean {
    const isGrowing = this.#regionOf.size < VOTERS_WANTED && this.#regionCount() > 1
    return this.#clock.nowMs() - refreshedMs > (isGrowing ? IDLE_EVERY_MS / 2 : MEMBERS_EVERY_MS)
  }

  #mayRest(askedMs: number, refreshedMs: number): boolean {
    if (this.#leader === undefined || this.#listeners.size > 0) return false
    const [nowMs, read] = [this.#clock.nowMs(), this.#store.lastRead]
    if (nowMs - askedMs < IDLE_EVERY_MS) return true
    // A term has one leader, and a linearizable read needs it.
    const isConfirmed = read !== undefined && read.raftTerm === this.#raftTerm && nowMs - read.askedMs < IDLE_EVERY_MS
    return isConfirmed && !this.#isRefreshDue(refreshedMs)
  }

  /** Asks the cluster again. @throws MeridianError UNAVAILABLE */
  async refresh(signal: AbortSignal): Promise<void> {
    const members = await this.#store.members(signal)
    this.#regionOf = new Map(
      members.flatMap(({ memberId, name, learner }) => {
        const region = voterRegion(name)
        return learner || region === undefined ? [] : [[memberId, region] as const]
      }),
    )
    this.#roundTripsMs = new Map(
      members.flatMap(({ memberId, roundTripMs }) => {
        const region = this.#regionOf.get(memberId)
        return region === undefined || roundTripMs === undefined ? [] : [[region, roundTripMs] as const]
      }),
    )
  }

  /** Runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    let refreshedMs = Number.NEGATIVE_INFINITY
    while (!signal.aborted) {
      const askedMs = this.#clock.nowMs()
      try {
        if (this.#isRefreshDue(refreshedMs)) {
          await this.refresh(signal)
          refreshedMs = this.#clock.nowMs()
        }
        const status = await this.#store.status(signal)
        this.#raftTerm = status.raftTerm
        this.#seen(status.leader)
      } catch (error) {
        if (signal.aborted) return
        this.#leader = undefined
        if (!isMeridianError(error)) throw error
        this.#log.debug({ err: error }, 'leader of the global tier not seen')
      }
      do await this.#clock.sleep(LEADER_EVERY_MS, signal).catch(() => {})
      while (!signal.aborted && this.#mayRest(askedMs, refreshedMs))
    }
  }
}
