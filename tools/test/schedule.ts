import type { Stage } from './stages.ts'

/** Runs one stage after the other, except those that run beside others. The results are in the order of `stages`. */
export function runScheduled<S extends Pick<Stage, 'runsBeside' | 'isLong'>, T>(
  stages: readonly S[],
  run: (stage: S) => Promise<T>,
): Promise<T[]> {
  const inTurn: Promise<T>[] = []
  const beside: Promise<T>[] = []
  let turn: Promise<unknown> = Promise.resolve()
  return Promise.all(
    stages.map((stage) => {
      if (stage.runsBeside) {
        const running = run(stage)
        beside.push(running)
        return running
      }
      turn = Promise.all(stage.isLong ? [...inTurn, ...beside] : inTurn)
      const ended = turn.then(() => run(stage))
      inTurn.push(ended)
      return ended
    }),
  )
}
