import { fromWireRange } from '@meridian/protocol'
import type { PlannedTransfer } from '@meridian/protocol'
import { formatBound, formatMs } from '@meridian/topology'
import type { RangeDescriptor } from '@meridian/topology'
import { printable } from './printable.ts'
import { millis } from './milliseconds.ts'
import { rangeJson } from './ranges.ts'
import type { Tone } from './paint.ts'
import { rowsShown, tableLines, wrapText } from './table.ts'
import type { Layout } from './table.ts'

/** Maximum rows on a terminal; `--json` prints all. */
export const PLAN_ROWS_MAX = 60
const OBSTACLE_LINES_MAX = 40

/** A planned transfer with a valid range. */
export interface Planned {
  readonly range: RangeDescriptor
  /** Undefined: no region can take the range. */
  readonly target: string | undefined
  readonly obstacles: readonly string[]
  /** What makes the transfer take longer. */
  readonly remarks: readonly string[]
  readonly shards: number
  readonly lagEntries: bigint
  readonly lagMs?: number | undefined
  readonly lagUnknown?: boolean | undefined
  /** Only of a failover: see `PlannedTransfer`. */
  readonly lossMs?: number | undefined
  readonly writesForMs?: number | undefined
  readonly commitMs: number
  readonly writesPerS: number
}

/** Largest demand first, then by range id. Plans without a range are left out. */
export function plannedOf(transfers: readonly PlannedTransfer[]): readonly Planned[] {
  return transfers
    .flatMap(({ range, target, ...transfer }) =>
      range === undefined
        ? []
        : [{ ...transfer, range: fromWireRange(range), target: target === '' ? undefined : target }],
    )
    .toSorted((a, b) => b.writesPerS - a.writesPerS || a.range.rangeId - b.range.rangeId)
}

/** Whether nothing prevents the transfer. */
export const isFree = ({ target, obstacles }: Planned): boolean => target !== undefined && obstacles.length === 0

export function plannedJson({ range, target, ...planned }: Planned) {
  return { range: rangeJson(range), target: target ?? null, ...planned }
}

function lagText({ lagEntries, lagMs, lagUnknown }: Planned): string {
  if (lagMs !== undefined) return formatMs(lagMs)
  return lagUnknown === true ? 'unknown' : String(lagEntries)
}

export function plannedLines(plan: readonly Planned[], layout: Layout): string[] {
  const { paint, width } = layout
  if (plan.length === 0) return ['no ranges to move']
  const shown = plan.slice(0, rowsShown(layout, PLAN_ROWS_MAX))
  const table = tableLines(
    [
      { title: 'range', align: 'right' },
      { title: 'keyspace', wrap: true },
      { title: 'start', wrap: true },
      { title: 'from' },
      { title: 'to' },
      { title: 'shards', align: 'right' },
      { title: 'lag', align: 'right' },
      { title: 'writes/s', align: 'right' },
      { title: 'cost ms', align: 'right' },
    ],
    shown.map((planned) => [
      String(planned.range.rangeId),
      planned.range.keyspace,
      formatBound(planned.range, planned.range.start),
      planned.range.owner,
      planned.target === undefined
        ? { text: 'nowhere', tone: 'bad' }
        : { text: printable(planned.target), tone: planned.obstacles.length === 0 ? 'good' : 'bad' },
      planned.shards === 0 && planned.range.status !== 'vacant' ? '-' : String(planned.shards),
      lagText(planned),
      planned.range.pool === undefined ? planned.writesPerS.toFixed(1) : '-',
      planned.commitMs > 0 ? millis(planned.commitMs) : '-',
    ]),
    layout,
  )
  const hidden = plan.length - shown.length
  if (hidden > 0) table.push(paint('faint', `and ${hidden} more; use --json to see all`))
  const told = (range: RangeDescriptor, tone: Tone, texts: readonly string[]): string[] =>
    texts.flatMap((text) =>
      wrapText(`range ${range.rangeId}: ${printable(text)}`, width).map((line) => paint(tone, line)),
    )
  const obstacles = [
    ...plan.flatMap(({ range, obstacles: each }) => told(range, 'bad', each)),
    ...plan.flatMap(({ range, remarks }) => told(range, 'faint', remarks)),
  ]
  if (obstacles.length === 0) return table
  const listed = obstacles.slice(0, rowsShown(layout, OBSTACLE_LINES_MAX))
  const unlisted = obstacles.length - listed.length
  return [
    ...table,
    '',
    ...listed,
    ...(unlisted === 0 ? [] : [paint('faint', `and ${unlisted} more remarks; use --json to see all`)]),
  ]
}
