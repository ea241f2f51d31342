import { titleOf } from './stages.ts'
import type { Stage } from './stages.ts'

/** Runs the lanes side by side, and in each one stage after the other. The results are in the order of `stages`. */
export function runScheduled<T>(stages: readonly Stage[], run: (stage: Stage) => Promise<T>): Promise<T[]> {
  const last = new Map<Stage['lane'], Promise<T>>()
  const ends = new Map<string, Promise<T>>()
  return Promise.all(
    stages.map((stage) => {
      const awaited = [last.get(stage.lane), ...(stage.after ?? []).map((title) => ends.get(title))]
      const ended = Promise.all(awaited.map(async (each) => await each)).then(() => run(stage))
      last.set(stage.lane, ended)
      ends.set(titleOf(stage), ended)
      return ended
    }),
  )
}
