import type { HybridClock } from '@meridian/hlc'
import { LinkedAbort, withTimeLimit } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { resetStamp } from '@meridian/store'
import type { StampedStore } from '@meridian/store'
import type { ClockVote, Voter } from './clock-vote.ts'

/** Pause between two comparisons with the other servers while something is wrong, and while all is well, ms. */
const [LOOK_EVERY_MS, COMPARE_EVERY_MS] = [1000, 10_000]
/** Longest time for the reset of one tier, ms. */
const RESET_MS_MAX = 3000

type Campaign = (signal: AbortSignal) => Promise<void>

export interface ClockKeeperOptions {
  readonly vote: ClockVote
  readonly hlc: HybridClock
  readonly tiers: Readonly<Record<string, StampedStore>>
  /** The wall clock of another server, ms. Rejects if it does not answer soon. */
  readonly ask: (server: Voter, signal: AbortSignal) => Promise<number>
  readonly clock: Clock
  readonly wallMs: () => number
  readonly log: Logger
}

/**
 * Compares the wall clock with those of the other servers. If most of them confirm it, it gives up what a wrong clock
 * has left behind: the last stamp of a tier, and the stamps and the ceiling of this server.
 */
export class ClockKeeper {
  readonly #options: ClockKeeperOptions
  /** Each ends a campaign if this server should not lead. */
  readonly #checks = new Set<() => void>()
  #isRewinding = false
  #wasDoubted = false
  #repairing: Promise<void> | undefined

  constructor(options: ClockKeeperOptions) {
    this.#options = options
  }

  /** Why this server must not issue stamps; undefined if it may. */
  doubt(): string | undefined {
    return this.#options.vote.doubt() ?? (this.#isRewinding ? 'it returns from a wrong time' : undefined)
  }

  /** Runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options
    let comparedMs = -Infinity
    while (!signal.aborted) {
      if (clock.nowMs() - comparedMs >= COMPARE_EVERY_MS || !this.#isSettled()) {
        comparedMs = clock.nowMs()
        await this.#look(signal)
      }
      // After a suspend of the machine, the old readings would cost a right clock its roles.
      this.#heed()
      await clock.sleep(LOOK_EVERY_MS, signal).catch(() => {})
    }
  }

  /** For the start: resolves when the clock is confirmed, or when every other server had its chance to object. */
  async settle(signal: AbortSignal): Promise<void> {
    if (!this.#isSettled()) await this.#look(signal)
  }

  /** The same campaign, but not while the clock is in doubt: a leader that issues no stamps would block all others. */
  unlessDoubted(campaign: Campaign): Campaign {
    return this.#unless(() => this.#options.vote.doubt() !== undefined, campaign)
  }

  /** For a role that the region needs also without stamps. It is left only to a server with a better clock. */
  unlessSiblingIsBetter(campaign: Campaign): Campaign {
    const { vote } = this.#options
    return this.#unless(() => vote.doubt() !== undefined && vote.hasTrustedSibling(), campaign)
  }

  #unless(isUnfit: () => boolean, campaign: Campaign): Campaign {
    return async (signal) => {
      while (!signal.aborted) {
        if (isUnfit()) {
          await this.#options.clock.sleep(LOOK_EVERY_MS, signal).catch(() => {})
          continue
        }
        const unfit = new AbortController()
        using either = new LinkedAbort(signal, unfit.signal)
        const check = (): void => {
          if (isUnfit()) unfit.abort()
        }
        this.#checks.add(check)
        try {
          await campaign(either.signal)
          if (!unfit.signal.aborted) return
        } catch (error) {
          if (!unfit.signal.aborted) throw error
        } finally {
          this.#checks.delete(check)
        }
      }
    }
  }

  #heed(): void {
    const { vote, log } = this.#options
    const why = vote.doubt()
    if (why !== undefined && !this.#wasDoubted) log.error({ why }, 'wrong clock: this server commits no changes')
    if (why === undefined && this.#wasDoubted) log.info({}, 'the clock is not in doubt any more')
    this.#wasDoubted = why !== undefined
    for (const check of this.#checks) check()
  }

  #isSettled(): boolean {
    const { vote, hlc } = this.#options
    return vote.isConfirmed() && !hlc.isFarAhead() && this.#tiersAhead().length === 0
  }

  #tiersAhead(): readonly (readonly [string, StampedStore])[] {
    const { tiers, hlc } = this.#options
    return Object.entries(tiers).filter(([, { lastStamp }]) => lastStamp !== undefined && hlc.isFarAhead(lastStamp))
  }

  /** Only new readings allow a repair: the other clocks may have been set forward since the last ones. */
  async #look(signal: AbortSignal): Promise<void> {
    const { vote, clock } = this.#options
    const begunMs = clock.nowMs()
    const isConfirmed = (): boolean => vote.isConfirmed(begunMs)
    const confirmed = Promise.withResolvers<void>()
    const asked = vote.others.map(async (server) => {
      await this.#read(server, signal)
      if (isConfirmed()) confirmed.resolve()
    })
    await Promise.race([confirmed.promise, Promise.all(asked)])
    if (signal.aborted || !isConfirmed()) return
    this.#repairing ??= this.#repair(isConfirmed, signal).finally(() => {
      this.#repairing = undefined
    })
    await this.#repairing
  }

  async #read(server: Voter, signal: AbortSignal): Promise<void> {
    const { vote, ask, clock, log } = this.#options
    const sentMs = clock.nowMs()
    try {
      const wallMs = await ask(server, signal)
      const errorMs = (clock.nowMs() - sentMs) / 2
      vote.record({ ...server, wallMs, atMs: sentMs + errorMs, errorMs })
    } catch (error) {
      log.debug({ err: error, server: server.address }, 'clock not compared')
    }
  }

  /** @param isConfirmed asked at each step, because the clock may jump between two */
  async #repair(isConfirmed: () => boolean, signal: AbortSignal): Promise<void> {
    const { hlc, clock, wallMs, log } = this.#options
    const confirmedMs = (): number | undefined => (isConfirmed() ? wallMs() : undefined)
    for (const [tier, store] of this.#tiersAhead()) {
      try {
        const stamp = await withTimeLimit(
          clock,
          RESET_MS_MAX,
          (late) => resetStamp(store, hlc, confirmedMs, late),
          signal,
        )
        if (stamp !== undefined) log.warn({ tier, stamp }, 'the last stamp came from a wrong clock, and was reset')
      } catch (error) {
        log.warn({ err: error, tier }, 'the last stamp came from a wrong clock, and was not reset yet')
      }
    }
    if (!hlc.isFarAhead() || !isConfirmed()) return
    this.#isRewinding = true
    try {
      await hlc.rewind()
      log.warn({}, 'stamps from a wrong clock were given up')
      await clock.sleep(hlc.maxOffsetMs, signal).catch(() => {})
    } catch (error) {
      log.warn({ err: error }, 'stamps from a wrong clock were not given up yet')
    } finally {
      this.#isRewinding = false
    }
  }
}
