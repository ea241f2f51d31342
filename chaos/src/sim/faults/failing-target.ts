import type { SubjectHandler } from '@meridian/agent'
import type { Life } from '../kernel/process.ts'

/** How often an order of the stage `expand` fails. */
const FAILURE_SHARE = 0.03
/** How often a target takes long for an order, and how long, ms. */
const SLOW_SHARE = 0.1
const SLOW_MS = [300, 2500] as const

/** A target that is slow or fails while there are faults. Half of its failures come after it has applied the version. */
export function failingTarget(life: Life, handler: SubjectHandler, isFaulty: () => boolean): SubjectHandler {
  const { random, clock } = life
  return {
    check: (order, signal) => handler.check(order, signal),
    observe: (subject, signal) => handler.observe(subject, signal),
    keepOnly: (subjects) => handler.keepOnly?.(subjects),
    reach: async (order, signal) => {
      if (isFaulty() && random.chance(SLOW_SHARE)) await clock.sleep(random.between(...SLOW_MS), signal)
      const fails = isFaulty() && order.stage === 'expand' && random.chance(FAILURE_SHARE)
      if (!fails || random.chance(0.5)) await handler.reach(order, signal)
      if (fails) throw new Error('a simulated failure')
    },
  }
}
