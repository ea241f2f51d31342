import { eventsOf } from '@meridian/history'
import type { EventOf } from '@meridian/history'
import type { StepName } from '../file/drill-file.ts'
import { POSTGRES_OPERATIONS } from '../file/step-kinds.ts'
import type { TimedWrite } from '../workload/timed-write.ts'
import { changesOf, changesSomething, overlap, within } from './drill-timeline.ts'
import type { DrillTimeline, Interval } from './drill-timeline.ts'
import { longestOf, NS_PER_MS } from './gaps.ts'
import { byPair, controlGaps, quantile } from './pauses.ts'
import type { Pauses } from './pauses.ts'
import { changeText, counted, timeText } from './words.ts'

type Fault = EventOf<'drill.fault'>

/** Effects are seen a little after their cause has ended. */
const AFTER_NS = 3000 * NS_PER_MS
/** One late answer makes a region look ill until the next poll. */
const ILL_NS_MIN = 2000 * NS_PER_MS
/** Errors count from this number, and from this multiple of the baseline's rate. */
const ERRORS_MIN = 3
const ERRORS_FACTOR = 3
const SLOWER_MS_MIN = 40
const SLOWER_SHARE_MIN = 0.1
const LATENCIES_MIN = 5

const PLANNED: readonly StepName[] = ['transfer', 'evacuate', 'return', 'split', 'merge']
/** Only its own proof shows that one of these has happened, and its pauses prove nothing about a fault beside it. */
const PAUSING: readonly string[] = POSTGRES_OPERATIONS

/** Without its table, a workload on PostgreSQL writes no rows. */
const nounOf = ({ history }: Pick<DrillTimeline, 'history'>): string =>
  eventsOf(history, 'drill.workload')[0]?.probes === true ? 'probe' : 'write'

/** A move that the drill asked for. Its effects on its ranges are not those of a fault. */
interface Move extends Interval {
  readonly ranges: readonly string[]
  /** It may wait for the end of the fault, so it explains no impairment that lasts until then. */
  readonly mayWait?: boolean
}

/** What showed that a fault bit, while it was in force or just after. Empty if nothing did. */
export function signsOf(fault: Fault, timeline: DrillTimeline, pauses: Pauses): readonly string[] {
  const proof = fault.proof === undefined ? [] : [fault.proof]
  if (PAUSING.includes(fault.fault)) return proof
  const next = timeline.steps.find((step) => changesSomething(step) && step.from > fault.t)
  const during = { from: fault.t0, to: Math.min(fault.t + AFTER_NS, next?.from ?? Infinity) }
  const moves = movesOf(timeline, fault)
  return [
    ...proof,
    ...changeSigns(fault, timeline, during, moves),
    ...gapSigns(timeline, pauses, during, moves),
    ...errorSigns(timeline, during, moves),
    ...latencySigns(fault, timeline),
  ]
}

/** An evacuation is a fault and a move. Its own effects count. */
function movesOf(timeline: DrillTimeline, fault: Fault): readonly Move[] {
  const operations = timeline.seen.filter(
    ({ what, subject }) => what === 'operation' && !subject.startsWith('takeover '),
  )
  const moves = timeline.steps
    .filter((step) => PLANNED.includes(step.name) && !(step.name === fault.fault && within(fault.t0, step)))
    .map((step) => {
      // The operation may outlast the step that began it.
      const own = new Set(operations.filter(({ t }) => within(t, step)).map(({ subject }) => subject))
      const last = operations.findLast(({ subject }) => own.has(subject))?.t ?? step.to
      const move = { from: step.from, to: Math.max(step.to, last) + AFTER_NS }
      const moved = changesOf(timeline, 'owner').filter(({ t }) => within(t, move))
      return { ...move, ranges: [timeline.begun.region, ...moved.map(({ subject }) => subject)] }
    })
  const others = timeline.faults.filter((other) => other !== fault && PAUSING.includes(other.fault))
  const ranges = timeline.begun.regions
  return [...moves, ...others.map(({ t0, t }) => ({ from: t0, to: t + AFTER_NS, ranges, mayWait: true }))]
}

/** The first change of each kind. */
function changeSigns(fault: Fault, timeline: DrillTimeline, during: Interval, moves: readonly Move[]): string[] {
  const { seen, baseline } = timeline
  const shows = ({ what, subject, to, t }: EventOf<'drill.seen'>): boolean => {
    const planned = moves.some((move) => within(t, move) && move.ranges.includes(subject))
    const same = seen.filter((other) => other.subject === subject)
    switch (what) {
      case 'owner':
        return !planned
      case 'leader': {
        // Balancing moves leaders too. Only those of the fault's region count.
        const owner = same.findLast((other) => other.what === 'owner' && other.t <= t)?.to ?? subject
        return !planned && owner === fault.region
      }
      case 'health': {
        if (subject !== fault.region && !fault.hit.some((name) => name.includes(subject))) return false
        const health = same.filter((other) => other.what === 'health')
        const well = health.find((other) => other.t > t && other.to === 'ok')?.t ?? Infinity
        const explaining = moves.filter(({ mayWait = false }) => !mayWait || well < fault.t)
        if (explaining.some((move) => within(t, move) && within(well, move))) return false
        return (
          to !== 'ok' && well - t >= ILL_NS_MIN && !health.some((other) => other.t < baseline.to && other.to === to)
        )
      }
      case 'region':
        return to !== 'live'
      case 'global-leader':
        return true
      case 'operation':
        return false
    }
  }
  return (['region', 'owner', 'leader', 'global-leader', 'health'] as const).flatMap((what) => {
    const change = changesOf(timeline, what).find((each) => within(each.t, during) && shows(each))
    return change === undefined ? [] : [changeText(change)]
  })
}

function gapSigns(
  timeline: DrillTimeline,
  { pairs, noiseMs }: Pauses,
  during: Interval,
  moves: readonly Move[],
): string[] {
  const long = pairs
    .flat()
    .filter((gap) => gap.ms > noiseMs && overlap(gap, during) && gap.from > during.from - noiseMs * NS_PER_MS)
    .filter((gap) => !moves.some((move) => overlap(gap, move) && move.ranges.includes(gap.range)))
    .filter((gap) => gap.ms - standstillMs(timeline.writes, gap) > noiseMs)
  const write = longestOf(long.filter(({ kind }) => kind !== 'excused')) ?? longestOf(long)
  const control = controlGaps(timeline)
  const commit = longestOf(
    control?.gaps.filter(
      (gap) =>
        gap.ms > control.noiseMs &&
        overlap(gap, during) &&
        gap.ms - standstillMs(timeline.writes, gap) > control.noiseMs,
    ) ?? [],
  )
  return [
    ...(write === undefined
      ? []
      : [`${nounOf(timeline)}s from ${write.client} to the range of ${write.range} paused for ${timeText(write.ms)}`]),
    ...(commit === undefined ? [] : [`the global tier committed nothing for ${timeText(commit.ms)}`]),
  ]
}

/** The longest part of an interval in which no client sent or heard anything: the runner's machine stood still. */
function standstillMs(writes: readonly TimedWrite[], interval: Interval): number {
  const times = writes
    .flatMap(({ t0, t }) => [t0, t].filter((each) => within(each, interval)))
    .toSorted((a, b) => a - b)
  return (
    [...times, interval.to].reduce((most, t, at) => Math.max(most, t - (times[at - 1] ?? interval.from)), 0) / NS_PER_MS
  )
}

function errorSigns(
  { history, writes, baseline, measured }: DrillTimeline,
  during: Interval,
  moves: readonly Move[],
): string[] {
  const kinds = [
    [
      'request',
      'refused or not answered',
      eventsOf(history, 'refused').filter(({ t }) => !moves.some((move) => within(t, move))),
    ],
    [nounOf({ history }), 'not acknowledged', writes.filter(({ status, t }) => status !== 'ok' && t <= measured.to)],
    ['commit', 'not made by the global tier', eventsOf(history, 'drill.commit').filter(({ ok }) => !ok)],
  ] as const
  const scale = (during.to - during.from) / Math.max(baseline.to - baseline.from, NS_PER_MS)
  return kinds.flatMap(([noun, what, errors]) => {
    const countIn = (interval: Interval): number => errors.filter(({ t }) => within(t, interval)).length
    const count = countIn(during)
    return count >= ERRORS_MIN && count > ERRORS_FACTOR * scale * countIn(baseline)
      ? [`${counted(count, noun)} were ${what}`]
      : []
  })
}

/** A busy machine slows some writes of all pairs. A slow link or node slows nearly all writes of some pairs. */
function latencySigns(fault: Fault, timeline: DrillTimeline): string[] {
  const moved = new Set(
    changesOf(timeline, 'owner').flatMap(({ subject, t }) => (t < fault.t + AFTER_NS ? [subject] : [])),
  )
  const rises = [
    ...byPair(timeline.writes.filter(({ status, range }) => status === 'ok' && !moved.has(range))).values(),
  ].flatMap((writes) => {
    const latencyMs = (interval: Interval, share: number): number | undefined => {
      const own = writes.filter(({ t0 }) => within(t0, interval)).map(({ t0, t }) => (t - t0) / NS_PER_MS)
      return own.length < LATENCIES_MIN ? undefined : quantile(own, share)
    }
    const [usual, fastest] = [latencyMs(timeline.baseline, 0.5), latencyMs({ from: fault.on, to: fault.t }, 0.1)]
    const [write] = writes
    return write === undefined || usual === undefined || fastest === undefined
      ? []
      : [{ ...write, usual, fastest, ms: fastest - usual }]
  })
  const common = rises.length > 1 ? Math.max(0, Math.min(...rises.map(({ ms }) => ms))) : 0
  const most = longestOf(rises.filter(({ client, range }) => client === fault.region || range === fault.region))
  if (most === undefined || most.ms - common < Math.max(SLOWER_MS_MIN, most.usual * SLOWER_SHARE_MIN)) return []
  return [
    `${nounOf(timeline)}s from ${most.client} to the range of ${most.range} took ${timeText(most.fastest)} instead of ${timeText(most.usual)}`,
  ]
}
