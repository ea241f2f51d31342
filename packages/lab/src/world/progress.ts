import type { SupervisorEvent } from '@meridian/deploy'

import type { Calibration } from '../calibrate.ts'
import type { CanaryReport } from '../canary.ts'

/** The steps of a start, in the order in which they begin. `canary` runs beside the next ones. */
export const WORLD_STEPS = [
  'folder',
  'ports',
  'render',
  'wan',
  'calibrate',
  'canary',
  'postgres',
  'regions',
  'leader',
  'ready',
] as const

export type WorldStep = (typeof WORLD_STEPS)[number]

/** Times are milliseconds; `elapsedMs` counts from the start of the whole. */
export type WorldProgress =
  | { readonly kind: 'begin'; readonly step: WorldStep; readonly text: string; readonly elapsedMs: number }
  | {
      readonly kind: 'end'
      readonly step: WorldStep
      readonly text: string
      readonly tookMs: number
      readonly elapsedMs: number
    }
  | { readonly kind: 'note'; readonly text: string }
  | { readonly kind: 'calibrated'; readonly calibration: Calibration }
  | { readonly kind: 'canary'; readonly report: CanaryReport }
  /** Also reported after the start, as long as the world runs. Names are those of the world's processes. */
  | { readonly kind: 'process'; readonly event: SupervisorEvent }

/** Reports the begin and end of each step; a step that throws has no end event. */
export class Steps {
  readonly #progress: (event: WorldProgress) => void
  readonly #nowMs: () => number
  readonly #begunMs: number

  constructor(progress: (event: WorldProgress) => void, nowMs: () => number) {
    this.#progress = progress
    this.#nowMs = nowMs
    this.#begunMs = nowMs()
  }

  note(text: string): void {
    this.#progress({ kind: 'note', text })
  }

  /** @param work returns its result and a summary for people. */
  async step<T>(step: WorldStep, text: string, work: () => Promise<{ result: T; text: string }>): Promise<T> {
    const begunMs = this.#nowMs()
    this.#progress({ kind: 'begin', step, text, elapsedMs: begunMs - this.#begunMs })
    const done = await work()
    const endMs = this.#nowMs()
    const elapsedMs = endMs - this.#begunMs
    this.#progress({ kind: 'end', step, text: done.text, tookMs: endMs - begunMs, elapsedMs })
    return done.result
  }
}
