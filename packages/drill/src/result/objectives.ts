import { eventsOf } from '@meridian/history'
import { takeoversOf } from './drill-timeline.ts'
import type { DrillTimeline } from './drill-timeline.ts'
import type { DrillResult, MeasureName, Objective } from './drill-result.ts'
import { longestOf } from './gaps.ts'
import { controlGaps, worstOf } from './pauses.ts'
import type { Pauses } from './pauses.ts'
import { tenantMeasures } from './real-tenants.ts'

type Findings = Pick<DrillResult, 'recovery' | 'lost' | 'unread' | 'writes' | 'outages' | 'moves' | 'probed'>

/** Each measure beside its objective, if the drill has one, and beside what `region what-if` predicted. */
export function objectivesOf(
  timeline: DrillTimeline,
  { pairs }: Pauses,
  { recovery, lost: found, unread, writes, outages, moves, probed }: Findings,
): readonly Objective[] {
  const { objectives: wanted, steps } = timeline.begun.drill
  const lost = unread === 0 ? found : null
  const takeovers = takeoversOf(timeline)
  // The prediction is about the loss of the region under test.
  const lostRegion =
    takeovers > 0 || timeline.faults.some(({ whole, region }) => whole && region === timeline.begun.region)
  const predicted = lostRegion ? eventsOf(timeline.history, 'drill.predicted')[0] : undefined

  const tenants = tenantMeasures(outages)
  const hasForbiddenLoss = (allowed: 'declared' | 'accepted'): boolean | undefined => {
    if (allowed === 'declared') return lost?.some(({ declared }) => !declared)
    // Without rows of its own, the workload cannot tell which step has lost a transaction.
    if (probed) return (tenants.lost ?? 0) > 0 && timeline.faults.every(({ accepted }) => accepted === undefined)
    return lost?.some(({ declared, accepted }) => !declared || !accepted)
  }

  const row = (
    name: MeasureName,
    unit: Objective['unit'],
    limit: Objective['limit'] | undefined,
    value: number | null,
    prediction: number | null = null,
    atLeast = false,
  ): Objective => {
    const measured = value === null || timeline.ended === undefined ? null : Math.round(value)
    const missed = typeof limit === 'string' ? hasForbiddenLoss(limit) : atLeast || (measured ?? 0) > (limit ?? 0)
    const status = limit === undefined ? 'none' : measured === null ? 'unknown' : missed === true ? 'missed' : 'met'
    return { name, unit, limit: limit ?? null, measured, atLeast, predicted: prediction, status }
  }
  const pause = (
    name: MeasureName,
    limit: number | undefined,
    gap: { ms: number; open: boolean } | null | undefined,
    prediction?: number | null,
  ): Objective => row(name, 'ms', limit, gap?.ms ?? null, prediction, gap?.open)

  const failback = worstOf(pairs.flat(), 'failback')
  const control = controlGaps(timeline)?.gaps
  const oldestMs = lost?.reduce((most, { ageMs }) => Math.max(most, ageMs), 0) ?? null
  // Only the losses of outages are counted, and a promotion is no outage.
  const hasUncountedLoss = probed && steps.some((step) => step.name === 'promote' && step.with.lose !== undefined)
  const isHit = outages?.length !== 0
  const tenantPauseMs = moves.reduce<number | null>(
    (most, { longestFreezeMs: ms }) => (most === null || ms === null ? null : Math.max(most, ms)),
    tenants.pauseMs,
  )
  return [
    pause('recoveryTime', wanted.recoveryTime, recovery, predicted?.unavailableMs),
    ...(failback === undefined ? [] : [pause('failbackPause', wanted.recoveryTime, failback)]),
    ...(control === undefined && wanted.controlRecoveryTime === undefined
      ? []
      : [
          pause(
            'controlRecoveryTime',
            wanted.controlRecoveryTime,
            control?.find(({ open }) => open) ?? longestOf(control ?? []),
          ),
        ]),
    ...(probed ? [] : [row('lostWrites', 'count', wanted.lostWrites, lost?.length ?? null, predicted?.lagWrites)]),
    ...(probed && wanted.lostAge === undefined
      ? []
      : [row('lostAge', 'ms', wanted.lostAge, oldestMs, predicted?.lagMs)]),
    row('failedWrites', 'count', wanted.failedWrites, writes.failed + writes.unknown),
    row('takeovers', 'count', wanted.takeovers, takeovers),
    ...(isHit || moves.length > 0
      ? [row('tenantPause', 'ms', wanted.recoveryTime, tenantPauseMs, null, tenants.isStopped)]
      : []),
    // The quarantine also lists commits that nobody saw acknowledged. So a workload that knows its own is the better judge.
    ...(isHit || probed
      ? [
          row(
            'lostTransactions',
            'count',
            probed ? wanted.lostWrites : undefined,
            hasUncountedLoss ? null : tenants.lost,
          ),
        ]
      : []),
  ]
}
