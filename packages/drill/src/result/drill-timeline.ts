import { eventsOf } from '@meridian/history'
import type { EventOf, HistoryEvent } from '@meridian/history'
import { MeridianError } from '@meridian/topology'
import type { Drill, StepName } from '../file/drill-file.ts'
import { timedWrite } from '../workload/timed-write.ts'
import type { TimedWrite } from '../workload/timed-write.ts'
import type { StepResult } from './drill-result.ts'
import { NS_PER_MS } from './gaps.ts'

/** In ns of the history's clock. */
export interface Interval {
  readonly from: number
  readonly to: number
}

export const overlap = (a: Interval, b: Interval): boolean => a.from < b.to && b.from < a.to
export const within = (t: number, { from, to }: Interval): boolean => t >= from && t <= to

export type BegunStep = Interval & Omit<StepResult, 'span'>

const PASSIVE: readonly StepName[] = ['wait', 'until', 'heal']

export const changesSomething = ({ name }: { readonly name: StepName }): boolean => !PASSIVE.includes(name)

/** The history of a drill, sorted for its measures. Times are ns. */
export interface DrillTimeline {
  readonly history: readonly HistoryEvent[]
  readonly begun: EventOf<'drill.begin'> & { readonly drill: Drill }
  /** Undefined if the history ends earlier. Faults that were in force then are not recorded. */
  readonly ended: EventOf<'drill.end'> | undefined
  /** The runner did not get to its last event. */
  readonly cutShort: boolean
  readonly steps: readonly BegunStep[]
  readonly faults: readonly EventOf<'drill.fault'>[]
  readonly seen: readonly EventOf<'drill.seen'>[]
  readonly writes: readonly TimedWrite[]
  /** From the first write to the first step that changes something. */
  readonly baseline: Interval
  /** From there until the workload stopped sending. */
  readonly measured: Interval
  /** Whole ms since the drill began. */
  readonly msAt: (t: number) => number
}

/** @throws MeridianError INVALID_ARGUMENT if the history is not that of one drill */
export function timelineOf(history: readonly HistoryEvent[]): DrillTimeline {
  // `read-drill.ts` checks the drill of a history that comes from a file.
  const [begun, ...others] = eventsOf(history, 'drill.begin') as readonly DrillTimeline['begun'][]
  if (begun === undefined || others.length > 0) {
    const has = begun === undefined ? 'no event drill.begin' : 'several drills'
    throw new MeridianError('INVALID_ARGUMENT', `the history has ${has}; name one that meridian drill run wrote`)
  }
  const end = eventsOf(history, 'drill.end').at(-1)
  const to = end?.t ?? history.reduce((latest, { t }) => Math.max(latest, t), begun.t)
  const unclosed = eventsOf(history, 'proc.start').length > eventsOf(history, 'proc.end').length
  const [layout] = eventsOf(history, 'drill.workload')
  const writes = layout === undefined ? [] : history.flatMap((event) => timedWrite(event, layout) ?? [])
  const faults = eventsOf(history, 'drill.fault').toSorted((a, b) => a.t0 - b.t0)
  const steps = stepsOf(history, begun, to)
  const from = Math.min((steps.find(changesSomething) ?? steps[0])?.from ?? to, faults[0]?.t0 ?? to)
  const firstWrite = writes.reduce((first, { t0 }) => Math.min(first, t0), to)
  return {
    history,
    begun,
    ended: end,
    cutShort: unclosed,
    steps,
    faults,
    seen: eventsOf(history, 'drill.seen'),
    writes,
    baseline: { from: Math.min(firstWrite, from), to: from },
    measured: { from, to },
    msAt: (t) => Math.round((t - begun.t) / NS_PER_MS),
  }
}

function stepsOf(history: readonly HistoryEvent[], { drill }: DrillTimeline['begun'], end: number): BegunStep[] {
  const events = Map.groupBy(eventsOf(history, 'drill.step'), ({ number }) => number)
  const stopped = eventsOf(history, 'drill.end').some(({ outcome }) => outcome === 'stopped')
  return drill.steps.flatMap(({ name }, at): BegunStep[] => {
    const [first, last] = events.get(at + 1) ?? []
    if (first === undefined) return []
    const status = last?.phase === 'end' ? 'done' : last === undefined || stopped ? 'unfinished' : 'failed'
    return [{ number: at + 1, name, says: first.says, status, from: first.t, to: last?.t ?? end }]
  })
}

/** The changes of one kind, without the first sighting of each subject. */
export const changesOf = (
  { seen }: DrillTimeline,
  kind: EventOf<'drill.seen'>['what'],
): readonly EventOf<'drill.seen'>[] => seen.filter(({ what, from }) => what === kind && from !== '')

/** Takeovers that began in the measured time. One that the brake or a manual policy held back took nothing. */
export function takeoversOf(timeline: DrillTimeline): number {
  const operations = timeline.seen.filter(
    ({ what, subject }) => what === 'operation' && subject.startsWith('takeover '),
  )
  if (operations.some(({ to }) => to === 'braked') && changesOf(timeline, 'owner').length === 0) return 0
  const old = new Set(operations.filter(({ t }) => t < timeline.measured.from).map(({ subject }) => subject))
  const taken = operations.filter(({ subject, to }) => to !== 'braked' && !old.has(subject))
  const silent = changesOf(timeline, 'region').filter(({ from, t }) => from === 'live' && t >= timeline.measured.from)
  return Math.max(new Set(taken.map(({ subject }) => subject)).size, silent.length)
}
