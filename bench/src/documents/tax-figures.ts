import { mean, ms, ratio } from '@meridian/tax/page'
import { less, middleOf } from '../distribution.ts'
import { goalsOf, REGIONAL_GAIN_MIN, TAX_FLOOR_MS_MIN, TAX_RATIO_MAX } from '../latency-tax/goals.ts'
import type { GoalName } from '../latency-tax/goals.ts'
import { OPERATIONS } from '../latency-tax/operations.ts'
import type { CellLine, Results } from '../report/report-input.ts'
import { isUsable, rankedRows, taxMatrix } from '../report/tax-matrix.ts'
import { markdownTable } from './markdown-table.ts'

/** Text and tables for the results of the latency tax. */
export function taxFigures({ run, lines }: Results): string {
  const matrix = taxMatrix(OPERATIONS.globalCommit, lines, run.regions)
  const table = markdownTable(
    1,
    ['leader', ...run.regions.map(({ displayName }) => displayName), 'mean', 'x floor'],
    matrix.rows.map(({ leader, cells, cost }) => [
      leader.displayName,
      ...cells.map((cell) => (isUsable(cell) ? `${ms(cell.oursP50Ms)} (${ms(cell.floorMs)})` : 'rejected')),
      cost === null ? '–' : ms(cost.meanMs),
      cost === null ? '–' : ratio(cost.meanMs / cost.meanFloorMs, 2),
    ]),
  )
  return [
    ranInWords({ run, lines }),
    table,
    ...rankedInWords({ run, lines }),
    sharesInWords(lines),
    goalTable(lines),
  ].join('\n\n')
}

function ranInWords({ run, lines }: Results): string {
  const cells = lines.filter(({ operation }) => operation === OPERATIONS.globalCommit)
  const accepted = cells.filter(isUsable).length
  const { machine, parameters } = run
  return (
    `Median of a global commit in ms, with the floor in brackets. Rows: region of the leader; columns: region of the client. ` +
    `Run of ${run.date.slice(0, 10)} at commit ${run.commit.slice(0, 12)}: ${machine.cores} cores (${machine.cpu}), ` +
    `load ${String(parameters['loadAverage'])} before it, ${String(parameters['samples'])} samples per run and cell at ` +
    `${String(parameters['ratePerS'])} commits/s, ` +
    `${accepted} of ${cells.length} cells accepted.`
  )
}

function rankedInWords({ run, lines }: Results): readonly string[] {
  const ranked = rankedRows(taxMatrix(OPERATIONS.globalCommit, lines, run.regions))
  const [best] = ranked
  const dearest = ranked.at(-1)
  if (best === undefined || dearest === undefined) return []
  const led = `With the leader in ${best.leader.displayName} a commit takes ${ms(best.cost.meanMs)} ms on average over the clients`
  return dearest === best
    ? [`${led}.`]
    : [
        `${led}; with the leader in ${dearest.leader.displayName} ${ms(dearest.cost.meanMs)} ms. Only placement changes this, not faster code.`,
      ]
}

/** Medians over the cells: the shares of emulation, etcd and Meridian. */
function sharesInWords(lines: readonly CellLine[]): string {
  const usable = (operation: string) => lines.filter((line) => line.operation === operation).filter(isUsable)
  const commits = usable(OPERATIONS.globalCommit)
  const differences = (of: (line: CellLine) => number | null) => middleOf(commits.map(of))
  const emulation = differences((line) => less(line.proxiedP50Ms, line.directP50Ms))
  const etcd = differences((line) => less(less(line.rawP50Ms, line.floorMs), less(line.proxiedP50Ms, line.directP50Ms)))
  const ours = differences((line) => less(line.oursP50Ms, line.rawP50Ms))
  const call = middleOf(usable(OPERATIONS.localRead).map(({ oursP50Ms }) => oursP50Ms))
  const flat = middleOf(usable(OPERATIONS.flatChange).map(({ oursP50Ms }) => oursP50Ms))
  const regional = usable(OPERATIONS.regionalChange)
  const regionalMs = middleOf(regional.map(({ oursP50Ms }) => oursP50Ms))
  // Older files do not have it.
  const regionalFloorMs = middleOf(regional.flatMap(({ floorMs }) => (floorMs > 0 ? [floorMs] : [])))
  const floor = regionalFloorMs === null ? '' : ` (floor ${ms(regionalFloorMs, 2)} ms)`
  return (
    `Medians over the cells: above the floor are ${ms(emulation, 2)} ms of emulation, ${ms(etcd, 2)} ms of etcd and ` +
    `${ms(ours, 2)} ms of Meridian. An API call that needs no other server takes ${ms(call, 2)} ms. One transaction in ` +
    `the etcd of a region takes ${ms(regionalMs, 2)} ms${floor}; the same transaction in one etcd over all regions ` +
    `${ms(flat)} ms. These are bare transactions, not operations of Meridian.`
  )
}

function goalTable(lines: readonly CellLine[]): string {
  const goals = goalsOf(lines)
  return markdownTable(
    2,
    ['what', 'goal', 'median over the cells'],
    FIGURES.map(({ name, what, goal, format }) => {
      const results = goals.flatMap((cell) => cell.results.filter((result) => result.goal === name))
      const judged = results.filter(({ verdict }) => verdict === 'met' || verdict === 'not met')
      const met = judged.filter(({ verdict }) => verdict === 'met')
      const values = judged.flatMap(({ value }) => value ?? [])
      return [
        what,
        goal === undefined ? 'none' : `${goal}: met in ${met.length} of ${judged.length} cells`,
        values.length === 0 ? '–' : format(middleOf(values) ?? mean(values)),
      ]
    }),
  )
}

const added = (value: number): string => `${value < 0 ? '' : '+'}${ms(value, 2)} ms`
const FIGURES: readonly { name: GoalName; what: string; goal?: string; format: (value: number) => string }[] = [
  { name: 'raw', what: 'p50 above raw etcd', format: added },
  { name: 'floor', what: 'p50 above the floor', format: added },
  { name: 'tail', what: 'p99 above the floor', format: added },
  {
    name: 'tax',
    what: `p50 divided by a floor of ${TAX_FLOOR_MS_MIN} ms or more`,
    goal: `at most ${TAX_RATIO_MAX}`,
    format: (value) => ratio(value),
  },
  {
    name: 'regional',
    what: 'flat commit divided by regional commit',
    goal: `at least ${REGIONAL_GAIN_MIN}`,
    format: (value) => ratio(value, 0),
  },
]
