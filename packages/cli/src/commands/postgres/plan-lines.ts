// Prints the plan that the user confirms before `meridian postgres adopt` or `meridian init` puts a database behind Meridian.
// A review, or mark, is a REVIEW comment on an uncertain guess in the tables file, which says which tables belong to tenants. A
// claimed index stays unique in all regions, because the home (the region that writes global rows) records each value. The
// fence is the triggers that refuse writes to tenants that a database does not own.
import type { Finding } from '@meridian/postgres'
import type { AdoptionPlan, Review } from '@meridian/postgres/adopt'
import { counted } from '@meridian/topology'
import { cutTo, wrapText } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'
import { printable } from '../../print/printable.ts'
import { reportLines, WIDTH_MAX } from './finding-lines.ts'
import { byDanger } from './finding-order.ts'
import { byHandLines, standbyLines } from './restart-lines.ts'

/**
 * The plan to confirm. From `AdoptionPlan` it has the `databases` with their steps, the `source` (the database whose schema and
 * rows the others get), the `findings` (its warnings), and the `limits` (what the application can no longer do afterwards).
 */
export interface Proposal extends AdoptionPlan {
  /** Meridian's name for the database's tenants, such as `shop`. Opening the keyspace gives them their first owner region. */
  readonly keyspace: string
  /** The name of the tables file. */
  readonly file: string
  /**
   * Each has the `table`, the `list` of the file that it is in (its kind, such as `global`), and the `doubt` about that guess.
   */
  readonly reviews: readonly Review[]
}

/** One database with its `steps`, and the settings that need a `restart` of its server. */
type Planned = AdoptionPlan['databases'][number]

/** A plan with more screen rows than this is summarized. */
const ROWS_MAX = 32
/** The screen rows of each section of such a summary. */
const ROWS = { reviews: 8, warnings: 4, claimed: 4, unclaimed: 2, steps: 8 }

/** The plan, with the dangerous things first. Unless it `isWhole`, it is cut down to a screen. */
export function planLines(layout: Layout, plan: Proposal, isWhole: boolean): string[] {
  const { reviews, findings, databases, source } = plan
  const { claimed = [], unclaimed = [] } = plan.claims ?? {}
  const width = Math.min(layout.width, WIDTH_MAX)
  // A claimed index lists the statements that change its values (`writes`). An unclaimed one has the `reason` why it is left
  // out.
  const byReason = [...Map.groupBy(unclaimed, ({ reason }) => reason).values()]
  const whole = arranged(plan, {
    reviews: reviews.map(({ list, table, doubt }) => printable(`  ${table} (${list}): ${doubt}`)),
    // The report's first line is the name of the database, which is dropped.
    warnings: reportLines(layout, [{ database: source, findings }])
      .slice(1)
      .filter(Boolean),
    claimed: claimed.map(({ index, writes }) => printable(`  ${index}: ${writes}`)),
    unclaimed: byReason.map((same) => printable(`  ${indexesOf(same)}: ${same[0]?.reason}`)),
    steps: databases.flatMap(stepLines),
  })
  const rows = whole.reduce((sum, { length }) => sum + (Math.ceil(length / width) || 1), 0)
  // These lines are never cut: they name the settings that the user must change by hand, on the server or its physical standbys,
  // before a restart.
  const byHand = databases
    .flatMap((planned) => [...standbyLines(planned), ...byHandLines(planned.database, planned.byHand ?? [])])
    .map(printable)
  if (isWhole || rows <= ROWS_MAX) return [...whole, ...byHand, '']
  const brief = arranged(plan, {
    reviews: briefReviews(reviews),
    warnings: briefWarnings(findings),
    claimed: inRows(
      claimed.map((each) => [each]),
      ROWS.claimed,
      (one) => `${indexesOf(one)}: ${one[0]?.writes}`,
      (rest) => `and ${rest.length} more: ${indexesOf(rest)}`,
    ),
    unclaimed: inRows(
      byReason,
      ROWS.unclaimed,
      (same) => `${namesOf(same.map(({ index }) => index))}: ${same[0]?.reason}`,
      (rest) => `and ${rest.length} more: ${indexesOf(rest)}`,
    ),
    steps: briefSteps(databases, width),
  })
  const cut = brief.map((line) => cutTo(printable(line), width))
  return [...cut, 'This is a summary. --all prints every mark, warning, index and statement.', ...byHand, '']
}

/** Puts the lines of each section, whole or summarized, in order and under their headings. */
function arranged(plan: Proposal, parts: Record<keyof typeof ROWS, readonly string[]>): string[] {
  const { keyspace, source, file, reviews, warnings, limits } = plan
  const { claimed = [], unclaimed = [] } = plan.claims ?? {}
  const section = (count: number, head: string, lines: readonly string[]): string[] =>
    count === 0 ? [] : [printable(head), ...lines]
  return [
    ...section(
      reviews.length,
      `${counted(reviews.length, 'mark')} REVIEW in ${file}: a wrong kind loses rows, or spreads them`,
      parts.reviews,
    ),
    'from then on',
    ...limits.map((limit) => `  ${limit}`),
    '  once the keyspace is open, writes need the agent of their owner',
    '  after a move, a transaction cannot write for two owners, nor pass a row between them',
    ...section(
      claimed.length,
      'claimed indexes: away from the home, these writes take two round trips to it',
      parts.claimed,
    ),
    ...(claimed.length === 0
      ? []
      : ['  if values are random, list their index in the tables file under claims.exempt']),
    ...section(
      unclaimed.length,
      'not claimed: two regions can accept the same value, which status then names',
      parts.unclaimed,
    ),
    ...section(warnings, `${counted(warnings, 'warning')}: see meridian postgres check`, parts.warnings),
    ...parts.steps,
    'the cluster',
    '  with mTLS, give the proxies the role router',
    printable(`  open the keyspace ${keyspace}, unless it is open: the region of ${source} owns it`),
  ]
}

const restartOf = ({ restart }: Planned): string[] =>
  restart.length === 0 ? [] : [`stop before the fence, until you have restarted it for ${restart.join(', ')}`]

const stepLines = (planned: Planned): string[] =>
  [
    planned.database,
    ...planned.steps.flatMap(({ title, sql }) => [`  ${title}`, ...sql.map((statement) => `      ${statement};`)]),
    ...restartOf(planned).map((text) => `  ${text}`),
  ].map(printable)

/** One row for each group. If they are too many, the last row names the others. */
function inRows<T>(
  groups: readonly T[][],
  rows: number,
  rowOf: (group: T[]) => string,
  restOf: (rest: T[]) => string,
): string[] {
  const shown = groups.length <= rows ? groups.length : rows - 1
  const rest = groups.slice(shown).flat()
  return [...groups.slice(0, shown).map(rowOf), ...(rest.length === 0 ? [] : [restOf(rest)])].map((row) => `  ${row}`)
}

const indexesOf = (some: readonly { readonly index: string }[]): string => some.map(({ index }) => index).join(', ')

const namesOf = (names: readonly string[]): string =>
  names.length <= 2 ? names.join(', ') : `${names[0]} and ${names.length - 1} more`

const briefReviews = (reviews: readonly Review[]): string[] =>
  inRows(
    [...Map.groupBy(reviews, ({ list, doubt }) => `${list} ${doubt}`).values()],
    ROWS.reviews,
    (same) => `${namesOf(same.map(({ table }) => table))} (${same[0]?.list}): ${same[0]?.doubt}`,
    (rest) => `and ${rest.length} more: ${rest.map(({ table }) => table).join(', ')}`,
  )

/** One row for each kind of warning (`code`), with its count and an example. The most dangerous kinds come first. */
function briefWarnings(findings: readonly Finding[]): string[] {
  const byCode = (some: readonly Finding[]): Finding[][] => [...Map.groupBy(some, ({ code }) => code).values()]
  const labelOf = (same: readonly Finding[]): string => `${same.length} ${same[0]?.code}`
  return inRows(
    byCode(findings.toSorted(byDanger)),
    ROWS.warnings,
    (same) => `${labelOf(same)}, such as ${same[0]?.subject}: ${same[0]?.message}`,
    (rest) => `and ${byCode(rest).map(labelOf).join(', ')}`,
  )
}

/** Databases with the same steps share their rows. */
function briefSteps(databases: readonly Planned[], width: number): string[] {
  const summaries = [...Map.groupBy(databases, (planned) => summaryOf(planned, width))]
  // The groups divide the section's rows among them, less one each for the heading. Text beyond a group's rows goes into its
  // last row, which `planLines` cuts.
  const rows = Math.max(2, Math.floor((ROWS.steps + 2) / summaries.length) - 1)
  return summaries.flatMap(([summary, same]) => {
    const lines = wrapText(summary, width - 2)
    return [
      same.map(({ database }) => database).join(', '),
      ...[...lines.slice(0, rows - 1), lines.slice(rows - 1).join(' ')].filter(Boolean).map((line) => `  ${line}`),
    ]
  })
}

/** Summarizes a database's steps in one text. A restart comes first, because it needs a person. */
function summaryOf(planned: Planned, width: number): string {
  const { steps } = planned
  // A step `via` adds the tenant column to a child table, from its parent. Any other code names a problem that the step fixes.
  const children = steps.filter(({ code }) => code === 'via')
  const fixes = steps.filter(({ code }) => code !== undefined && code !== 'via')
  const codes = [...Map.groupBy(fixes, ({ code }) => code)].map(([code, { length }]) => `${length} ${code}`)
  const texts = steps.flatMap((step) => {
    if (step === children[0]) return `add and fill the tenant column of ${counted(children.length, 'child table')}`
    if (step === fixes[0]) return `fix ${codes.join(', ')}`
    return step.code === undefined ? cutTo(step.title, width) : []
  })
  return [...restartOf(planned), ...texts].join('; ')
}
