import { systemClock } from '@meridian/loop'
import { expect, test } from 'vitest'
import { until } from './conditions.ts'
import type { Stage } from './stage.ts'

/** The workload writes again, and the takeover of `eu` has ended. */
function writesAgain(left: number, lease: string): Promise<void> {
  const takeover = { kind: 'takeover', source: 'eu', phase: 'done', left, note: 'it has no standby' }
  const stage = {
    context: { clock: systemClock },
    recorder: { now: () => 0 },
    drill: { objectives: {} },
    pulse: { beats: [] },
    faults: { isAway: () => lease !== 'live' },
    observer: { operations: new Map([['takeover', takeover]]), last: () => lease },
  }
  return until(stage as unknown as Stage, 'writes-again', new AbortController().signal)
}

test('writes-again fails while a range outside the workload stays with the lost region', async () => {
  await expect(writesAgain(1, 'silent')).rejects.toThrow('1 range of eu not taken over: it has no standby')
  await expect(writesAgain(0, 'silent')).resolves.toBeUndefined()
  await expect(writesAgain(1, 'live')).resolves.toBeUndefined()
})
