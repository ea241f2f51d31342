import { CLOCK_GUARD_START, cleared, disagreement, step } from './clock-guard.ts'
import type { BootClock } from './boot-clock.ts'
import type { ClockGuard, ClockSample, ClockSuspect, ClockStatus } from './clock-guard.ts'
import type { PhysicalClock } from './physical-clock.ts'

/** Time between two samples of the clocks. */
export const CLOCK_SAMPLE_MS = 100

/** If reading the clocks took longer, the sample is repeated: its values are not from the same moment. */
const READ_MS_MAX = 20
const READS_MAX = 3

/** The clock that leases use; the `Clock` of `@meridian/loop` fits. */
export type MonotonicClock = {
  nowMs(): number
  sleep(ms: number, signal?: AbortSignal): Promise<void>
}

export type ClockGuardLoopOptions = {
  readonly clock: MonotonicClock
  readonly physical: PhysicalClock
  /** Default: none. A suspend is then noticed only by the wall clock. */
  readonly boot?: BootClock
  /**
   * Called synchronously at each jump, also while already suspect. It must drop the leases, stop stamping and renew
   * through consensus. It must not throw.
   */
  readonly onSuspect: (status: ClockSuspect) => void
}

/**
 * Samples the clocks of this process and tells its owner when they disagree. At each jump, the owner drops every lease
 * and stops stamping. It ignores each lease grant that was requested before the jump. It renews through consensus and
 * then calls `cleared`.
 *
 * A jump between two samples stays unnoticed for up to 100 ms, or for as long as the event loop is busy. To avoid this,
 * call `look` right before you rely on a clock.
 */
export class ClockGuardLoop {
  readonly #options: ClockGuardLoopOptions
  #guard: ClockGuard = CLOCK_GUARD_START

  constructor(options: ClockGuardLoopOptions) {
    this.#options = options
    this.sample()
  }

  get status(): ClockStatus {
    return this.#guard.status
  }

  /** Number of jumps so far. Read it when you send the request that renews this process, and pass it to `cleared`. */
  get jumps(): number {
    return this.#guard.jumps
  }

  /** The wall clock for stamping. Each reading calls `look` first. */
  get physical(): PhysicalClock {
    return {
      nowMs: () => {
        this.look()
        return this.#options.physical.nowMs()
      },
    }
  }

  /** Samples until the signal aborts, then rejects with its reason. */
  async run(signal: AbortSignal): Promise<void> {
    for (;;) {
      await this.#options.clock.sleep(CLOCK_SAMPLE_MS, signal)
      this.sample()
    }
  }

  /** Takes one sample of all clocks. */
  sample(): ClockStatus {
    const sample = this.#read(this.#options.boot)
    return sample === undefined ? this.status : this.#take(sample)
  }

  /** Compares wall and monotonic clock with the last sample, at the cost of reading them. */
  look(): ClockStatus {
    const sample = this.#read(undefined)
    if (sample === undefined || disagreement(this.#guard.window.slice(-1), sample) === undefined) return this.status
    return this.#take(sample)
  }

  /**
   * A request that was sent at `jumps` has been answered through consensus. Returns false if the clocks jumped again
   * since then. The answer then proves nothing, and the process stays suspect.
   */
  cleared(jumps: number): boolean {
    this.#guard = cleared(this.#guard, jumps)
    return this.#guard.status.kind === 'quiet'
  }

  #take(sample: ClockSample): ClockStatus {
    const before = this.#guard.jumps
    const [guard, status] = step(this.#guard, sample)
    this.#guard = guard
    if (status.kind === 'suspect' && guard.jumps > before) this.#options.onSuspect(status)
    return status
  }

  /**
   * Undefined if the process was interrupted in each attempt. The next sample is compared with the same old samples, so
   * a jump is noticed later but not missed.
   */
  #read(boot: BootClock | undefined): ClockSample | undefined {
    const { clock, physical } = this.#options
    for (let reads = 0; reads < READS_MAX; reads++) {
      const monotonicMs = clock.nowMs()
      const sample = { wallMs: physical.nowMs(), monotonicMs, bootMs: boot?.nowMs() }
      if (clock.nowMs() - monotonicMs <= READ_MS_MAX) return sample
    }
    return undefined
  }
}
