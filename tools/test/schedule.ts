import type { Stage } from './stages.ts'

/** Runs the lanes side by side, and in each one stage after the other. The results are in the order of `stages`. */
export function runScheduled<S extends Pick<Stage, 'lane' | 'part' | 'afterPart'>, T>(
  stages: readonly S[],
  run: (stage: S) => Promise<T>,
): Promise<T[]> {
  const last = new Map<Stage['lane'], Promise<T>>()
  const parts = new Map<string | undefined, Promise<T>>()
  return Promise.all(
    stages.map((stage) => {
      const ended = Promise.all([last.get(stage.lane), parts.get(stage.afterPart)]).then(() => run(stage))
      last.set(stage.lane, ended)
      if (stage.part !== undefined) parts.set(stage.part, ended)
      return ended
    }),
  )
}
