import type { ReplicaMove } from '@meridian/protocol'
import { formatMs } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { timeJson } from '../../print/operations.ts'
import { rowsShown, tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

/** Maximum rows on a terminal; `--json` prints all. */
const MOVE_ROWS_MAX = 100

export function moveJson({ startedWallMs, ...move }: ReplicaMove) {
  return { ...move, started: timeJson(startedWallMs) }
}

/** @param wallMs current time, to compute ages */
export function moveLines(moves: readonly ReplicaMove[], wallMs: number, layout: Layout): string[] {
  if (moves.length === 0) return ['no moves']
  const shown = moves.slice(0, rowsShown(layout, MOVE_ROWS_MAX))
  const table = tableLines(
    [
      { title: 'operation' },
      { title: 'shard' },
      { title: 'from', wrap: true },
      { title: 'to', wrap: true },
      { title: 'phase' },
      { title: 'age', align: 'right' },
      { title: 'note', wrap: true },
    ],
    shown.map((move) => [
      printable(move.operation),
      printable(move.shardId),
      printable(move.from),
      printable(move.to),
      {
        text: printable(move.phase),
        tone: move.phase === 'done' ? 'good' : move.phase === 'aborted' ? 'bad' : 'plain',
      },
      move.startedWallMs <= 0n ? '-' : formatMs(Math.max(0, wallMs - Number(move.startedWallMs))),
      printable(move.note),
    ]),
    layout,
  )
  const more = moves.length - shown.length
  return more === 0 ? table : [...table, layout.paint('faint', `and ${more} more; use --json to see all`)]
}
