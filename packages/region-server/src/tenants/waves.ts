import type { KeyRange } from '@meridian/topology'
import type { GoalInRun } from './next-step.ts'

/** Runs of tenants that are under way at a time. */
const SIZE = { least: 16, first: 256, most: 1000 }
const GROWTH_MAX = 8
/** What half of a wave may take, ms. A first copy costs many round trips for each table, so it may also take a multiple of the fastest. */
const WAVE = { ms: 10_000, timesFastest: 3 }

/** Lets tenants begin in waves that fit the speed of the cluster. A thousand at once would time out together on a slow one. */
export class Waves {
  readonly begun = new Set<GoalInRun>()
  readonly #waiting: GoalInRun[][]
  #size = SIZE.first
  #sinceMs: number | undefined
  #fastestMs = Infinity

  constructor(goals: readonly GoalInRun[]) {
    this.#waiting = [...Map.groupBy(goals, ({ run }) => run).values()]
  }

  get left(): number {
    return this.#waiting.reduce((sum, { length }) => sum + length, this.begun.size)
  }

  /** The next wave begins when half of this one has left `begun`. So a large tenant holds up no others. */
  advance(nowMs: number): void {
    const running = new Set<KeyRange>(this.begun.values().map(({ run }) => run)).size
    if (running > this.#size / 2) return
    const growth = this.#sinceMs === undefined ? 1 : this.#growthAfter(Math.max(1, nowMs - this.#sinceMs))
    this.#size = Math.min(SIZE.most, Math.max(SIZE.least, Math.round(this.#size * growth)))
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
