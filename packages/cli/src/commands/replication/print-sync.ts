import { formatMs } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import type { ReplicaRow, SyncState } from './sync-view.ts'
import { rowsShown, tableLines, wrapText } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

/** Maximum rows on a terminal; `--json` prints all. */
const ROWS_MAX = 100

const words = (state: string): string => printable(state.replace('-', ' '))

export function syncText({ state, percent, remainingMs }: SyncState): string {
  if (state !== 'catching-up' || percent === null) return words(state)
  return `catching up: ${percent} %${remainingMs === null ? '' : `, about ${formatMs(remainingMs)} left`}`
}

/** Replicas that are not in sync come first. */
export function syncLines(rows: readonly ReplicaRow[], layout: Layout): string[] {
  if (rows.length === 0) return ['no replicas']
  const shown = rows
    .toSorted((a, b) => Number(a.state === 'in-sync') - Number(b.state === 'in-sync'))
    .slice(0, rowsShown(layout, ROWS_MAX))
  const table = tableLines(
    [
      { title: 'shard' },
      { title: 'node', wrap: true },
      { title: 'place', wrap: true },
      { title: 'role' },
      { title: 'lag', align: 'right' },
      { title: 'state', wrap: true },
    ],
    shown.map((row) => [
      row.shardId,
      row.node,
      Object.values(row.labels).join(' '),
      row.role,
      row.lagMs === undefined ? String(row.lagEntries ?? '-') : formatMs(row.lagMs),
      { text: syncText(row), tone: row.state === 'in-sync' ? 'good' : 'bad' },
    ]),
    layout,
  )
  const counts = [...Map.groupBy(rows, ({ state }) => state)].map(([state, { length }]) => `${length} ${words(state)}`)
  return [
    ...table,
    ...obstacleLines(shown, layout),
    counts.join(', ') + (shown.length < rows.length ? '; use --json to see all' : ''),
  ]
}

export function obstacleLines(rows: readonly ReplicaRow[], { width, paint }: Layout): string[] {
  return rows
    .flatMap(({ shardId, node, obstacle }) => (obstacle ? `shard ${shardId} on ${node}: ${printable(obstacle)}` : []))
    .flatMap((text) => wrapText(text, width))
    .map((line) => paint('bad', line))
}
