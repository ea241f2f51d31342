import type { SideDuty } from '@meridian/loop'
import { feature } from './feature.ts'

const LOOK_EVERY_MS = 5000

/** The keeper of certificates is another process. Its problems count as those of a side duty, so `status` and an alert have them. */
export const certificates = feature({
  open: ({ clock }, { options: { ports } }) => {
    const { certificateProblem } = ports
    if (certificateProblem === undefined) return {}
    const watch: SideDuty = async (signal, report) => {
      for (;;) {
        const problem = await certificateProblem()
        if (problem === undefined) report.worked()
        else report.failed(problem)
        await clock.sleep(LOOK_EVERY_MS, signal)
      }
    }
    return { sideLoops: { certificates: watch } }
  },
})
