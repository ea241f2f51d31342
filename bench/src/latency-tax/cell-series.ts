import type { Calibration } from '@meridian/lab'
import { newestCalibration } from './calibrations.ts'
import type { MeasuredCell } from './cell-lines.ts'
import { measureCell } from './measure-cell.ts'
import type { CellMeans, CellPlan } from './measure-cell.ts'

/** So that one bad cell does not use up the repeats of the run. */
const TRIES_MAX = 3

export interface CellSeriesOptions {
  readonly means: CellMeans
  /** Most measurements of rejected cells in the whole run. */
  readonly repeatsMax: number
  readonly moveLeader: (region: string) => Promise<void>
  readonly progress: (text: string) => void
}

/** Measures cells one after the other, and a rejected one again. */
export class CellSeries {
  readonly calibrations: Calibration[]
  repeats = 0
  readonly #options: CellSeriesOptions

  constructor(options: CellSeriesOptions, first: Calibration) {
    this.#options = options
    this.calibrations = [first]
  }

  /** @returns the first accepted measurement, or else the last one */
  async measure(plan: CellPlan): Promise<MeasuredCell> {
    const { means, repeatsMax, moveLeader, progress } = this.#options
    for (let tries = 1; ; tries += 1) {
      const { cell, after } = await measureCell(plan, means, newestCalibration(this.calibrations))
      this.calibrations.push(after)
      if (cell.rejected === null || tries === TRIES_MAX || this.repeats === repeatsMax) return cell
      this.repeats += 1
      progress(`leader ${plan.leaderRegion}, client ${plan.clientRegion}: measured again, because ${cell.rejected}`)
      if ((await means.leader(means.signal)).region !== plan.leaderRegion) await moveLeader(plan.leaderRegion)
    }
  }
}
