import { setTimeout as sleepFor } from 'node:timers/promises'
import { CEILING_AHEAD_MS, CEILING_WINDOW_MS } from './ceiling.ts'
import { ClockBehindError, ClockSuspectError, StampRefusedError } from './errors.ts'
import { COUNTER_MAX, WALL_MS_MAX, ZERO_TIMESTAMP, assertNumbers, isWallMs, isWriterOrigin } from './timestamp.ts'
import type { CeilingStore } from './ceiling.ts'
import type { HeldBy } from './errors.ts'
import type { PhysicalClock } from './physical-clock.ts'
import type { Timestamp } from './timestamp.ts'

/** Largest accepted lead of a stamp over the local physical clock, for stamps of peers and for this clock's own. */
export const MAX_OFFSET_MS_DEFAULT = 500

/** A stamp that leads by more than this, beyond the maximum offset, is given up. A smaller lead is waited out. */
const FAR_AHEAD_MS = 30_000

/** Waiting for the ceiling takes one sleep. More are needed only if timers fire early or the clock is being slewed. */
const OPEN_SLEEPS_MAX = 64

export type HybridClockOptions = {
  /** Writer id, `[a-z0-9-]{1,32}` and not `-`. Two running clocks with the same origin may issue equal stamps. */
  readonly origin: string
  readonly physical: PhysicalClock
  /**
   * Integer milliseconds, default 500. With a ceiling, it must be above `CEILING_WINDOW_MS`. All processes need the
   * same value.
   */
  readonly maxOffsetMs?: number
  /** Without it, stamps can repeat after a restart if the wall clock was set back. */
  readonly ceiling?: CeilingStore
  /** All issued stamps will be greater than this one, for example the last stamp committed in the tier. */
  readonly last?: Timestamp
  readonly tap?: ClockTap
  /** Asked before each stamp: why the physical clock may be wrong. While it names a reason, the clock is suspended. */
  readonly doubt?: () => string | undefined
  /** Right after a jump: resolves when stamps are issued again, or it is no use to wait longer. Otherwise undefined. */
  readonly recovery?: (signal: AbortSignal) => Promise<void> | undefined
}

/** Called at each step of a clock, so that a checker can verify it. Must not throw. */
export interface ClockTap {
  issued(stamp: Timestamp, physicalMs: number): void
  /** A stamp above `last` arrived from elsewhere. For `refused` see `receive`, for `held` see `observeCommitted`. */
  observed(theirs: Timestamp, outcome: 'merged' | 'held' | 'refused', physicalMs: number): void
}

export type OpenOptions = HybridClockOptions & {
  /** Default: a timer. */
  readonly sleep?: (ms: number) => Promise<void>
  /** Checked between sleeps. */
  readonly signal?: AbortSignal
}

/** The functions of a clock that messages need: one for the sender, one for the receiver. */
export type MessageClock = Pick<HybridClock, 'last' | 'receive'>

/**
 * Hybrid logical clock (Kulkarni et al., 2014) with a bounded lead and a stored ceiling.
 *
 * Every issued stamp is greater than all stamps that the clock issued, received or observed before (I29). It is at most
 * `maxOffsetMs` ahead of the physical clock at that moment. With a ceiling, it is greater than all stamps of earlier
 * processes with the same origin (I30). If these rules conflict, the clock throws an error and keeps its state. It
 * never breaks one rule to keep another. The only exception is for stamps that are far ahead: see `rewind`.
 *
 * NOT promised: that a greater stamp happened later, or that equal wall parts mean the same moment.
 */
export class HybridClock {
  readonly origin: string
  readonly recovery: HybridClockOptions['recovery']
  readonly #physical: PhysicalClock
  readonly #store: CeilingStore | undefined
  readonly #tap: ClockTap | undefined
  readonly #doubt: HybridClockOptions['doubt']
  #maxOffsetMs: number
  /** The ceiling found at the start. Used only to explain why the clock must wait. */
  readonly #startCeilingMs: number

  /**
   * Greatest (wall, counter) issued or merged. Invariant: `#lastMs` was at most `maxOffsetMs` ahead when it was set.
   */
  #lastMs = 0
  #lastCounter = 0
  /** Greatest committed stamp that was too far ahead to be merged. It counts only while it is above last. */
  #aheadMs = 0
  #aheadCounter = 0
  /** Invariant: no issued stamp has a wall part above this, and the value is stored (Infinity without a store). */
  #ceilingMs: number
  #waitForDisk: PromiseWithResolvers<void> | undefined
  /** False for a clock that only passes stamps on. */
  #hasIssued = false
  /** Set while a raise in the background runs. */
  #raising: Promise<void> | undefined
  /** Why the clock may not issue stamps now; undefined if it may. */
  #suspendedFor: string | undefined

  /**
   * Starts above the stored ceiling without waiting. Until the physical clock has passed the ceiling, stamps are ahead
   * by up to the window, or are refused. `open` waits instead. Throws `RangeError` on bad options, and the errors of
   * `ceiling.load`.
   */
  constructor(options: HybridClockOptions) {
    const { origin, physical, maxOffsetMs = MAX_OFFSET_MS_DEFAULT, ceiling, last = ZERO_TIMESTAMP, tap } = options
    if (!isWriterOrigin(origin)) throw new RangeError(`not an origin: ${JSON.stringify(origin)}`)
    assertNumbers(last)
    this.origin = origin
    this.#maxOffsetMs = checkedOffset(maxOffsetMs, ceiling)
    this.#physical = physical
    this.#store = ceiling
    this.#tap = tap
    this.#doubt = options.doubt
    this.recovery = options.recovery
    this.#startCeilingMs = ceiling?.load() ?? 0
    if (!isWallMs(this.#startCeilingMs))
      throw new RangeError(`the stored ceiling is not a valid time: ${this.#startCeilingMs}`)
    this.#ceilingMs = ceiling === undefined ? Number.POSITIVE_INFINITY : this.#startCeilingMs
    if (this.#startCeilingMs > 0) this.#merge(this.#startCeilingMs, COUNTER_MAX)
    this.#merge(last.wallMs, last.counter)
  }

  /**
   * Creates a clock after the physical clock has passed the stored ceiling. If the ceiling is more than `maxOffsetMs`
   * ahead, it throws `ClockBehindError` (held by `ceiling`) at once. A ceiling is never stored that far ahead, so the
   * wall clock was set back, and the wait could be long. Also throws this error if the physical clock does not move.
   */
  static async open(options: OpenOptions): Promise<HybridClock> {
    const { sleep = async (ms: number) => sleepFor(ms), signal, ...clockOptions } = options
    const clock = new HybridClock(clockOptions)
    const ceilingMs = clock.#startCeilingMs
    for (let sleeps = 0; ; sleeps++) {
      signal?.throwIfAborted()
      const physicalMs = clock.#physicalMs()
      if (physicalMs > ceilingMs || clock.#store === undefined) return clock
      if (ceilingMs - physicalMs > clock.#maxOffsetMs || sleeps === OPEN_SLEEPS_MAX) {
        throw new ClockBehindError('ceiling', ceilingMs, physicalMs, clock.#maxOffsetMs)
      }
      // oxlint-disable-next-line no-await-in-loop
      await sleep(ceilingMs - physicalMs + 1)
    }
  }

  /** Greatest stamp issued or merged so far, with this clock's origin. Does not advance the clock. */
  get last(): Timestamp {
    return { wallMs: this.#lastMs, counter: this.#lastCounter, origin: this.origin }
  }

  get maxOffsetMs(): number {
    return this.#maxOffsetMs
  }

  /**
   * Changes the maximum offset. If the last stamp is outside a smaller one, the clock issues no stamps until it is inside.
   *
   * @throws RangeError as for the option
   */
  changeMaxOffset(maxOffsetMs: number): void {
    this.#maxOffsetMs = checkedOffset(maxOffsetMs, this.#store)
  }

  /**
   * Send rule: returns a stamp for a local event or for a message. Throws `ClockBehindError`, `ClockSuspectError` while
   * suspended, or the errors of `ceiling.save`. No stamp was issued then, and the call may be repeated.
   */
  now(): Timestamp {
    return this.#issue(this.#physicalMs())
  }

  /**
   * Why `now` would refuse at this moment; undefined if it would not. Changes nothing.
   *
   * @param above a committed stamp that the new one would have to exceed
   */
  refusal(above: Timestamp = ZERO_TIMESTAMP): StampRefusedError | undefined {
    const physicalMs = this.#physicalMs()
    const suspicion = this.#suspicion()
    if (suspicion !== undefined) return new ClockSuspectError(suspicion)
    const ownMs = Math.max(this.#lastMs, this.#aheadMs)
    const floorMs = Math.max(ownMs, above.wallMs)
    if (floorMs - physicalMs <= this.#maxOffsetMs) return undefined
    return new ClockBehindError(floorMs > ownMs ? 'committed' : this.#heldBy(), floorMs, physicalMs, this.#maxOffsetMs)
  }

  /** Whether a stamp is too far ahead to wait for it. Default: the greatest stamp that this clock has to exceed. */
  isFarAhead(stamp?: Timestamp): boolean {
    const wallMs = stamp?.wallMs ?? Math.max(this.#lastMs, this.#aheadMs)
    return wallMs - this.#physicalMs() > this.#maxOffsetMs + FAR_AHEAD_MS
  }

  /**
   * Gives up the stamps and the ceiling that are far ahead: later stamps are below them. Call it only with proof that the
   * physical clock is right. Stamps that arrived meanwhile were not merged. To stay above them, issue no stamp for
   * `maxOffsetMs`.
   *
   * @throws the errors of `ceiling.reset`; the clock is then unchanged
   */
  async rewind(): Promise<void> {
    await this.#raising?.catch(() => {})
    if (!this.isFarAhead()) return
    const physicalMs = this.#physicalMs()
    if (this.isFarAhead(this.last)) {
      if (this.#store !== undefined) {
        this.#store.reset?.(physicalMs + this.#maxOffsetMs)
        this.#ceilingMs = physicalMs + this.#maxOffsetMs
      }
      this.#lastMs = physicalMs
      this.#lastCounter = 0
    }
    this.#aheadMs = 0
    this.#aheadCounter = 0
  }

  /**
   * Receive rule: later stamps are greater than `remote`, which came with a message or a record. Returns false and
   * changes nothing if `remote` is more than `maxOffsetMs` ahead of the physical clock. SPEC.md says what then
   * happens to the message.
   */
  receive(remote: Timestamp): boolean {
    assertNumbers(remote)
    const { wallMs, counter } = remote
    if (!exceeds(wallMs, counter, this.#lastMs, this.#lastCounter) && !this.#passesOnInVain(wallMs)) return true
    const physicalMs = this.#physicalMs()
    const merged = wallMs - physicalMs <= this.#maxOffsetMs
    if (merged) {
      this.#lastMs = wallMs
      this.#lastCounter = counter
    }
    this.#tap?.observed(remote, merged ? 'merged' : 'refused', physicalMs)
    return merged
  }

  /**
   * Merges a stamp that is already committed. It cannot be refused: its state must be applied, whatever this returns.
   * `merged`: later stamps are greater. `held`: the stamp is too far ahead. The clock remembers it and issues no stamps
   * until the physical clock is within `maxOffsetMs` of it. After that, later stamps are greater.
   *
   * A held stamp is only in memory. So at its start, the owner of the clock must observe the tier's last stamp.
   */
  observeCommitted(committed: Timestamp): 'merged' | 'held' {
    assertNumbers(committed)
    const { wallMs, counter } = committed
    const physicalMs = this.#physicalMs()
    if (wallMs - physicalMs <= this.#maxOffsetMs) {
      this.#merge(wallMs, counter)
      this.#tap?.observed(committed, 'merged', physicalMs)
      return 'merged'
    }
    this.#tap?.observed(committed, 'held', physicalMs)
    if (exceeds(wallMs, counter, this.#aheadMs, this.#aheadCounter)) {
      this.#aheadMs = wallMs
      this.#aheadCounter = counter
    }
    return 'held'
  }

  /**
   * Issues no stamps until `resume`, because the physical clock may be wrong, for example after a jump. Committed
   * stamps are still observed. A repeated call replaces the reason.
   */
  suspend(reason: string): void {
    this.#suspendedFor = reason
  }

  /** Ends the suspension, if there is one. */
  resume(): void {
    this.#suspendedFor = undefined
  }

  get suspended(): boolean {
    return this.#suspendedFor !== undefined
  }

  /**
   * Raises the stored ceiling early, without blocking the event loop, so that the next stamp need not raise it.
   * Correctness does not depend on this: if the ceiling is too low, a stamp raises it synchronously. A second call
   * during a raise returns the same promise. While suspended, it does nothing, because the time is in doubt.
   *
   * @throws the errors of `ceiling.saveAhead`; the ceiling then counts as not raised
   */
  async raiseCeiling(): Promise<void> {
    const store = this.#store
    if (store === undefined) return
    this.#raising ??= this.#raiseAhead(store).finally(() => {
      this.#raising = undefined
    })
    await this.#raising
  }

  /** Resolves when a stamp next has to raise the ceiling itself. */
  nextWaitForDisk(): Promise<void> {
    return (this.#waitForDisk ??= Promise.withResolvers()).promise
  }

  async #raiseAhead(store: CeilingStore): Promise<void> {
    const physicalMs = this.#physicalMs()
    // Check after the clock was read, as in `#issue`.
    if (this.#suspicion() !== undefined) return
    // If this clock is ahead, its next stamps start from its last stamp. The ceiling must be ahead of that.
    const fromMs = Math.max(physicalMs, this.#lastMs)
    const ceilingMs = Math.min(fromMs + CEILING_AHEAD_MS, physicalMs + this.#maxOffsetMs, WALL_MS_MAX)
    if (ceilingMs <= this.#ceilingMs) return
    await store.saveAhead(ceilingMs)
    // A stamp may have raised it further in the meantime.
    this.#ceilingMs = Math.max(this.#ceilingMs, ceilingMs)
  }

  #suspicion(): string | undefined {
    return this.#doubt?.() ?? this.#suspendedFor
  }

  /**
   * A clock that only passes stamps on may have merged one while its own physical clock was far ahead. Nobody accepts
   * that stamp, and it would hide all others. So a received stamp replaces it.
   */
  #passesOnInVain(receivedMs: number): boolean {
    if (this.#hasIssued || this.#store !== undefined) return false
    return this.#lastMs - receivedMs > FAR_AHEAD_MS && this.isFarAhead(this.last)
  }

  #merge(wallMs: number, counter: number): void {
    if (!exceeds(wallMs, counter, this.#lastMs, this.#lastCounter)) return
    this.#lastMs = wallMs
    this.#lastCounter = counter
  }

  /**
   * The only place that creates stamps: take the maximum of last and ahead, then add one step. A throw changes no
   * state.
   */
  #issue(physicalMs: number): Timestamp {
    // Check after the physical clock was read: this reading may have found a jump.
    const suspicion = this.#suspicion()
    if (suspicion !== undefined) throw new ClockSuspectError(suspicion)
    let wallMs = this.#lastMs
    let counter = this.#lastCounter
    if (exceeds(this.#aheadMs, this.#aheadCounter, wallMs, counter)) {
      wallMs = this.#aheadMs
      counter = this.#aheadCounter
    }
    if (physicalMs > wallMs) {
      wallMs = physicalMs
      counter = 0
    } else if (counter < COUNTER_MAX) {
      counter++
    } else {
      // A full counter adds one to the wall part, but only up to the maximum offset.
      wallMs++
      counter = 0
    }
    if (wallMs - physicalMs > this.#maxOffsetMs) {
      throw new ClockBehindError(this.#heldBy(), wallMs, physicalMs, this.#maxOffsetMs)
    }
    if (wallMs > WALL_MS_MAX) throw new RangeError('the 48 bits of wall time are used up')
    if (wallMs > this.#ceilingMs) this.#raiseCeiling(wallMs, physicalMs)
    this.#lastMs = wallMs
    this.#lastCounter = counter
    this.#hasIssued = true
    const stamp = { wallMs, counter, origin: this.origin }
    this.#tap?.issued(stamp, physicalMs)
    return stamp
  }

  /**
   * The ceiling is never more than `maxOffsetMs` ahead of the physical clock. Otherwise, after a quick restart, a lead
   * of a peer would look like a clock that was set back. The cost: if the lead is close to the maximum, one save covers
   * less than the window.
   */
  #raiseCeiling(wallMs: number, physicalMs: number): void {
    const ceilingMs = Math.min(wallMs + CEILING_WINDOW_MS, physicalMs + this.#maxOffsetMs, WALL_MS_MAX)
    this.#waitForDisk?.resolve()
    this.#waitForDisk = undefined
    this.#store?.save(ceilingMs)
    this.#ceilingMs = ceilingMs
  }

  #heldBy(): HeldBy {
    if (exceeds(this.#aheadMs, this.#aheadCounter, this.#lastMs, this.#lastCounter)) return 'committed'
    return this.#startCeilingMs > 0 && this.#lastMs === this.#startCeilingMs ? 'ceiling' : 'own'
  }

  #physicalMs(): number {
    const physicalMs = Math.floor(this.#physical.nowMs())
    if (physicalMs >= 0 && physicalMs <= WALL_MS_MAX) return physicalMs
    throw new RangeError(`the physical clock returned an invalid time: ${physicalMs}`)
  }
}

function exceeds(aMs: number, aCounter: number, bMs: number, bCounter: number): boolean {
  return aMs > bMs || (aMs === bMs && aCounter > bCounter)
}

function checkedOffset(maxOffsetMs: number, ceiling: CeilingStore | undefined): number {
  const leastMs = ceiling === undefined ? 0 : CEILING_WINDOW_MS + 1
  if (isWallMs(maxOffsetMs) && maxOffsetMs >= leastMs) return maxOffsetMs
  throw new RangeError(`maxOffsetMs must be an integer of at least ${leastMs}: ${maxOffsetMs}`)
}
