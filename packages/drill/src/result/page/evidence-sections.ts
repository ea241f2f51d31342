import type { Verdict } from '@meridian/history/checkers'
import { markup, table } from '@meridian/tax/page'
import type { Markup, MarkupPart } from '@meridian/tax/page'
import { firstOf, shellWord } from '@meridian/topology'
import type { DrillResult, StepResult } from '../drill-result.ts'
import { baselineWarnings, changeText, countText, sentence, timeText } from '../words.ts'
import { atText, figures, longSection, mark, note, section, words } from './parts.ts'

const HIT_SHOWN = 12
const CHANGES_SHOWN = 30

export function faultsSection({ faults }: DrillResult): Markup | null {
  if (faults.length === 0) return null
  const rows = faults.map(({ says, hit, fromMs, toMs, bit, signs }) => {
    return [
      markup`<div class="half">${says}<br>${atText(fromMs)} to ${atText(toMs)}<small>${firstOf(hit, HIT_SHOWN)}</small></div>`,
      bit ? signs.map((sign) => markup`<div>${sentence(sign)}</div>`) : mark('void', 'nothing'),
    ]
  })
  return longSection('Faults', table([words('Fault, and what it hit'), words('What showed its effect')], rows))
}

const CLAIM_MARKS: Readonly<Record<Verdict['verdict'], Markup>> = {
  valid: mark('passed', 'holds'),
  invalid: mark('failed', 'violated'),
  unknown: mark('void', 'unknown'),
}

export function claimsSection({ claims }: DrillResult): Markup | null {
  if (claims.length === 0) return null
  const rows = claims.map(({ says, why, verdict }) => [
    markup`${sentence(says)}<small>${why}</small>`,
    CLAIM_MARKS[verdict],
  ])
  return longSection('Invariants', table([words('Claim, and its evidence'), figures('Result')], rows))
}

export function limitsSection({ notJudged, faults, run, baseline, probed }: DrillResult): Markup {
  const items = [
    run.setting === 'lab'
      ? 'It ran in a lab on one machine. The figures of a deployment differ.'
      : `Its clients ${probed ? 'probed' : 'wrote to'} only the ranges of its own workload.`,
    ...baselineWarnings(baseline),
    ...new Set(faults.filter((fault) => fault.note !== '').map((fault) => `Fault "${fault.says}": ${fault.note}`)),
    ...[...Map.groupBy(notJudged, ({ why }) => why)].map(
      ([why, claims]) => `Not judged: ${claims.map(({ says }) => says).join('; ')}. Reason: ${why}`,
    ),
  ]
  return section(
    'What this drill does not show',
    markup`<ul>${items.map((item) => markup`<li>${sentence(item)}</li>`)}</ul>`,
  )
}

const STEP_MARKS: Readonly<Record<StepResult['status'], MarkupPart>> = {
  done: 'done',
  failed: mark('failed', 'failed'),
  unfinished: mark('stopped', 'unfinished'),
  skipped: 'not run',
}

export function stepsSection({ steps }: DrillResult): Markup {
  const rows = steps.map(({ number, says, span, status }) => [
    `${number}. ${says}`,
    span === null ? '–' : atText(span.fromMs),
    span === null ? '–' : timeText(span.toMs - span.fromMs),
    STEP_MARKS[status],
  ])
  return longSection('Steps', table([words('Step'), figures('Began'), figures('Took'), figures('Result')], rows))
}

export function changesSection({ changes }: DrillResult): Markup | null {
  const real = changes.filter(({ from, what }) => from !== '' && what !== 'operation')
  if (real.length === 0) return null
  const rows = real.slice(0, CHANGES_SHOWN).map((change) => [sentence(changeText(change)), atText(change.atMs)])
  return longSection(
    'Changes in the cluster',
    table([words('Change'), figures('Seen')], rows),
    real.length > CHANGES_SHOWN ? note(`${countText(real.length - CHANGES_SHOWN)} more are in report.json.`) : null,
  )
}

export const startText = ({ startedAt }: DrillResult['run']): string =>
  startedAt.replace(/^(.{10})T(.{8})(\.\d+)?Z$/, '$1 $2 UTC')

export function runSection({ run, drill, probed }: DrillResult): Markup {
  const versions = [...Map.groupBy(Object.entries(run.versions), ([, version]) => version)]
  const facts: readonly (readonly [string, MarkupPart])[] = [
    ['Run by', run.requester],
    ['Reason', run.reason],
    ['Started', `${startText(run)}, for ${timeText(run.durationMs)}`],
    ['Cluster', `${run.cluster} (${run.setting}: ${run.regions.join(', ')})`],
    ['Operation', markup`<code>${run.id}</code>`],
    ['Versions', versions.map(([version, of]) => `${version} (${of.map(([name]) => name).join(', ')})`).join('; ')],
    [
      'Workload',
      `${drill.workload.kind}${drill.workload.writes === 'all' ? ' with every kind of write' : ''}, up to ${drill.workload.rate} ${probed ? 'probes' : 'writes'} per second, seed ${run.seed}`,
    ],
    [
      'To repeat it',
      markup`<code>${[...(run.command[0] === 'meridian' ? [] : ['meridian']), ...run.command].map(shellWord).join(' ')}</code>`,
    ],
  ]
  const lines = ['Run by', 'Reviewed by'].map(
    (role) => markup`<span>${role}</span><span>Date</span><span>Signature</span>`,
  )
  return section(
    'Record and signatures',
    markup`<dl>${facts.filter(([, value]) => value !== '').map(([name, value]) => markup`<dt>${name}</dt><dd>${value}</dd>`)}</dl>`,
    note(markup`<code>meridian drill judge</code> computes this report again from the history of the run.`),
    markup`<div class="sign">${lines}</div>`,
  )
}
