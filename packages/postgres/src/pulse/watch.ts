import { InterruptibleSleep } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import type { InputName } from '../stored/sql/pulse-sql.ts'
import type { Pulse } from './pulse.ts'

const RECHECK_MS = 60_000

/**
 * - `settled`: nothing is left to do until an input changes.
 * - `found`: the watch has found a fault that its inputs must show. It runs again after its pause.
 * - `unfinished`: it runs again after its pause for any other reason, such as a failed query.
 */
export type Outcome = 'settled' | 'found' | 'unfinished'

/** A check or background job of the agent that needs to run only when something has changed. */
export interface Watch {
  /** What is watched, for messages. */
  readonly name: string
  /** The digests that cover all that `poll` reads in the agent's database. `agent/watches.int.test.ts` checks that. */
  readonly inputs: readonly InputName[]
  /** Returns all else that `poll` depends on, such as the state of a peer. It must read only memory. */
  readonly memory?: () => string | number | boolean | undefined
  /** Registers a function that starts a poll at once. */
  readonly subscribe?: (wake: () => void) => void
  /** The shortest pause after a poll of this duration. */
  readonly pauseMs: (tookMs: number) => number
  /** The first poll waits for one pause, so that a starting agent needs fewer connections at once. */
  readonly startsLater?: true
  /** After this time, the watch runs although nothing has changed. The default is a minute. */
  readonly recheckMs?: number
  /** A rejection ends the agent's session with its database. */
  readonly poll: (signal: AbortSignal) => Promise<Outcome>
}

/**
 * Runs one watch whenever its inputs have changed.
 *
 * A watch that depends on something outside its inputs would miss a fault in silence. So it also runs after `recheckMs`.
 * If it then finds a fault, and the next digests still show no change, the loop reports that and stops trusting them.
 */
export class WatchLoop {
  /** Set once the inputs have missed a change. */
  note: string | undefined
  readonly #watch: Watch
  readonly #pulse: Pulse
  readonly #clock: Clock
  readonly #log: Logger
  readonly #sleep: InterruptibleSleep
  #wakeCount = 0
  /** The version of the inputs for whose change the loop is waiting. */
  #awaited: string | undefined
  /** A fault that was found at this time, although the inputs had kept this version. */
  #unexplained: { readonly version: string; readonly atMs: number } | undefined

  constructor(watch: Watch, pulse: Pulse, clock: Clock, log: Logger) {
    this.#watch = watch
    this.#pulse = pulse
    this.#clock = clock
    this.#log = log
    this.#sleep = new InterruptibleSleep(clock)
    pulse.onReading(() => this.#onReading())
    watch.subscribe?.(() => {
      this.#wakeCount += 1
      this.#sleep.interrupt()
    })
  }

  get #version(): string {
    return `${this.#pulse.versionOf(this.#watch.inputs)} ${this.#wakeCount} ${this.#watch.memory?.()}`
  }

  async run(signal: AbortSignal): Promise<void> {
    const { poll, pauseMs, startsLater, recheckMs = RECHECK_MS } = this.#watch
    if (startsLater) await this.#sleep.wait(pauseMs(0), signal)
    for (let settled: string | undefined; ;) {
      // The version is taken first, so that a change during the poll causes another poll.
      const [version, begunMs] = [this.#version, this.#clock.nowMs()]
      const outcome = await poll(signal)
      const endedMs = this.#clock.nowMs()
      if (outcome === 'found' && version === settled) this.#unexplained = { version, atMs: endedMs }
      settled = outcome === 'settled' ? version : undefined
      await this.#sleep.wait(pauseMs(endedMs - begunMs), signal)
      if (this.#version !== settled || this.note !== undefined) continue
      this.#awaited = settled
      await this.#sleep.wait(Math.max(0, endedMs + recheckMs - this.#clock.nowMs()), signal)
      this.#awaited = undefined
    }
  }

  #onReading(): void {
    const { name, inputs } = this.#watch
    if (this.#unexplained !== undefined && this.#pulse.hasReadSince(inputs, this.#unexplained.atMs)) {
      if (this.#unexplained.version === this.#version && this.note === undefined) {
        this.note = `the agent has noticed a change of ${name} late, and now checks them all the time. Report this as a bug in Meridian`
        this.#log.error({ watch: name, inputs }, 'the digests have missed a change')
      }
      this.#unexplained = undefined
    }
    if (this.#awaited !== undefined && (this.#awaited !== this.#version || this.note !== undefined))
      this.#sleep.interrupt()
  }
}
