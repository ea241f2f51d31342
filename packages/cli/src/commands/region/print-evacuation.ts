import type { EvacuatedRange, GetEvacuationResponse } from '@meridian/protocol'
import { counted, formatBound, formatKey, formatMs, keyOfBytes } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { operationJson } from '../../print/operations.ts'
import { rowsShown, tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

/** Maximum rows on a terminal; `--json` prints all that the server sends. */
const LEFT_ROWS_MAX = 60
/** Maximum ranges that a progress line names. */
const RUNNING_SHOWN_MAX = 4

export function evacuationJson(region: RegionId, { operation, moved, staying }: GetEvacuationResponse, tookMs: number) {
  return {
    region,
    moved: moved.map((range) => ({ ...placeOf(range), target: range.target, operation: range.operation })),
    left: staying.map((range) => ({ ...placeOf(range), reason: range.reason })),
    tookMs: Math.round(tookMs),
    operation: operation === undefined ? null : operationJson(operation),
  }
}

function placeOf({ rangeId, keyspace, start, source }: EvacuatedRange) {
  return { rangeId, keyspace, start: formatKey(keyOfBytes(start)), source }
}

export function evacuationLines({ operation, staying }: GetEvacuationResponse, tookMs: number, layout: Layout) {
  const { moved = 0, left = 0 } = operation ?? {}
  const summary = `${counted(moved, 'range')} moved in ${formatMs(tookMs)}, ${left} not moved`
  if (left === 0) return [summary]
  const shown = staying.slice(0, rowsShown(layout, LEFT_ROWS_MAX))
  const hidden = left - shown.length
  return [
    ...tableLines(
      [
        { title: 'range', align: 'right' },
        { title: 'keyspace', wrap: true },
        { title: 'start', wrap: true },
        { title: 'owner' },
        { title: 'not moved because', wrap: true },
      ],
      shown.map((range) => [
        String(range.rangeId),
        printable(range.keyspace),
        formatBound(range, keyOfBytes(range.start)),
        printable(range.source),
        { text: printable(range.reason), tone: 'bad' },
      ]),
      layout,
    ),
    ...(hidden === 0 ? [] : [layout.paint('faint', `and ${hidden} more`)]),
    summary,
  ]
}

/** How far an evacuation is, on one line. */
export function progressText({ operation, running }: GetEvacuationResponse, tookMs: number): string {
  const { moved = 0, left = 0, note = '' } = operation ?? {}
  const transfers = running.slice(0, RUNNING_SHOWN_MAX).map(({ rangeId, phase }) => `${rangeId} ${phase}`)
  const more = running.length - transfers.length
  const inProgress = `; in progress: ${transfers.join(', ')}${more === 0 ? '' : ` and ${more} more`}`
  return printable(
    `${moved} of ${moved + left} moved, ${formatMs(tookMs)}` +
      (transfers.length === 0 ? '' : inProgress) +
      (note === '' ? '' : `; ${note}`),
  )
}
