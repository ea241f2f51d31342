import { outageReportLines, printable, tableLines, wrapText } from '@meridian/cli'
import type { Layout, Tone } from '@meridian/cli'
import type { DrillResult, Objective } from './drill-result.ts'
import { movedRows, movesSummary, worstTenants } from './real-tenants.ts'
import {
  attemptNoun,
  baselineWarnings,
  counted,
  lagText,
  measureTitle,
  NO_ROWS_WRITTEN,
  objectiveTexts,
  phaseTime,
  phaseTitle,
  sentence,
} from './words.ts'
import { writeKindLines } from './write-kind-lines.ts'

const TONES: Readonly<Record<Objective['status'], Tone>> = { met: 'good', missed: 'bad', unknown: 'bad', none: 'plain' }
const SIGNS_SHOWN = 2
const TENANTS_SHOWN = 10

const restOf = ({ tenants: { length } }: { readonly tenants: readonly unknown[] }): string[] =>
  length > TENANTS_SHOWN ? [`The report has ${length - TENANTS_SHOWN} more.`, ''] : ['']

/** The result for a terminal. The verdict comes last, where the eye is. */
export function resultLines(result: DrillResult, layout: Layout): string[] {
  const { verdict, recovery, claims, notJudged } = result
  const wrapped = (text: string): string[] => wrapText(printable(text), layout.width)
  const rows = result.objectives.map((objective) => {
    const { limit, measured, predicted } = objectiveTexts(objective)
    const { name, status } = objective
    return [
      measureTitle(name, result),
      measured,
      limit || '-',
      predicted || '-',
      { text: status === 'none' ? '' : status, tone: TONES[status] },
    ]
  })
  const columns = [
    { title: 'measure', wrap: true },
    { title: 'measured' },
    { title: 'objective' },
    { title: 'predicted' },
    { title: '' },
  ]
  const phases = (recovery?.phases ?? []).flatMap((phase) =>
    phase.ms === null ? [] : [`${phaseTitle(phase)} ${phaseTime(phase.ms)}`],
  )
  const valid = claims.filter((claim) => claim.verdict === 'valid')
  const notes = [
    ...(result.probed ? [NO_ROWS_WRITTEN] : []),
    ...result.faults.map(({ says, signs, lag }) =>
      sentence(
        `fault "${says}": ${[...signs.slice(0, SIGNS_SHOWN), ...(signs.length === 0 ? ['no effect was seen'] : []), ...(lag === null ? [] : [lagText(lag)])].join('; ')}`,
      ),
    ),
    ...(recovery === null || phases.length === 0
      ? []
      : [`Recovery of the range of ${recovery.range}: ${phases.join(', ')}.`]),
    ...(result.writes.excused === 0
      ? []
      : [
          `Not counted: ${counted(result.writes.excused, attemptNoun(result))} that clients inside a lost region could not make.`,
        ]),
    ...baselineWarnings(result.baseline),
    `Claims: ${valid.length} of ${claims.length} hold${notJudged.length === 0 ? '' : `, ${notJudged.length} not judged`}.`,
    ...(verdict === 'stopped' ? [] : claims).flatMap((claim) =>
      claim.verdict === 'valid' ? [] : [`Claim ${claim.claim} is ${claim.verdict}: ${claim.why}`],
    ),
  ]
  const tone = verdict === 'passed' ? 'good' : 'bad'
  return [
    ...tableLines(columns, rows, layout),
    '',
    ...writeKindLines(result.writeKinds, layout),
    ...(result.outages ?? []).flatMap((report) => [
      ...outageReportLines(worstTenants(report, TENANTS_SHOWN), layout),
      ...restOf(report),
    ]),
    ...result.moves.flatMap((moved) => [
      ...movesSummary(moved),
      '',
      ...tableLines(
        [
          { title: 'tenant', wrap: true },
          { title: 'frozen', align: 'right' },
        ],
        movedRows(moved, TENANTS_SHOWN),
        layout,
      ),
      ...restOf(moved),
    ]),
    ...notes.flatMap(wrapped),
    '',
    ...wrapped(`${verdict.toUpperCase()}: ${result.drill.name} in ${result.run.region}. ${result.why}`).map((line) =>
      layout.paint(tone, line),
    ),
  ]
}
