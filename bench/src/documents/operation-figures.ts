import type { CpuShareLine } from '../coordination/cpu-share.ts'
import type { OperationLine } from '../coordination/operations.ts'
import { OPERATIONS } from '../coordination/time-operations.ts'
import { distributionOf } from '../distribution.ts'
import { figure, linesOf, runText } from '../speed-line.ts'
import { markdownTable } from './markdown-table.ts'

/** The figures of `meridian bench operations`. @param jsonl its results file; undefined when there is none */
export function operationFigures(jsonl: string | undefined): string {
  if (jsonl === undefined) return 'Not measured yet: `./meridian bench operations`.'
  const { run, lines } = linesOf<OperationLine>(jsonl, 'operation')
  const [{ rttMs, farMs }] = lines as [OperationLine]
  return [
    `${runText(run)} Medians of ${farMs.length}; in brackets what the extreme samples give.`,
    markdownTable(
      1,
      ['operation', 'no distance, ms', `${rttMs} ms apart, ms`, 'round trips', 'least possible'],
      lines.map(rowOf),
    ),
    ...linesOf<CpuShareLine>(jsonl, 'cpu-share').lines.map(shareInWords),
  ].join('\n\n')
}

function rowOf({ operation, rttMs, nearMs, farMs }: OperationLine): string[] {
  const { what, least } = OPERATIONS[operation]
  const [near, far] = [distributionOf(nearMs), distributionOf(farMs)]
  // Noise can make the far cluster the faster one.
  const trips = (ms: number): string => Math.max(0, ms / rttMs).toFixed(1)
  const spread = `${trips(Math.min(...farMs) - near.max)} to ${trips(far.max - Math.min(...nearMs))}`
  const [nearText = '', farText = ''] = [near, far].map(({ p50 }) => figure(Math.round(p50)))
  return [what, nearText, farText, `${trips(far.p50 - near.p50)} (${spread})`, String(least)]
}

/** What nodes use without writes is coordination too: renewals and heartbeats. */
function shareInWords({ writesPerS, idle, busy }: CpuShareLine): string {
  const whole = (value: number): string => value.toFixed(0)
  const share = (busy.control + Math.min(idle.nodes, busy.nodes)) / (busy.control + busy.nodes)
  return (
    `At ${writesPerS} writes a second, ${whole(100 * share)} % of the cluster's CPU time goes to coordination. ` +
    `Servers, etcd and NATS use ${whole(busy.control)} % of a core with the writes, and ${whole(idle.control)} % without. ` +
    `Data nodes use ${whole(busy.nodes)} % and ${whole(idle.nodes)} %.`
  )
}
