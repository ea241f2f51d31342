import type { FailOverCandidate } from '@meridian/protocol'
import { counted, formatMs } from '@meridian/topology'
import { PLAN_ROWS_MAX, plannedJson } from '../../print/planned.ts'
import type { Planned } from '../../print/planned.ts'
import { printable } from '../../print/printable.ts'
import { rowsShown, tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

/** The plan of a failover as JSON, with all standbys of each range. An unknown lag is null. */
export function takesJson(plan: readonly Planned[], candidates: readonly FailOverCandidate[]): object[] {
  const byRange = Map.groupBy(candidates, ({ rangeId }) => Number(rangeId))
  return plan.map((planned) => ({
    ...plannedJson(planned),
    candidates: (byRange.get(planned.range.rangeId) ?? []).map((candidate) => ({
      region: candidate.region,
      chosen: candidate.region === planned.target,
      synchronous: candidate.synchronous,
      lagMs: candidate.lagMs ?? null,
      lagEntries: candidate.lagEntries ?? null,
      objection: candidate.objection || null,
      remarks: candidate.remarks,
    })),
  }))
}

/** A table with a row for each standby of each range, the best first. */
export function candidateLines(
  plan: readonly Planned[],
  candidates: readonly FailOverCandidate[],
  layout: Layout,
): string[] {
  const byRange = Map.groupBy(candidates, ({ rangeId }) => Number(rangeId))
  const rows = plan.flatMap(({ range, target }) =>
    (byRange.get(range.rangeId) ?? []).map((candidate) => {
      const { region, objection, synchronous, remarks } = candidate
      return [
        String(range.rangeId),
        printable(region),
        region === target ? 'chosen' : objection === '' ? 'possible' : 'excluded',
        lagText(candidate),
        printable([objection, synchronous && 'is synchronous', ...remarks].filter(Boolean).join('; ')),
      ]
    }),
  )
  if (rows.length === 0) return []
  const shown = rows.slice(0, rowsShown(layout, PLAN_ROWS_MAX))
  const table = tableLines(
    [
      { title: 'range', align: 'right' },
      { title: 'standby' },
      { title: 'choice' },
      { title: 'lag', align: 'right' },
      { title: 'remarks', wrap: true },
    ],
    shown,
    layout,
  )
  const hidden = rows.length - shown.length
  return ['', ...table, ...(hidden > 0 ? [layout.paint('faint', `and ${hidden} more; use --json to see all`)] : [])]
}

function lagText({ lagMs, lagEntries }: FailOverCandidate): string {
  if (lagMs !== undefined) return formatMs(lagMs)
  return lagEntries === undefined ? 'unknown' : counted(lagEntries, 'entry', 'entries')
}
