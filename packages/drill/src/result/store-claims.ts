import { claimsOn, judge, ON_STORES } from '@meridian/history/checkers'
import type { JudgedClaim } from '@meridian/history/checkers'
import { changesOf } from './drill-timeline.ts'
import type { DrillTimeline } from './drill-timeline.ts'
import type { DrillResult } from './drill-result.ts'

/** The claims about the commits of the stores. One that the drill gave nothing to judge is named as not judged. */
export function storeClaims(timeline: DrillTimeline): Pick<DrillResult, 'claims' | 'notJudged'> {
  const names: readonly string[] = ON_STORES
  const claims = claimsOn('').filter(({ name }) => names.includes(name))
  if (!timeline.begun.witnessed) {
    const why = 'the runner does not read the stores of this cluster'
    return { claims: [], notJudged: claims.map(({ name, says }) => ({ claim: name, says, why })) }
  }
  const moved = changesOf(timeline, 'owner').length > 0
  const optional = moved ? ['causality'] : ['causality', 'generations', 'operations']
  const idle = ({ claim, verdict }: JudgedClaim): boolean => verdict === 'unknown' && optional.includes(claim)
  const judged = judge(claims, new Set(claims.flatMap(({ needs }) => needs)), timeline.history)
  return {
    claims: judged.filter((claim) => !idle(claim)),
    notJudged: judged.filter(idle).map(({ claim, says, why }) => ({ claim, says, why })),
  }
}
