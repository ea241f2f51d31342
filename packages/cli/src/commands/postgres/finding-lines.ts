import { generalOf } from '@meridian/postgres'
import type { Finding } from '@meridian/postgres'
import { counted } from '@meridian/topology'
import { wrapText } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'
import { printable } from '../../print/printable.ts'
import { byDanger } from './finding-order.ts'

export interface DatabaseFindings {
  readonly database: string
  readonly findings: readonly Finding[]
}

export const INDENT = ' '.repeat(11)
export const WIDTH_MAX = 120
/** Of a kind with more statements, only the first fix is printed. */
const STATEMENTS_MAX = 10

export const headLine = ({ paint }: Layout, { severity, code }: Finding, text: string): string =>
  `  ${paint(severity === 'refused' ? 'bad' : 'faint', severity)}  ${printable(text)} [${code}]`

export const statementLine = (statement: string): string => `${INDENT}  ${printable(statement)};`

export const findingLines = (layout: Layout, finding: Finding): string[] => [
  headLine(layout, finding, `${finding.subject}: ${finding.message}`),
  ...finding.fix.map(statementLine),
]

/** Findings with equal keys say the same about their subjects. */
export const kindOf = (finding: Finding): string => `${finding.severity} ${finding.code} ${generalOf(finding).message}`

/** Its name in the list of a kind. */
export function subjectOf(finding: Finding): string {
  const { detail } = generalOf(finding)
  return detail === undefined ? finding.subject : `${finding.subject} (${detail})`
}

/** @param kind findings that say the same about their subjects */
function kindLines(layout: Layout, kind: readonly Finding[]): string[] {
  const [first] = kind
  if (first === undefined || kind.length === 1) return kind.flatMap((finding) => findingLines(layout, finding))
  const subjects = kind.map(subjectOf)
  const all = [...new Set(kind.flatMap(({ fix }) => fix))]
  const shown = all.length > STATEMENTS_MAX ? (kind.find(({ fix }) => fix.length > 0)?.fix ?? []) : all
  const more = all.length - shown.length
  const width = Math.min(layout.width, WIDTH_MAX) - INDENT.length
  return [
    headLine(layout, first, `each of these ${kind.length}: ${generalOf(first).message}`),
    ...wrapText(printable(subjects.join(', ')), width).map((line) => INDENT + line),
    ...shown.map(statementLine),
    ...(more > 0 ? [`${INDENT}  and ${counted(more, 'more statement')}: see meridian postgres check --sql`] : []),
  ]
}

/** The lines of each kind, the worst first. Equal keys mean equal findings and fixes. */
function kindsOf(layout: Layout, findings: readonly Finding[]): Map<string, string[]> {
  const kinds = Map.groupBy(findings.toSorted(byDanger), kindOf)
  return new Map(kinds.values().map((kind) => [JSON.stringify(kind), kindLines(layout, kind)]))
}

/** Each kind once, with its subjects and its fix. What all databases share comes first. */
export function reportLines(layout: Layout, reports: readonly DatabaseFindings[]): string[] {
  const all = reports.map(({ database, findings }) => ({ database, kinds: kindsOf(layout, findings) }))
  const isShared = (key: string): boolean => all.length > 1 && all.every(({ kinds }) => kinds.has(key))
  const shared = [...(all[0]?.kinds ?? [])].flatMap(([key, lines]) => (isShared(key) ? lines : []))
  return [
    ...(shared.length === 0 ? [] : [`each of the ${all.length} databases`, ...shared, '']),
    ...all.flatMap(({ database, kinds }) => {
      const own = [...kinds].flatMap(([key, lines]) => (isShared(key) ? [] : lines))
      const none = shared.length === 0 ? '  nothing found' : '  nothing else found'
      return [printable(database), ...(own.length === 0 ? [none] : own), '']
    }),
  ]
}
