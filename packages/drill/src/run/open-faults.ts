import type { Recorder } from '@meridian/history'
import type { Clock } from '@meridian/loop'
import type { RegionId } from '@meridian/topology'
import type { StartedFault } from '../faults/fault.ts'

/** A killed region has to start again in this time, ms. */
const END_MS_MAX = 300_000

export interface FaultOrder {
  readonly fault: string
  readonly says: string
  readonly region: RegionId
  readonly whole: boolean
  /** Undefined: until it is ended. */
  readonly forMs: number | undefined
}

interface OpenFault extends FaultOrder {
  readonly t0: number
  end(): Promise<void>
}

/** The faults of a drill that are in force. Each is recorded when it has ended. */
export class OpenFaults {
  /** Every region that a fault has hit so far. */
  readonly hit = new Set<RegionId>()
  readonly #open = new Set<OpenFault>()
  readonly #taken = new Set<string>()
  readonly #recorder: Recorder
  readonly #clock: Clock
  readonly #onFailure: (error: unknown) => void

  /** @param onFailure hears of a fault that ended early, or did not end when its time was over */
  constructor(recorder: Recorder, clock: Clock, onFailure: (error: unknown) => void) {
    this.#recorder = recorder
    this.#clock = clock
    this.#onFailure = onFailure
  }

  get isEmpty(): boolean {
    return this.#open.size === 0
  }

  /** Whether a fault takes the whole region away now. */
  isAway(region: string): boolean {
    return [...this.#open].some((each) => each.whole && each.region === region)
  }

  /** When the oldest fault began that is in force in the region now, ns. Undefined if none is. */
  hitSince(region: string): number | undefined {
    return [...this.#open].find((each) => each.region === region)?.t0
  }

  /** Whether a fault has taken the whole region away. Its clients need some time after the end. */
  wasAway(region: string): boolean {
    return this.#taken.has(region)
  }

  async start(order: FaultOrder, begin: () => Promise<StartedFault>): Promise<void> {
    const { forMs, ...told } = order
    this.hit.add(order.region)
    if (order.whole) this.#taken.add(order.region)
    const t0 = this.#recorder.now()
    const started = await begin()
    const { hit, note, lag, proof } = started
    const on = this.#recorder.now()
    const timer = new AbortController()
    const finish = async (): Promise<void> => {
      timer.abort(new Error('ended'))
      try {
        await started.end(AbortSignal.timeout(END_MS_MAX))
      } finally {
        this.#open.delete(open)
        this.#recorder.record({
          kind: 'drill.fault',
          ...told,
          t0,
          on,
          hit,
          note,
          ...(lag && { lag }),
          ...(proof && { proof }),
        })
      }
    }
    let ended: Promise<void> | undefined
    const open: OpenFault = { ...order, t0, end: () => (ended ??= finish()) }
    this.#open.add(open)
    void started.lapsed?.then((why) => ended ?? this.#onFailure(new Error(`${order.says} has ended early: ${why}`)))
    if (forMs === undefined) return
    this.#clock.sleep(forMs, timer.signal).then(
      () => open.end().catch(this.#onFailure),
      () => {},
    )
  }

  /** All at once, because one may need another to be over. @throws the first failure, after all were tried */
  async end(which: (fault: FaultOrder) => boolean = () => true): Promise<void> {
    const ended = await Promise.allSettled([...this.#open].filter(which).map((each) => each.end()))
    for (const each of ended) if (each.status === 'rejected') throw each.reason
  }
}
