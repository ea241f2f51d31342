import { stripVTControlCharacters } from 'node:util'
import { generalOf } from '@meridian/postgres'
import type { Finding } from '@meridian/postgres'
import { cutTo } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'
import { printable } from '../../print/printable.ts'
import { headLine, INDENT, kindOf, reportLines, statementLine, subjectOf, WIDTH_MAX } from './finding-lines.ts'
import type { DatabaseFindings } from './finding-lines.ts'
import { byDanger, gradeOf } from './finding-order.ts'

/** The findings of all databases that say the same. */
interface Kind {
  readonly first: Finding
  readonly subjects: readonly string[]
  readonly statements: readonly string[]
  /** Empty if all databases have it. */
  readonly onlyIn: readonly string[]
}

const ROWS_MAX = 30
const HEAD_CHARS_MAX = 500
const STATEMENTS_MAX = 2
const WHERE = 'See every finding with meridian postgres check --all, and the fixes with --sql.'

/**
 * The whole report if it fits so many rows of the screen. Else the worst kinds, each with a few of its subjects, and how many
 * findings of each code are left out.
 */
export function screenLines(layout: Layout, reports: readonly DatabaseFindings[], rowsMax = ROWS_MAX): string[] {
  const width = Math.min(layout.width, WIDTH_MAX)
  const fits = (lines: readonly string[]): boolean =>
    lines.reduce((rows, line) => rows + (Math.ceil(stripVTControlCharacters(line).length / width) || 1), 0) <= rowsMax
  const whole = reportLines(layout, reports)
  if (fits(whole)) return whole
  const kinds = kindsOf(reports)
  const wanted = inTurns(kinds)
  const linesOf = (count: number): string[] => {
    const shown = new Set(wanted.slice(0, count))
    return [
      ...kinds.filter((kind) => shown.has(kind)).flatMap((kind) => kindLines(layout, kind, width - INDENT.length)),
      '',
      ...leftOutLines(kinds.filter((kind) => !shown.has(kind))),
      WHERE,
    ]
  }
  let count = 1
  while (count < kinds.length && fits(linesOf(count + 1))) count++
  return linesOf(count)
}

function kindsOf(reports: readonly DatabaseFindings[]): Kind[] {
  const all = reports.flatMap(({ database, findings }) => findings.map((finding) => ({ database, finding })))
  return [...Map.groupBy(all, ({ finding }) => kindOf(finding)).values()]
    .flatMap((same) => {
      const [first] = same
      const databases = [...new Set(same.map(({ database }) => database))]
      if (first === undefined) return []
      return {
        first: first.finding,
        subjects: [...new Set(same.map(({ finding }) => subjectOf(finding)))],
        statements: [...new Set(same.flatMap(({ finding }) => finding.fix))],
        onlyIn: databases.length === reports.length ? [] : databases,
      }
    })
    .toSorted((a, b) => byDanger(a.first, b.first))
}

/** Within a grade the codes take turns, so one with many kinds hides no other. The exception comes before the rule. */
function inTurns(kinds: readonly Kind[]): Kind[] {
  return [...Map.groupBy(kinds, labelOf).values()]
    .flatMap((same) =>
      same.toSorted((a, b) => a.subjects.length - b.subjects.length).map((kind, turn) => ({ kind, turn })),
    )
    .toSorted((a, b) => gradeOf(a.kind.first) - gradeOf(b.kind.first) || a.turn - b.turn)
    .map(({ kind }) => kind)
}

const labelOf = ({ first: { severity, code } }: Kind): string => (severity === 'refused' ? `refused ${code}` : code)

function kindLines(layout: Layout, { first, subjects, statements, onlyIn }: Kind, width: number): string[] {
  const isOne = subjects.length === 1
  const head = isOne
    ? `${cutTo(first.subject, width)}: ${first.message}`
    : `each of these ${subjects.length}: ${generalOf(first).message}`
  const showsFix = first.severity === 'refused' && statements.length <= STATEMENTS_MAX
  return [
    headLine(layout, first, cutTo(head, HEAD_CHARS_MAX)),
    ...(isOne ? [] : [INDENT + someOf(subjects, width)]),
    ...(onlyIn.length === 0 ? [] : [`${INDENT}only in ${someOf(onlyIn, width - 'only in '.length)}`]),
    ...(showsFix && statements.join().length <= HEAD_CHARS_MAX ? statements.map(statementLine) : []),
  ]
}

/** As many names as fit, and at least one. */
function someOf(names: readonly string[], width: number): string {
  const textOf = (count: number): string =>
    printable(names.slice(0, count).join(', ')) + (count < names.length ? ` and ${names.length - count} more` : '')
  if (textOf(names.length).length <= width) return textOf(names.length)
  let count = 1
  while (textOf(count + 1).length <= width) count++
  return textOf(count)
}

function leftOutLines(kinds: readonly Kind[]): string[] {
  const counts = [...Map.groupBy(kinds, labelOf)].map(
    ([label, same]) => `${same.reduce((sum, { subjects }) => sum + subjects.length, 0)} ${label}`,
  )
  return counts.length === 0 ? [] : [`Not shown: ${counts.join(', ')}.`]
}
