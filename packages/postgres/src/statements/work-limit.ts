// The length of a statement does not bound the work of analyzing it: 800 bytes that name a wide view 200 times take more than a
// second. So the analyzer counts its steps, and a caller that must not block can give up and use another thread. One step is
// about the work of visiting one node of a parse tree. The count is global, which is safe because analysis is synchronous.

/** The steps for one round of an inner loop, such as the comparison of a name with one entry of FROM. */
export const SMALL_STEP: number = 1 / 16

const EXHAUSTED = new Error('the analysis has exceeded its limit of steps')
let stepsLeft = Infinity

/** Counts work. @throws if that exceeds the limit of the surrounding {@link withinSteps}, and at each later call inside it */
export function spend(steps: number): void {
  if ((stepsLeft -= steps) < 0) throw EXHAUSTED
}

/** Returns the result of `work`, or undefined if it needs more than `stepsMax` steps. */
export function withinSteps<T>(stepsMax: number, work: () => T): T | undefined {
  stepsLeft = stepsMax
  try {
    return work()
  } catch (error) {
    if (error !== EXHAUSTED) throw error
    return undefined
  } finally {
    stepsLeft = Infinity
  }
}
