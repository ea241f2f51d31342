/**
 * Counts the work of a long computation, so that it pauses and does not block the event loop. It counts steps and not time, so a
 * simulation pauses at the same places in every run.
 */
export class WorkMeter {
  readonly #perTurn: number
  #done = 0

  /** @param perTurn work between two pauses, in any unit */
  constructor(perTurn: number) {
    this.#perTurn = perTurn
  }

  add(work: number): void {
    this.#done += work
  }

  /** Adds the work. After true, the caller pauses, and the count begins again. */
  isPauseDue(work = 1): boolean {
    this.#done += work
    if (this.#done <= this.#perTurn) return false
    this.#done = 0
    return true
  }
}
