import { eventsOf } from '../../events/event.ts'
import type { HistoryEvent } from '../../events/event.ts'
import { constantsOf, faultsOf, NS_PER_MS, waitMs } from '../run-facts.ts'
import type { FaultInterval } from '../run-facts.ts'
import { Findings } from '../verdict.ts'
import type { Verdict } from '../verdict.ts'

/**
 * J15: a region that has lost only its link to one other region is not taken over, because a third region reaches both.
 * Judged only if there was no other fault for the time that others wait for a silent region.
 */
export function checkOneLink(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const constants = constantsOf(history)
  const waitNs = waitMs(constants.regionLeaseMs, constants) * NS_PER_MS
  const regions = new Set(eventsOf(history, 'rl.ack').map(({ region }) => region))
  const faults = faultsOf(history)
  const ends = ({ target }: FaultInterval): string[] => target.replace(/^link:/, '').split('>')
  const cuts = faults.filter(
    (fault) =>
      fault.fault === 'cut' &&
      fault.to - fault.from > waitNs &&
      ends(fault).every((end) => regions.has(end)) &&
      faults.every((other) => other === fault || other.to < fault.from || other.from > fault.to),
  )
  for (const cut of cuts) {
    const taken = eventsOf(history, 'take.commit').filter(
      ({ what, forced, t }) =>
        !forced && ends(cut).some((end) => what === `region:${end}`) && cut.from <= t && t <= cut.to,
    )
    for (const { who, what } of taken)
      findings.violation(`${who} took over ${what}, which had lost only the link ${cut.target}`)
  }
  if (regions.size < 3) findings.gap('with two regions, no third one reaches both')
  else if (cuts.length === 0) findings.gap('no region lost just one link for long enough')
  return findings.verdict(`${cuts.length} links were cut for long, and the regions at both ends kept their ranges`, {
    cuts: cuts.length,
  })
}
