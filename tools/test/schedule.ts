import { titleOf } from './stages.ts'
import type { Stage } from './stages.ts'

/** A stage that names no lane runs in the first. */
const LANES: readonly Stage['lane'][] = [undefined, 'servers', 'clusters']

/** Runs the lanes side by side, and in each one stage after the other. The results are in the order of `stages`. */
export async function runScheduled<T>(stages: readonly Stage[], run: (stage: Stage) => Promise<T>): Promise<T[]> {
  const lastOfLane = new Map<Stage['lane'], Promise<unknown>>(LANES.map((lane) => [lane, Promise.resolve()]))
  const firstFreeLane = (): Promise<Stage['lane']> =>
    Promise.race([...lastOfLane].map(([lane, last]) => last.then(() => lane)))
  const ends = new Map<string, Promise<T>>()
  for (const stage of stages) {
    const lane = stage.lane === 'any' ? await firstFreeLane() : stage.lane
    const awaited = [lastOfLane.get(lane), ...(stage.after ?? []).map((title) => ends.get(title))]
    const ended = Promise.all(awaited.map(async (each) => await each)).then(() => run(stage))
    lastOfLane.set(lane, ended)
    ends.set(titleOf(stage), ended)
  }
  return Promise.all(ends.values())
}
