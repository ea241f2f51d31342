import { eventsOf } from '@meridian/history'
import type { HistoryEvent } from '@meridian/history'
import { stepText } from '../file/step-kinds.ts'
import { judgeWorkload } from '../workload/judge-workload.ts'
import type { LostWrite } from '../workload/judge-workload.ts'
import type { TimedWrite } from '../workload/timed-write.ts'
import { changesOf, timelineOf, overlap } from './drill-timeline.ts'
import type { DrillTimeline } from './drill-timeline.ts'
import { RESULT_FORMAT, RESULT_VERSION } from './drill-result.ts'
import type { DrillResult, FaultResult, LostWriteResult, Pause, Recovery, StepResult } from './drill-result.ts'
import { decide } from './drill-verdict.ts'
import { NS_PER_MS } from './gaps.ts'
import type { Gap } from './gaps.ts'
import { objectivesOf } from './objectives.ts'
import { pausesOf, quantile, sendingIntervalMs, worstOf } from './pauses.ts'
import type { Pauses } from './pauses.ts'
import { phasesOf } from './phases.ts'
import { movesOf, outagesOf } from './real-tenants.ts'
import { signsOf } from './signs.ts'
import { storeClaims } from './store-claims.ts'
import { writeKindsOf } from './write-kinds.ts'

const INTERVALS_MAX = 200
const INTERVAL_MS_MIN = 500
/** A write that waits out an outage is acknowledged too. The timeline must not show it as served. */
const PROMPT_MS_MIN = 1000

/**
 * The verdict and the measures of a drill. The same history always gives the same result.
 *
 * @throws MeridianError INVALID_ARGUMENT if the history is not that of one drill
 */
export function judgeDrill(history: readonly HistoryEvent[]): DrillResult {
  const timeline = timelineOf(history)
  const { begun, baseline, measured, msAt } = timeline
  const { id, region, regions, setting, cluster, startedAt, requester, reason, versions, seed, command, witnessed } =
    begun
  const pauses = pausesOf(timeline)
  const workload = judgeWorkload(history)
  const stores = storeClaims(timeline)
  const { unread } = workload
  const wasRead =
    workload.lost.length > 0 ||
    (unread === 0 && workload.claims.some(({ claim, verdict }) => claim === 'no-loss' && verdict !== 'unknown'))
  const recovery = recoveryOf(timeline, pauses)
  const lost = wasRead ? lostOf(timeline, workload.lost) : null
  const writes = countWrites(timeline, pauses)
  const outages = timeline.cutShort && begun.drill.workload.kind === 'postgres' ? null : outagesOf(history)
  const moves = movesOf(history)
  const probed = eventsOf(history, 'drill.workload')[0]?.probes === true
  const findings = {
    recoveryMs: recovery === null || recovery.open ? null : recovery.ms,
    run: {
      id,
      region,
      regions,
      setting,
      cluster,
      startedAt,
      durationMs: msAt(measured.to),
      requester,
      reason,
      versions,
      seed,
      command,
      witnessed,
    },
    drill: begun.drill,
    objectives: objectivesOf(timeline, pauses, { recovery, lost, unread, writes, outages, moves, probed }),
    recovery,
    pairs: pairsOf(timeline, pauses),
    baseline: {
      ms: msAt(baseline.to) - msAt(baseline.from),
      gapMs: pauses.baselineGapMs === null ? null : Math.round(pauses.baselineGapMs),
    },
    writes,
    writeKinds: writeKindsOf(history),
    lost,
    unread,
    outages,
    moves,
    probed,
    faults: faultsOf(timeline, pauses),
    steps: stepsOf(timeline),
    claims: [...workload.claims, ...stores.claims],
    notJudged: [...workload.notJudged, ...stores.notJudged],
    changes: timeline.seen.map(({ t, what, subject, from, to }) => ({ atMs: msAt(t), what, subject, from, to })),
    load: loadOf(timeline, pauses),
  }
  const head = { format: RESULT_FORMAT, version: RESULT_VERSION } as const
  return { ...head, ...decide(timeline, { ...head, ...findings }), ...findings }
}

function pauseOf({ msAt }: DrillTimeline, { from, to, open }: Gap): Pause {
  return { fromMs: msAt(from), toMs: msAt(to), ms: msAt(to) - msAt(from), open }
}

function recoveryOf(timeline: DrillTimeline, { pairs }: Pauses): Recovery | null {
  const gap = worstOf(pairs.flat(), 'outage')
  // The loss of a region is measured only by a client elsewhere that writes to its range.
  const watched = timeline.faults.every(
    ({ whole, region }) => !whole || timeline.writes.some(({ client, range }) => range === region && client !== region),
  )
  if (gap === undefined || !watched || timeline.ended === undefined) return null
  return { client: gap.client, range: gap.range, ...pauseOf(timeline, gap), phases: phasesOf(timeline, gap) }
}

function pairsOf(timeline: DrillTimeline, { pairs }: Pauses): DrillResult['pairs'] {
  return pairs
    .flatMap((gaps) => {
      const [outage = null, failback = null, excused = null] = (['outage', 'failback', 'excused'] as const)
        .map((kind) => worstOf(gaps, kind))
        .map((gap) => gap && pauseOf(timeline, gap))
      return gaps.slice(0, 1).map(({ client, range }) => ({ client, range, outage, failback, excused }))
    })
    .toSorted((a, b) => (`${a.range} ${a.client}` < `${b.range} ${b.client}` ? -1 : 1))
}

function countWrites({ writes, faults }: DrillTimeline, { pairs }: Pauses): DrillResult['writes'] {
  const counts = { acknowledged: 0, failed: 0, unknown: 0, excused: 0 }
  // A region needs some time to come back after its fault has ended.
  const returning = pairs
    .flat()
    .filter(({ kind, from, to }) => kind === 'excused' && faults.some(({ t }) => from <= t && t <= to))
  for (const { client, range, status, t0, t } of writes) {
    const sent = { from: t0, to: t }
    if (status === 'ok') counts.acknowledged += 1
    else if (
      faults.some(
        (fault) => fault.whole && fault.region === client && overlap(sent, { from: fault.t0, to: fault.t }),
      ) ||
      returning.some((gap) => gap.client === client && gap.range === range && overlap(sent, gap))
    )
      counts.excused += 1
    else counts[status] += 1
  }
  return counts
}

/** A region that is cut off acknowledges writes for some seconds more. So ages count back from its last one, if that is later. */
function lostOf(timeline: DrillTimeline, lost: readonly LostWrite[]): readonly LostWriteResult[] {
  const moves = changesOf(timeline, 'owner')
  const moveAfter = ({ range, t }: LostWrite) => moves.find((move) => move.subject === range && move.t > t)
  // The owners of global rows and of the restricted tenant are not watched, and a promotion changes no owner.
  const faultAfter = ({ t }: LostWrite) => timeline.faults.find((fault) => fault.t > t)
  const promotionAt = ({ t }: LostWrite) =>
    timeline.faults.find((each) => each.fault === 'promote' && each.t0 <= t && t <= each.t)
  const causeOf = (write: LostWrite) => promotionAt(write) ?? moveAfter(write) ?? faultAfter(write)
  // The writes are in the order of time, so the last of each cause stays.
  const newest = new Map(lost.map((write) => [causeOf(write), write.t]))
  return lost.map((write) => {
    const { key, client, range, t, declared, lostIn = range } = write
    // An acknowledgement may arrive after the step has ended, but the write was sent before.
    const accepted = timeline.faults.some(
      (step) => step.accepted?.ranges.includes(lostIn) === true && t >= step.accepted.since && write.t0 <= step.t,
    )
    const moved = moveAfter(write)
    const before = timeline.faults.filter(({ t0 }) => t0 < (moved?.t ?? Infinity))
    // The fault that took its owner away, rather than one that only made the standby lag.
    const taking = moved ? before.findLast(({ whole, region }) => whole && region === moved.from) : faultAfter(write)
    const fault = promotionAt(write) ?? taking ?? before.at(-1)
    const end = Math.max(fault?.on ?? timeline.measured.from, newest.get(causeOf(write)) ?? t)
    return {
      key,
      client,
      range,
      atMs: timeline.msAt(t),
      ageMs: timeline.msAt(end) - timeline.msAt(t),
      declared,
      accepted,
    }
  })
}

function faultsOf(timeline: DrillTimeline, pauses: Pauses): readonly FaultResult[] {
  return timeline.faults.map((event) => {
    const { fault, says, region, whole, hit, note, lag = null } = event
    const signs = signsOf(event, timeline, pauses)
    const span = { fromMs: timeline.msAt(event.on), toMs: timeline.msAt(event.t) }
    return { fault, says, region, whole, ...span, hit, note, lag, bit: signs.length > 0, signs }
  })
}

function stepsOf({ begun, steps, msAt }: DrillTimeline): readonly StepResult[] {
  return begun.drill.steps.map((written, at) => {
    const { name } = written
    const step = steps.find(({ number }) => number === at + 1)
    const span = step === undefined ? null : { fromMs: msAt(step.from), toMs: msAt(step.to) }
    return {
      number: at + 1,
      name,
      says: step?.says ?? stepText(written, (text) => (text === '$region' ? begun.region : text)),
      status: step?.status ?? 'skipped',
      span,
    }
  })
}

function loadOf({ writes, baseline, measured, msAt }: DrillTimeline, { pairs, noiseMs }: Pauses): DrillResult['load'] {
  const usual = writes
    .filter(({ status, t }) => status === 'ok' && t <= baseline.to)
    .map(({ t0, t }) => (t - t0) / NS_PER_MS)
  const promptMs = Math.max(1, Math.ceil((quantile(usual, 0.99) ?? 0) / PROMPT_MS_MIN)) * PROMPT_MS_MIN
  const durationMs = Math.max(1, msAt(measured.to))
  const sendingMs = sendingIntervalMs(writes)
  // Intervals that are shorter than the time between two writes would alternate between full and empty.
  const steps = Math.max(
    Math.ceil(durationMs / INTERVALS_MAX / INTERVAL_MS_MIN),
    Math.round(sendingMs / INTERVAL_MS_MIN),
  )
  const intervalMs = steps * INTERVAL_MS_MIN
  const due = Math.max(1, Math.round(intervalMs / (sendingMs || intervalMs)))
  const clients = [...Map.groupBy(writes, ({ client }) => client)].map(([region, own]) => {
    const sentIn = Map.groupBy(own, ({ t0 }) => Math.floor(msAt(t0) / intervalMs))
    const intervals = Array.from({ length: Math.ceil(durationMs / intervalMs) }, (_, at) => sentIn.get(at) ?? [])
    const isPrompt = ({ status, t0, t }: TimedWrite): boolean => status === 'ok' && t - t0 <= promptMs * NS_PER_MS
    const pauses = pairs.flat().filter(({ client, ms }) => client === region && ms > noiseMs)
    const skippedIn = (sent: readonly TimedWrite[], at: number): number =>
      pauses
        .filter(({ from, to }) => msAt(from) <= at * intervalMs && (at + 1) * intervalMs <= msAt(to))
        .reduce((sum, pause) => sum + Math.max(0, due - sent.filter(({ range }) => range === pause.range).length), 0)
    return {
      region,
      skipped: intervals.map(skippedIn),
      sent: intervals.map(({ length }) => length),
      prompt: intervals.map((sent) => sent.filter(isPrompt).length),
    }
  })
  return { intervalMs, promptMs, clients: clients.toSorted((a, b) => (a.region < b.region ? -1 : 1)) }
}
