import { eventsOf } from '@meridian/history'
import type { TimedWrite } from '../workload/timed-write.ts'
import { changesSomething, overlap, within } from './drill-timeline.ts'
import type { DrillTimeline } from './drill-timeline.ts'
import { gapsByPair, longestGaps, longestOf, NS_PER_MS } from './gaps.ts'
import type { Gap } from './gaps.ts'

/** A busy machine delays a write by a second. */
export const NOISE_MS_MIN = 1500
const NOISE_FACTOR = 3

export interface SortedGap extends Gap {
  readonly kind: 'outage' | 'failback' | 'excused'
}

export interface Pauses {
  /** All gaps of the measured time, for each pair of client region and range. */
  readonly pairs: readonly (readonly SortedGap[])[]
  readonly baselineGapMs: number | null
  /** A gap up to this length needs no explanation. */
  readonly noiseMs: number
}

export const quantile = (values: readonly number[], share: number): number | undefined =>
  values.toSorted((a, b) => a - b)[Math.floor((values.length - 1) * share)]

export const byPair = (writes: readonly TimedWrite[]): Map<string, TimedWrite[]> =>
  Map.groupBy(writes, ({ client, range }) => `${client}\n${range}`)

export const noiseBeyond = (usualMs: number): number => Math.max(NOISE_MS_MIN, NOISE_FACTOR * usualMs)

export function pausesOf(timeline: DrillTimeline): Pauses {
  const { writes, baseline, measured } = timeline
  const baselineGapMs =
    baseline.to > baseline.from ? (longestGaps(writes, baseline.from, baseline.to)[0]?.ms ?? null) : null
  // What the rate alone explains. A restless baseline must not hide that writes have stopped.
  const idleMs = noiseBeyond(sendingIntervalMs(writes))
  const noiseMs = Math.max(idleMs, noiseBeyond(baselineGapMs ?? 0))
  // A write that was still on its way at the end can close a gap.
  const late = byPair(writes.filter(({ status, t }) => status === 'ok' && t > measured.to))
  const closed = (gap: Gap): Gap => {
    if (!gap.open) return gap
    const to = late.get(`${gap.client}\n${gap.range}`)?.reduce((first, { t }) => Math.min(first, t), Infinity)
    return to === undefined
      ? { ...gap, open: gap.ms > idleMs }
      : { ...gap, to, ms: (to - gap.from) / NS_PER_MS, open: false }
  }
  const pairs = gapsByPair(writes, measured.from, measured.to).map((gaps) =>
    gaps.map(closed).map((gap) => ({ ...gap, kind: kindOf(gap, timeline, idleMs) })),
  )
  return { pairs, baselineGapMs, noiseMs }
}

/** The usual time between two writes of the slowest pair. A short baseline does not show it. */
export function sendingIntervalMs(writes: readonly TimedWrite[]): number {
  const usual = [...byPair(writes).values()].map((own) => {
    const sent = own.map(({ t0 }) => t0).toSorted((a, b) => a - b)
    return (
      quantile(
        sent.slice(1).map((t0, at) => t0 - (sent[at] ?? t0)),
        0.5,
      ) ?? 0
    )
  })
  return Math.max(0, ...usual) / NS_PER_MS
}

function kindOf(gap: Gap, { faults, steps }: DrillTimeline, idleMs: number): SortedGap['kind'] {
  if (faults.some(({ whole, region, t0, t }) => whole && region === gap.client && overlap(gap, { from: t0, to: t })))
    return 'excused'
  // The last thing that the drill did before the gap ended explains it, unless the gap is older.
  const cause = steps.findLast((step) => changesSomething(step) && step.from < gap.to)
  const failback = cause?.name === 'return' && within(gap.from, { from: cause.from - idleMs * NS_PER_MS, to: cause.to })
  return failback ? 'failback' : 'outage'
}

/** An open gap is worse than any that ended. */
export function worstOf(gaps: readonly SortedGap[], kind: SortedGap['kind']): SortedGap | undefined {
  const own = gaps.filter((gap) => gap.kind === kind)
  return longestOf(own.filter(({ open }) => open)) ?? longestOf(own)
}

/** The longest time without a commit of the global tier, and what is usual. Undefined if none was tried. */
export function controlGaps({
  history,
  baseline,
  measured,
}: DrillTimeline): { gaps: readonly Gap[]; noiseMs: number } | undefined {
  const commits = eventsOf(history, 'drill.commit').map(({ t0, t, ok }): TimedWrite => ({
    client: '',
    range: '',
    status: ok ? 'ok' : 'failed',
    t0,
    t,
  }))
  const [gaps] = gapsByPair(commits, measured.from, measured.to)
  if (gaps === undefined) return undefined
  const noiseMs = noiseBeyond(longestGaps(commits, baseline.from, baseline.to)[0]?.ms ?? 0)
  return { gaps: gaps.map((gap) => ({ ...gap, open: gap.open && gap.ms > noiseMs })), noiseMs }
}
