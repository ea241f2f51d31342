// A client can send thousands of different statements at once, and each of them has to be parsed. So a session takes messages only
// for a short time, and continues after the other sessions have had their turn.

const SLICE_MS = 10
/** A session may always take this much, so an ordinary batch is never split. */
const FREE_BYTES = 4 * 1024
/** What a message costs besides its size, bytes. */
const MESSAGE_BYTES = 32

/** Limits the time for which one session keeps the event loop. */
export class TimeSlice {
  readonly #resume: () => void
  #bytes = 0
  #startMs: number | undefined
  #isOver = false

  /** @param resume is called in the next turn of the event loop after a slice has run out */
  constructor(resume: () => void) {
    this.#resume = resume
  }

  /** Whether the session must wait for `resume` before it takes another message. */
  get isOver(): boolean {
    return this.#isOver
  }

  /** Counts a message that the session has taken. */
  count(size: number): void {
    this.#bytes += MESSAGE_BYTES + size
    if (this.#bytes <= FREE_BYTES) return
    if (this.#startMs === undefined) {
      this.#startMs = performance.now()
      setImmediate(() => this.#renew())
    } else this.#isOver = this.#bytes > 2 * FREE_BYTES && performance.now() - this.#startMs > SLICE_MS
  }

  #renew(): void {
    const wasOver = this.#isOver
    this.#bytes = 0
    this.#startMs = undefined
    this.#isOver = false
    if (wasOver) this.#resume()
  }
}
