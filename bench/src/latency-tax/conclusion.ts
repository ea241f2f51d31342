import { mean, ms } from '@meridian/tax/page'
import { less } from '../distribution.ts'
import type { CellLine, RunHeader } from '../report/report-input.ts'
import { isUsable, rankedRows, taxMatrix } from '../report/tax-matrix.ts'
import type { LeaderRow, TaxMatrix } from '../report/tax-matrix.ts'
import { OPERATIONS } from './operations.ts'
import { textTable } from './tables.ts'

/** The end of the printed summary: what distance costs a global commit, and where the leader should be. */
export function conclusionLines(run: RunHeader, lines: readonly CellLine[]): readonly string[] {
  const matrix = taxMatrix(OPERATIONS.globalCommit, lines, run.regions)
  const rows = matrix.rows.map((row) => [
    row.leader.id,
    ...[
      row.cost?.meanFloorMs,
      meanOf(row, (cell) => cell.rawP50Ms),
      row.cost?.meanMs,
      meanOf(row, (cell) => less(cell.oursP50Ms, cell.rawP50Ms)),
    ].map((value) => (value === undefined ? 'unknown' : ms(value)).padStart(9)),
  ])
  return [
    'What distance costs a global commit, in ms, as the mean over the client regions.',
    "The floor is the least time that distance allows. Meridian's share is the time",
    'above that of raw etcd.',
    '',
    ...textTable(1, [['leader', 'floor', 'raw etcd', 'measured', "  Meridian's share"], ...rows]),
    '',
    ...bestPlace(matrix),
  ]
}

/** Undefined unless the figure was measured from every client region. */
function meanOf({ cells }: LeaderRow, figureOf: (cell: CellLine) => number | null): number | undefined {
  const figures = cells.filter(isUsable).flatMap((cell) => figureOf(cell) ?? [])
  return figures.length === cells.length ? mean(figures) : undefined
}

function bestPlace(matrix: TaxMatrix): readonly string[] {
  const ranked = rankedRows(matrix)
  const [best] = ranked
  const repeat = 'Some cells are rejected or missing. Run this again on an idle machine.'
  if (best === undefined) return ['The best place for the leader is unknown.', repeat]
  const place = `${best.leader.id}, with ${ms(best.cost.meanMs)} ms`
  if (ranked.length < matrix.rows.length) return [`Of the known places, the best for the leader is ${place}.`, repeat]
  return [`The best place for the leader is ${place},`, 'if all regions commit equally often.']
}
