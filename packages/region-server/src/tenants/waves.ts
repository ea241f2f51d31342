import type { KeyRange } from '@meridian/topology'
import type { GoalInRun } from './next-step.ts'

/** Runs of tenants that are under way at a time. */
const SIZE = { least: 16, first: 64, most: 1000 }
const GROWTH_MAX = 8
/** What half of a wave should take, ms. That is far from the time after which a transfer gives up. */
const WAVE_MS = 10_000

/** Lets tenants begin in waves that fit the speed of the cluster. A thousand at once would time out together on a slow one. */
export class Waves {
  readonly begun = new Set<GoalInRun>()
  readonly #waiting: GoalInRun[][]
  #size = SIZE.first
  #sinceMs: number | undefined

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
    const growth = this.#sinceMs === undefined ? 1 : Math.min(GROWTH_MAX, WAVE_MS / (nowMs - this.#sinceMs))
    this.#size = Math.min(SIZE.most, Math.max(SIZE.least, Math.round(this.#size * growth)))
    // Only a wave that has begun tells the speed.
    this.#sinceMs = running < this.#size ? nowMs : undefined
    for (const goal of this.#waiting.splice(0, this.#size - running).flat()) this.begun.add(goal)
  }

  /** Removes those that have not begun. */
  cancel(): GoalInRun[] {
    return this.#waiting.splice(0).flat()
  }
}
