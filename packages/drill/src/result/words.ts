import type { Change, DrillResult, MeasureName, Objective, Phase } from './drill-result.ts'
import { NOISE_MS_MIN } from './pauses.ts'

/** `250 ms`, `10.4 s`. */
export const timeText = (ms: number): string =>
  Math.abs(ms) < 999.5 ? `${Math.round(ms)} ms` : `${Number((ms / 1000).toFixed(1))} s`

export const countText = (count: number): string => count.toLocaleString('en-US')

export const counted = (count: number, noun: string): string => `${countText(count)} ${noun}${count === 1 ? '' : 's'}`

export const sentence = (text: string): string =>
  `${text.charAt(0).toUpperCase()}${text.slice(1)}${text.endsWith('.') ? '' : '.'}`

export const MEASURE_TITLES: Readonly<Record<MeasureName, string>> = {
  recoveryTime: 'recovery time (RTO)',
  failbackPause: 'pause of the failback',
  controlRecoveryTime: 'recovery time of the global tier',
  lostWrites: 'lost writes',
  lostAge: 'age of the oldest lost write (RPO)',
  failedWrites: 'failed writes',
  takeovers: 'takeovers',
  tenantPause: 'longest pause of a tenant',
  lostTransactions: 'lost transactions',
}

/** What `writes`, `pairs` and `load` of a result count. A probe asks the fence whether it would admit a write, and writes no row. */
export const attemptNoun = ({ probed, writeKinds }: Pick<DrillResult, 'probed' | 'writeKinds'>): string =>
  probed ? 'probe' : writeKinds.length > 0 ? 'transfer' : 'write'

export const measureTitle = (name: MeasureName, result: Pick<DrillResult, 'probed' | 'writeKinds'>): string =>
  name === 'failedWrites' ? `failed ${attemptNoun(result)}s` : MEASURE_TITLES[name]

export const NO_ROWS_WRITTEN =
  'No row was written, because there is no table meridian_drill. Each probe only asked the fence whether it would admit a write.'

export const valueText = (value: number, unit: Objective['unit']): string =>
  unit === 'ms' ? timeText(value) : countText(value)

/** The cells of an objective. A value that does not exist is empty. */
export function objectiveTexts(objective: Objective): Readonly<Record<'limit' | 'measured' | 'predicted', string>> {
  const { name, unit, limit, measured, atLeast, predicted } = objective
  // A miss must not look like the limit itself.
  const close =
    typeof limit === 'number' &&
    measured !== null &&
    measured > limit &&
    valueText(limit, unit) === valueText(measured, unit)
  const text = (value: number): string => (close ? `${countText(value)} ms` : valueText(value, unit))
  return {
    limit:
      limit === null
        ? ''
        : typeof limit === 'string'
          ? `all ${limit}`
          : limit === 0
            ? text(0)
            : `at most ${text(limit)}`,
    measured: measured === null ? 'not known' : `${atLeast ? 'more than ' : ''}${text(measured)}`,
    predicted: predicted === null ? '' : `${name === 'recoveryTime' ? 'at least ' : ''}${valueText(predicted, unit)}`,
  }
}

export const phaseTitle = ({ name }: Phase): string => name.replace('-', ' ')

/** Two ends that one poll saw have no time between them. */
export const phaseTime = (ms: number): string => (ms === 0 ? 'within a poll' : timeText(ms))

export function changeText({ what, subject, from, to }: Omit<Change, 'atMs'>): string {
  switch (what) {
    case 'owner':
      return `the range of ${subject} went from ${from} to ${to}`
    case 'leader':
      return to === 'none'
        ? `the range of ${subject} lost its leader ${from}`
        : `the range of ${subject} got the leader ${to}`
    case 'global-leader':
      return to === 'none' ? 'the global tier lost its leader' : `the global tier elected a leader in ${to}`
    case 'region':
      return `the region ${subject} became ${to}`
    case 'operation':
      return `${subject}: ${to}`
    case 'health':
      return to === 'ok'
        ? `the region ${subject} was healthy again`
        : `the region ${subject} was not healthy: ${to.split('; ', 1)[0]}`
  }
}

/** A warning if the baseline had long pauses: the cluster was not calm, or the rate is low. */
export const baselineWarnings = ({ gapMs }: DrillResult['baseline']): string[] =>
  gapMs === null || gapMs <= NOISE_MS_MIN
    ? []
    : [`Writes paused for up to ${timeText(gapMs)} even before the first step, so all times are that uncertain.`]

/** What a real loss would have cost instead of a silence. */
export function lagText({ writes, ms }: { readonly writes: number | null; readonly ms: number | null }): string {
  const parts = [
    ...(writes === null ? [] : [counted(writes, 'write')]),
    ...(ms === null ? [] : [`${timeText(ms)} of lag`]),
  ]
  return parts.length === 0
    ? 'what a real loss would have cost is not known'
    : `a real loss at that moment would have cost ${parts.join(', or ')}`
}
