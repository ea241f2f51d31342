import type { Clock, Logger } from '@meridian/loop'
import type { Store, StoreRecord } from '@meridian/store'
import { RecentMinimum } from '@meridian/tax'
import { INCARNATION_KEY, isMeridianError } from '@meridian/topology'
import type { ProvenStore } from '../start/proven-store.ts'
import { floorText } from './floor-text.ts'

const PROBE_EVERY_MS = 2000
/** The disk is measured at one of so many probes: that is all that an idle server writes. */
const DISK_EVERY = 4
/** This key never exists. */
const PROBE_KEY = '/probe'

export interface RegionalFloorOptions {
  /** The region's own tier. */
  readonly store: Store & Partial<Pick<ProvenStore, 'lastWrite'>>
  /** Writes once to the disk and waits until it is stored. Returns the time that this took, ms. */
  readonly fsync: () => Promise<number>
  readonly clock: Clock
  readonly log: Logger
  /** Called with the records that each read of the tier's incarnation returned. If it throws, the measuring ends. */
  readonly onRead?: (records: readonly StoreRecord[]) => void
}

/** A floor, ms, and how it was computed. Undefined before the first measurement. */
export interface Floor {
  readonly floorMs: number | undefined
  readonly reason: string
}

/**
 * The shortest possible time of a commit in the region's tier. It consists of two parts:
 * - The way to the leader, and from there to a majority and back. A linearizable read takes the same way.
 * - One fsync. It is measured on this server's disk, which stands for the disks of the tier's members.
 *
 * Both are measured every few seconds, and the smallest value of the last minute counts. A whole commit that was
 * faster than their sum counts instead: the probes were slow, or the members have faster disks.
 */
export class RegionalFloor {
  readonly #options: RegionalFloorOptions
  readonly #confirms = new RecentMinimum()
  readonly #fsyncs = new RecentMinimum()
  readonly #commits = new RecentMinimum()
  #answeredMs: number

  constructor(options: RegionalFloorOptions) {
    this.#options = options
    this.#answeredMs = options.clock.nowMs()
  }

  /**
   * Time since the tier last committed a write, ms. Reads do not count: a store that accepts no more writes still
   * answers them.
   */
  answerAgeMs(): number {
    const { clock, store } = this.#options
    return clock.nowMs() - Math.max(this.#answeredMs, store.lastWrite?.answeredMs ?? -Infinity)
  }

  /** Takes note of the time of one commit, ms. */
  committed(tookMs: number): void {
    this.#commits.record(this.#options.clock.nowMs(), tookMs)
  }

  /** The floor of `count` commits, one after the other. */
  commits(count: number): Floor {
    const nowMs = this.#options.clock.nowMs()
    const [confirmMs, fsyncMs] = [this.#confirms.least(nowMs), this.#fsyncs.least(nowMs)]
    if (confirmMs === undefined || fsyncMs === undefined) {
      return { floorMs: undefined, reason: 'the tier and the disk have not been measured yet' }
    }
    const commitMs = this.#commits.least(nowMs) ?? Infinity
    const one =
      commitMs < confirmMs + fsyncMs
        ? `fastest commit ${floorText(commitMs)}`
        : `confirmed read ${floorText(confirmMs)} + fsync ${floorText(fsyncMs)}`
    return {
      floorMs: count * Math.min(commitMs, confirmMs + fsyncMs),
      reason: count === 1 ? one : `${count} commits of: ${one}`,
    }
  }

  /** Runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { store, fsync, clock, log, onRead } = this.#options
    for (let probe = 0; !signal.aborted; probe++) {
      try {
        const begunMs = clock.nowMs()
        const { records } = await store.list(INCARNATION_KEY, { consistency: 'linearizable', signal })
        const confirmedMs = clock.nowMs()
        this.#confirms.record(confirmedMs, confirmedMs - begunMs)
        onRead?.(records)
        if (confirmedMs - (store.lastWrite?.answeredMs ?? -Infinity) >= PROBE_EVERY_MS) {
          // It goes through the log of a majority like any other write, and leaves nothing behind.
          await store.txn({ guards: [], operations: [{ kind: 'delete', key: PROBE_KEY }] }, signal)
          this.#answeredMs = clock.nowMs()
        }
      } catch (error) {
        if (signal.aborted) return
        if (!isMeridianError(error)) throw error
        log.debug({ err: error }, 'the regional tier was not measured')
      }
      try {
        if (probe % DISK_EVERY === 0) this.#fsyncs.record(clock.nowMs(), await fsync())
      } catch (error) {
        log.warn({ err: error }, 'the disk was not measured')
      }
      await clock.sleep(PROBE_EVERY_MS, signal).catch(() => {})
    }
  }
}
