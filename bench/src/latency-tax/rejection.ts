import type { RttLookup } from '@meridian/tax'

/** Allowed change of a link between two calibrations, in ms and as a share. Beyond either the cell is rejected. */
export const CALIBRATION_MOVE_MS_MAX = 0.5
export const CALIBRATION_MOVE_SHARE_MAX = 0.01
/** Maximum delay of the driver's event loop at p99, ms. */
export const LOOP_DELAY_MS_MAX = 5

export interface LeaderView {
  readonly region: string
  /** Raft term: it also reveals a leader that lost its role and got it back. */
  readonly term: bigint
}

/** The conditions under which one cell was measured. */
export interface CellCircumstances {
  /** Pairs of regions that are part of the cell's floor. */
  readonly links: readonly (readonly [string, string])[]
  readonly rttBefore: RttLookup
  readonly rttAfter: RttLookup
  readonly leaderBefore: LeaderView
  readonly leaderAfter: LeaderView
  readonly loopDelayP99Ms: number
  /** Failures per kind of operation. */
  readonly failures: readonly { readonly name: string; readonly count: number; readonly first: string }[]
}

/** Describes each link that changed by more than is allowed. */
export function driftsOf(cell: Pick<CellCircumstances, 'links' | 'rttBefore' | 'rttAfter'>): string[] {
  return cell.links.flatMap(([a, b]) => {
    const [beforeMs, afterMs] = [cell.rttBefore(a, b), cell.rttAfter(a, b)]
    const movedMs = Math.abs(afterMs - beforeMs)
    if (movedMs <= CALIBRATION_MOVE_MS_MAX && movedMs <= CALIBRATION_MOVE_SHARE_MAX * beforeMs) return []
    return [`the calibration of ${a} - ${b} changed from ${beforeMs.toFixed(2)} to ${afterMs.toFixed(2)} ms`]
  })
}

/** All reasons why a cell must not be used, or null. */
export function rejectionOf(cell: CellCircumstances): string | null {
  const reasons = driftsOf(cell)
  const { leaderBefore: before, leaderAfter: after } = cell
  if (before.region !== after.region || before.term !== after.term) {
    reasons.push(`the leader changed: ${before.region} in term ${before.term}, ${after.region} in term ${after.term}`)
  }
  if (cell.loopDelayP99Ms > LOOP_DELAY_MS_MAX) {
    reasons.push(`the driver's event loop was ${cell.loopDelayP99Ms.toFixed(1)} ms late at p99`)
  }
  for (const { name, count, first } of cell.failures) reasons.push(`${count} of ${name} failed: ${first}`)
  return reasons.length === 0 ? null : reasons.join('; ')
}

/** The links that a commit with this client and leader may use: all links of the leader. */
export const linksOfCell = (leader: string, regions: readonly string[]): readonly (readonly [string, string])[] =>
  regions.filter((region) => region !== leader).map((region) => [leader, region] as const)
