import type { SimCluster } from './cluster/sim-cluster.ts'

const ANSWER_MS_MAX = 60_000
const RETRY = { everyMs: 250, forMs: 90_000 }

/** Each runs the cluster in virtual time. */
export interface Waits {
  readonly pass: (ms: number, done?: () => boolean) => Promise<unknown>
  /** Until the call has its answer. */
  readonly answer: <T>(call: Promise<T>) => Promise<T>
  /** Repeats the call until it succeeds. */
  readonly eventually: <T>(call: () => Promise<T> | T) => Promise<T>
}

export function waitsOf(sim: SimCluster): Waits {
  const pass: Waits['pass'] = (ms, done) => sim.scheduler.run(sim.nowMs + ms, done)
  const answer: Waits['answer'] = async (call) => {
    let hasEnded = false
    const end = (): boolean => (hasEnded = true)
    call.then(end, end)
    await pass(ANSWER_MS_MAX, () => hasEnded)
    if (!hasEnded) throw new Error('the call has not ended')
    return call
  }
  const eventually: Waits['eventually'] = async (call) => {
    for (const untilMs = sim.nowMs + RETRY.forMs; ; await pass(RETRY.everyMs)) {
      try {
        return await answer(Promise.resolve(call()))
      } catch (error) {
        if (sim.nowMs > untilMs) throw error
      }
    }
  }
  return { pass, answer, eventually }
}
