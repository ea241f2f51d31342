// Decides whether a standby may take a range over without a person.
//
// Example: the network is cut for ten seconds, and the owner acknowledges writes until its lease ends. An asynchronous standby
// lacks them. So it takes over by itself only if the operator has accepted a loss of that size.
import { formatMs, maxLagOf, SAFE_DEFAULTS_VERSION } from '@meridian/topology'
import type { RangeDescriptor } from '@meridian/topology'
import type { StandbyFacts } from './takeover-plan.ts'

export const BY_HAND = 'fails over by hand only'

/** Why this standby may not take the range over by itself, as the end of a sentence about its region. Undefined: it may. */
export function lossObjection(
  range: RangeDescriptor,
  facts: StandbyFacts,
  clusterVersion = SAFE_DEFAULTS_VERSION,
): string | undefined {
  if (facts.isListedReader === true) return undefined
  if (range.failover === 'manual') return BY_HAND
  if (range.status === 'vacant') return undefined
  // Until the upgrade is finalized, every server decides as those of 0.8.0 do.
  if (clusterVersion < SAFE_DEFAULTS_VERSION) return facts.outOfStep ?? excessLag(range, facts.lagMs)
  if (facts.isInStep === true && facts.outOfStep === undefined) return undefined
  if (maxLagOf(range) === undefined)
    return facts.outOfStep ?? 'is no synchronous standby, and no --max-lag allows a loss'
  return lossDoubt(range, facts)
}

/** What a person should know who chooses this standby: it may lack more than the mode or the limit of the range allows. */
export function lossDoubt(range: RangeDescriptor, facts: StandbyFacts): string | undefined {
  if (facts.isListedReader === true) return undefined
  return facts.outOfStep ?? (facts.isInStep === true ? undefined : excessLag(range, facts.lossMsMax))
}

function excessLag({ maxLagMs }: RangeDescriptor, lagMs: number | undefined): string | undefined {
  if (maxLagMs === undefined || (lagMs !== undefined && lagMs <= maxLagMs)) return undefined
  const limit = `the lag limit of ${formatMs(maxLagMs)}`
  // Without the figure itself: each new text is a commit to the journal.
  return lagMs === undefined ? `is not known to be within ${limit}` : `is further behind than ${limit}`
}
