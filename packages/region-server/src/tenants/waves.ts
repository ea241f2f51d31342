import type { KeyRange } from '@meridian/topology'
import type { GoalInRun } from './next-step.ts'
import { regionsOf } from './placement.ts'

/** Runs of tenants that are under way at a time. */
const SIZE = { least: 16, unmeasured: 256, withoutCopy: 256, most: 1000 }
/** The tenants of a wave share one first copy, and each waits for all of it. */
const BYTES_MAX = 2 ** 30
const GROWTH_MAX = 8
/** What a wave may take until the next one begins, ms. A first copy costs many round trips for each table, so it may also take a multiple of the fastest. */
const WAVE = { ms: 10_000, timesFastest: 3 }

/** The bytes of each run. Undefined: they are not known. */
export type Measure = (runs: readonly (readonly GoalInRun[])[]) => Promise<readonly number[] | undefined>

/** Lets tenants begin in waves that fit their bytes, and the speed of the cluster. Too many would time out together. */
export class Waves {
  readonly begun = new Set<GoalInRun>()
  readonly #waiting: GoalInRun[][]
  readonly #sizeMax: number
  /** The share of a wave that may still run when the next one begins. */
  readonly #overlap: number
  #size: number
  #sinceMs: number | undefined
  #fastestMs = Infinity

  constructor(goals: readonly GoalInRun[]) {
    this.#waiting = [...Map.groupBy(goals, ({ run }) => run).values()]
    // Only a shared first copy pays for a large wave. Without one, most tenants would just wait for their turn to freeze.
    const copies = goals.some(({ from, to }) => regionsOf(to).some((region) => !regionsOf(from).includes(region)))
    this.#size = this.#sizeMax = copies ? SIZE.most : SIZE.withoutCopy
    // Likewise, only a copy gains from an early start. The splits of the next wave are quicker while few ranges freeze.
    this.#overlap = copies ? 1 / 2 : 1 / 8
  }

  get left(): number {
    return this.#waiting.reduce((sum, { length }) => sum + length, this.begun.size)
  }

  /** The next wave begins before all of this one has left `begun`. So a large tenant holds up no others. */
  async advance(nowMs: number, measure: Measure): Promise<void> {
    const running = new Set<KeyRange>(this.begun.values().map(({ run }) => run)).size
    if (running > this.#size * this.#overlap) return
    const growth = this.#sinceMs === undefined ? 1 : this.#growthAfter(Math.max(1, nowMs - this.#sinceMs))
    this.#size = Math.min(this.#sizeMax, Math.max(SIZE.least, Math.round(this.#size * growth)))
    const next = this.#waiting.slice(0, Math.max(0, this.#size - running))
    const count = next.length > SIZE.least ? fitting(await measure(next)) : Infinity
    this.#size = Math.min(this.#size, running + count)
    // Only a wave that has begun tells the speed.
    this.#sinceMs = running < this.#size ? nowMs : undefined
    for (const goal of this.#waiting.splice(0, this.#size - running).flat()) this.begun.add(goal)
  }

  #growthAfter(tookMs: number): number {
    this.#fastestMs = Math.min(this.#fastestMs, tookMs)
    return Math.min(GROWTH_MAX, Math.max(WAVE.ms, WAVE.timesFastest * this.#fastestMs) / tookMs)
  }

  /** Removes those that have not begun. */
  cancel(): GoalInRun[] {
    return this.#waiting.splice(0).flat()
  }
}

/** How many of these runs may begin together. */
function fitting(bytes: readonly number[] | undefined): number {
  if (bytes === undefined) return SIZE.unmeasured
  let sum = 0
  const first = bytes.findIndex((each) => (sum += each) > BYTES_MAX)
  return first < 0 ? Infinity : Math.max(SIZE.least, first)
}
