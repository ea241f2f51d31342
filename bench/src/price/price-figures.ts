// Turns `price.jsonl`, the results of `meridian bench price`, into tables for the documents and the terminal. That file has a
// line for each part (one measurement, such as `cpu`) and each release: `checkout` is this source tree, and `previous` is the
// release before it. `ROWS` in price-rows.ts says what each figure is divided by (`beside`), and which value it should reach
// (`aim`).
import { markdownTable } from '../documents/markdown-table.ts'
import { atCommit, figure, linesOf, runText } from '../speed-line.ts'
import { verdictOf } from '../verdict.ts'
import { RELEASES } from './price-lines.ts'
import type { PartName, PriceLine, ReleaseName } from './price-lines.ts'
import { AIMS_BASELINE, ROWS } from './price-rows.ts'
import type { Row } from './price-rows.ts'

const NO_RESULTS = 'Not measured yet: `./meridian bench price`.'
const UNKNOWN = 'not measured'
const BREAKDOWN_ENTRIES = 10

type Lines = readonly PriceLine[]

interface Cell {
  readonly value: number | undefined
  /** What the value is compared with. */
  readonly base: number | undefined
  readonly ratio: number | undefined
}

const shown = (value: number | undefined): string =>
  value === undefined ? UNKNOWN : figure(Number(value.toPrecision(3)))
const versionOf = (lines: Lines, name: ReleaseName): string | undefined =>
  lines.findLast(({ release }) => release === name)?.version

function figureOf(lines: Lines, release: ReleaseName, part: PartName, name: string): number | undefined {
  const value = lines.find((line) => line.release === release && line.part === part)?.figures[name]
  return Number.isFinite(value) ? value : undefined
}

function cellOf(lines: Lines, release: ReleaseName, { part, figure: name, beside }: Row): Cell {
  const value = figureOf(lines, release, part, beside === 'plain' ? `meridian.${name}` : name)
  let base: number | undefined
  if (beside === 'plain') base = figureOf(lines, release, part, `plain.${name}`)
  if (beside === 'previous' && release === 'checkout') base = figureOf(lines, 'previous', part, name)
  if (typeof beside === 'object') base = figureOf(lines, release, part, beside.figure)
  // Noise can make a difference of two medians negative, and its ratio would then meet any aim.
  const ratio = value !== undefined && base !== undefined && value > 0 && base > 0 ? value / base : undefined
  return { value, base, ratio }
}

const cellText = ({ value, ratio }: Cell): string =>
  `${shown(value)}${ratio === undefined ? '' : ` (${ratio.toFixed(2)}x)`}`

/** The last two cells of a row. They are empty without an aim, or if the aim was set against another previous release. */
function judge(lines: Lines, row: Row): readonly [aim: string, verdict: string] {
  const { aim, beside, isMoreBetter = false } = row
  const previous = versionOf(lines, 'previous') ?? AIMS_BASELINE
  if (aim === undefined || (beside === 'previous' && previous !== AIMS_BASELINE)) return ['', '']
  const reached = cellOf(lines, 'checkout', row)[beside === undefined ? 'value' : 'ratio']
  return [
    `at ${isMoreBetter ? 'least' : 'most'} ${figure(aim)}${beside === undefined ? '' : 'x'}`,
    reached === undefined ? UNKNOWN : verdictOf(isMoreBetter ? reached >= aim : reached <= aim),
  ]
}

/** The whole table: both releases, plain PostgreSQL and the aims. @param jsonl undefined if there is no results file */
export function priceTable(jsonl: string | undefined): string {
  if (jsonl === undefined) return NO_RESULTS
  const { run, lines } = linesOf<PriceLine>(jsonl, 'price')
  const table = markdownTable(
    1,
    ['what', 'plain', ...RELEASES.map((name) => versionOf(lines, name) ?? name), 'aim', 'verdict'],
    ROWS.map((row) => [
      row.what,
      row.beside === 'plain' ? shown(cellOf(lines, 'checkout', row).base) : '',
      ...RELEASES.map((release) => cellText(cellOf(lines, release, row))),
      ...judge(lines, row),
    ]),
  )
  const older = lines.filter(({ release, commit }) => release === 'checkout' && commit !== run.commit)
  const notes = Array.from(
    Map.groupBy(older, ({ commit }) => commit),
    ([commit, same]) => ` Measured earlier,${atCommit(commit)}: ${same.map(({ part }) => part).join(', ')}.`,
  )
  const legend =
    'Plain is PostgreSQL behind PgBouncer, with a native subscriber. It takes turns with each release, and its column shows the turns with the newer one. ' +
    'A ratio compares with plain where that has a figure, with what its row names, or else with the previous release.'
  return `${runText(run)}${notes.join('')}\n\n${table}\n\n${legend}`
}

/** The figures of the checkout that users ask for first. @param jsonl undefined if there is no results file */
export function priceHeadline(jsonl: string | undefined): string {
  if (jsonl === undefined) return NO_RESULTS
  const { run, lines } = linesOf<PriceLine>(jsonl, 'price')
  const rows = ROWS.filter(({ isHeadline }) => isHeadline).map((row) => {
    const cell = cellOf(lines, 'checkout', row)
    const { value = 0, base = 0, ratio } = cell
    const added = `${shown(value)} (${value < base ? '' : '+'}${(value - base).toFixed(2)})`
    return [row.what, shown(cell.base), row.figure.endsWith('Ms') && ratio !== undefined ? added : cellText(cell)]
  })
  const idle = ['CPU of three idle regions, % of a core', '', shown(figureOf(lines, 'checkout', 'idle', 'cpuPercent'))]
  return markdownTable(
    1,
    [`on ${run.cores} cores`, 'PostgreSQL with PgBouncer and a subscriber', 'Meridian'],
    [...rows, idle],
  )
}

/** For each part that has missed an aim, the first entries of its breakdowns, such as the CPU time by kind of process. */
export function missedAims(jsonl: string): string[] {
  const { lines } = linesOf<PriceLine>(jsonl, 'price')
  const missed = ROWS.filter((row) => judge(lines, row)[1] === 'not met').map(({ part }) => part)
  return lines
    .filter(({ release, part }) => release === 'checkout' && missed.includes(part))
    .flatMap(({ part, breakdowns }) =>
      Object.entries(breakdowns).map(([title, amounts]) => {
        const first = Object.entries(amounts).slice(0, BREAKDOWN_ENTRIES)
        return [`${part}, ${title}`, ...first.map(([name, amount]) => `${shown(amount).padStart(9)}  ${name}`)].join(
          '\n',
        )
      }),
    )
}
