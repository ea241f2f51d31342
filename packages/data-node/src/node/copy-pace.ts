/** Copies may make the median write this much slower. The median of few writes varies by a fifth, also without copies. */
const SLOWDOWN_MAX = 1.4
/** Copies begin with this multiple of the least rate. */
const FIRST = 4
/** The pace is decided again after this many writes, and not more often than this, ms. */
const WRITES_MIN = 16
const WINDOW_MS_MIN = 1000
const WRITES_KEPT_MAX = 1024
/** A node that has fewer writes in this time, ms, counts as idle. */
const IDLE_MS = 10_000
/** Writes count as undisturbed from this time after the last part on, ms. Other nodes may still be copying. */
const CALM_AFTER_MS = 10_000

/**
 * Finds the rate at which a node can copy shards without slowing its writes down. It compares the median write with that from before
 * the copies. If it is slower, the rate is at least halved. Otherwise it grows by a quarter, if at least half of it was used.
 */
export class CopyPace {
  readonly #least: () => number
  #rate = Infinity
  /** The median write without copies, ms. */
  #calmMs: number | undefined
  #window = { sinceMs: -Infinity, tookMs: [] as number[], bytes: 0 }
  #decidedMs = -Infinity
  #copiedMs = -Infinity

  /** @param least bytes per second below which the rate never falls, so that every repair ends in time. Asked once for each decision */
  constructor(least: () => number) {
    this.#least = least
  }

  /** Bytes per second. Infinity: writes set no limit. */
  rateAt(nowMs: number): number {
    return nowMs - this.#decidedMs > IDLE_MS ? Infinity : this.#rate
  }

  /** A part of a copy is sent or received at `atMs`. */
  copies(bytes: number, atMs: number): void {
    this.#window.bytes += bytes
    this.#copiedMs = Math.max(this.#copiedMs, atMs)
  }

  /** A write was committed, `tookMs` after it arrived. */
  wrote(tookMs: number, nowMs: number): void {
    if (nowMs - this.#window.sinceMs > IDLE_MS) this.#window = { sinceMs: nowMs, tookMs: [], bytes: 0 }
    const { sinceMs, tookMs: all, bytes } = this.#window
    if (all.length < WRITES_KEPT_MAX) all.push(tookMs)
    if (all.length < WRITES_MIN || nowMs - sinceMs < WINDOW_MS_MIN) return
    this.#window = { sinceMs: nowMs, tookMs: [], bytes: 0 }
    this.#decidedMs = nowMs
    const medianMs = all.toSorted((a, b) => a - b)[all.length >> 1] ?? 0
    const calmMs = (this.#calmMs ??= medianMs)
    const least = this.#least()
    if (this.#rate === Infinity) this.#rate = FIRST * least
    if (sinceMs - this.#copiedMs > CALM_AFTER_MS) {
      this.#calmMs = calmMs + (medianMs - calmMs) / 8
      this.#rate = FIRST * least
      return
    }
    // Writes that stay slow at the least rate have another cause, such as more clients. After some minutes they count as normal.
    if (this.#rate <= least) this.#calmMs = calmMs + (medianMs - calmMs) / 512
    const reached = Math.min(this.#rate, (1000 * bytes) / (nowMs - sinceMs))
    if (medianMs > SLOWDOWN_MAX * calmMs) this.#rate = reached / Math.max(2, medianMs / calmMs)
    // Fast writes say nothing about a rate that was not used. It would grow without limit, and the next copies would use it all.
    else if (2 * reached >= this.#rate) this.#rate *= 1.25
    this.#rate = Math.max(least, this.#rate)
  }
}
