import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { clocksOf, isBefore, stampOf } from './clock-facts.ts'
import { constantsOf } from './run-facts.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

/**
 * Safety I30: clocks stay within bounds. The stamps of a process rise over its restarts. None is above the ceiling that was
 * durable at that time, if ceilings are recorded. Stamps that are issued or merged are at most delta ahead of the physical
 * clock, and refused stamps are further ahead. Void unless a process restarted or received a stamp from another one.
 */
export function checkClockSanity(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const { leadMs } = constantsOf(history)
  let [stamps, merged, restarts] = [0, 0, 0]
  const lead = (text: string, ptMs: number): number | undefined => {
    const stamp = stampOf(text)
    if (stamp === undefined) findings.violation(`${text} is not a valid stamp: a field is too large`)
    return stamp === undefined ? undefined : stamp.wallMs - ptMs
  }
  for (const [proc, steps] of clocksOf(history)) {
    let before: { readonly stamp: string; readonly pinc: number } | undefined
    let ceilingMs: number | undefined
    for (const step of steps) {
      if (step.kind === 'hlc.ceil') {
        ceilingMs = step.ceilingMs
        continue
      }
      if (step.kind === 'hlc.recv' || step.kind === 'hlc.merge') {
        merged += 1
        const led = lead(step.theirs, step.ptMs)
        if (led !== undefined && led > leadMs)
          findings.violation(`${proc} merged ${step.theirs}, ${led} ms ahead of its clock; the maximum is ${leadMs} ms`)
        continue
      }
      stamps += 1
      const { stamp, pinc } = step
      // Independent of what the clock reports to have merged: a clock that follows others too far issues stamps too far ahead.
      const led = lead(stamp, step.ptMs)
      if (led !== undefined && led > leadMs)
        findings.violation(`${proc} issued ${stamp}, ${led} ms ahead of its clock; the maximum is ${leadMs} ms`)
      if (before !== undefined && before.pinc !== pinc) {
        restarts += 1
        if (!isBefore(before.stamp, stamp))
          findings.violation(`${proc} issued ${stamp} after a restart, but ${before.stamp} before it`)
      } else if (before !== undefined && !isBefore(before.stamp, stamp)) {
        findings.violation(`${proc} issued ${stamp} after ${before.stamp}`)
      }
      before = { stamp, pinc }
      if (ceilingMs !== undefined && (stampOf(stamp)?.wallMs ?? 0) > ceilingMs)
        findings.violation(`${proc} issued ${stamp} above its ceiling of ${ceilingMs} ms`)
    }
  }
  const refusals = eventsOf(history, 'hlc.refuse')
  for (const { proc, theirs, ptMs } of refusals) {
    const led = lead(theirs, ptMs)
    if (led !== undefined && led <= leadMs)
      findings.violation(`${proc} refused ${theirs}, ${led} ms ahead of its clock, although ${leadMs} ms are allowed`)
  }
  if (stamps === 0) findings.gap('no stamp was issued')
  else if (merged + restarts + refusals.length === 0)
    findings.gap('no clock received a stamp from another, and none restarted')
  return findings.verdict(
    `${stamps} stamps issued over ${restarts} restarts, ${merged} merged, ${refusals.length} refused`,
    {
      stamps,
      restarts,
      merged,
      refused: refusals.length,
    },
  )
}
