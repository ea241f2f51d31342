import { changesOf, changesSomething } from './drill-timeline.ts'
import type { DrillTimeline } from './drill-timeline.ts'
import type { DrillResult, Objective } from './drill-result.ts'
import { tenantMeasures } from './real-tenants.ts'
import { counted, MEASURE_TITLES, measureTitle, objectiveTexts, sentence, timeText } from './words.ts'
import { longestKindPauseMs } from './write-kind-lines.ts'

type Findings = Omit<DrillResult, 'verdict' | 'why'>
type Decision = Pick<DrillResult, 'verdict' | 'why'>

const decided = (verdict: Decision['verdict'], why: string): Decision => ({ verdict, why: sentence(why) })

/** The first rule that applies decides. */
export function decide(timeline: DrillTimeline, findings: Findings): Decision {
  const { ended } = timeline
  const { claims, objectives, faults, steps, pairs } = findings
  if (ended === undefined)
    return decided('stopped', 'the history ends before the drill does: the runner was killed, or still runs')
  if (timeline.cutShort) {
    const before = ended.why === '' ? '' : `${ended.why}; then `
    return decided(
      'stopped',
      `the drill is not complete: ${before}the runner was ended before it had read the stored data`,
    )
  }

  const invalid = claims.find(({ verdict }) => verdict === 'invalid')
  if (invalid !== undefined) return decided('failed', `the claim that ${invalid.says} does not hold: ${invalid.why}`)
  if (ended.outcome === 'stopped') return decided('stopped', `the drill was stopped: ${ended.why}`)

  const missed = objectives.filter(({ status }) => status === 'missed')
  const idle = faults.find(({ bit }) => !bit)
  if (ended.outcome === 'failed') {
    const step = steps.find(({ status }) => status === 'failed')
    const harmless = step?.name === 'until' && idle !== undefined && faults.every(({ bit }) => !bit)
    if (!harmless)
      return decided(
        'failed',
        step === undefined
          ? `the drill could not go on: ${ended.why}`
          : `step ${step.number} (${step.says}) failed: ${ended.why}`,
      )
  }
  for (const { client, range, outage, failback } of pairs) {
    const open = [outage, failback].find((pause) => pause?.open === true)
    if (open)
      return decided(
        'failed',
        `writes from ${client} to the range of ${range} had not resumed after ${timeText(open.ms)}, when the drill ended`,
      )
  }
  if (missed.length > 0) return decided('failed', missed.map((each) => missText(each, findings)).join('; '))

  if (idle !== undefined)
    return decided('void', `nothing shows that the fault "${idle.says}" had an effect, so the drill proves nothing`)
  if (faults.length === 0 && !changedWithoutFault(timeline))
    return decided('void', 'the drill had no fault and nothing moved, so it proves nothing')

  const unknown = claims.find(({ verdict }) => verdict === 'unknown')
  if (unknown !== undefined) return decided('failed', `it is not known whether ${unknown.says}: ${unknown.why}`)
  const unmeasured = objectives.find(({ status }) => status === 'unknown')
  if (unmeasured !== undefined)
    return decided('failed', `the objective "${MEASURE_TITLES[unmeasured.name]}" could not be measured`)
  return decided('passed', passText(findings))
}

/** A planned move is a rehearsal too. So is a wait in which something happened that a person caused by hand. */
function changedWithoutFault(timeline: DrillTimeline): boolean {
  const kinds = timeline.steps.some(changesSomething)
    ? (['owner'] as const)
    : (['owner', 'region', 'global-leader'] as const)
  return (
    timeline.steps.some(({ name, status }) => (name === 'split' || name === 'merge') && status === 'done') ||
    kinds.some((what) => changesOf(timeline, what).some(({ t }) => t >= timeline.measured.from))
  )
}

function missText(objective: Objective, findings: Findings): string {
  const { limit, measured } = objectiveTexts(objective)
  const { name, unit } = objective
  const unwanted = objective.limit === 'accepted' ? findings.lost?.filter(({ accepted }) => !accepted) : undefined
  if (unwanted?.[0] !== undefined) {
    const { key, range, atMs } = unwanted[0]
    return `no step has accepted the loss of ${counted(unwanted.length, 'acknowledged write')}, such as ${key} for ${range} at ${timeText(atMs)}`
  }
  const found =
    unit === 'ms'
      ? `the ${MEASURE_TITLES[name]} was ${measured}`
      : `there ${objective.measured === 1 ? 'was' : 'were'} ${counted(objective.measured ?? 0, measureTitle(name, findings).slice(0, -1))}`
  return `${found}, and the objective is ${limit}`
}

function passText({ recoveryMs, lost, probed, outages, writeKinds }: Findings): string {
  if (probed) {
    const listed =
      outages?.length === 0
        ? 'no outage hit a tenant'
        : `the quarantine lists ${counted(tenantMeasures(outages).lost ?? 0, 'lost transaction')}`
    return recoveryMs === null ? listed : `the fence was closed for at most ${timeText(recoveryMs)}, and ${listed}`
  }
  const count = lost?.length ?? 0
  const loss =
    count === 0
      ? 'no acknowledged write was lost'
      : `${counted(count, 'acknowledged write')} ${count === 1 ? 'was' : 'were'} lost, which the quarantine lists`
  if (recoveryMs === null) return loss
  return `writes paused for at most ${timeText(Math.max(recoveryMs, longestKindPauseMs(writeKinds)))}, and ${loss}`
}
