import type { TaxRow } from '@meridian/protocol'
import { printable } from '../../print/printable.ts'
import { millis } from '../../print/milliseconds.ts'
import { tableLines, wrapText } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

/** A floor or ratio of 0 is not known. */
const known = (value: number): number | undefined => (value === 0 ? undefined : value)

export function taxJson(rows: readonly TaxRow[]) {
  return {
    rows: rows.map(({ floorMs, ratioP50, ...row }) => ({
      ...row,
      floorMs: known(floorMs) ?? null,
      ratioP50: known(ratioP50) ?? null,
    })),
  }
}

export function taxLines(rows: readonly TaxRow[], layout: Layout): string[] {
  const { data = [], control = [] } = Object.groupBy(rows, ({ tier }) => (tier === 'data' ? 'data' : 'control'))
  const waits = data.flatMap(({ operation, floorMs, floorReason }) => {
    const price = floorMs === 0 ? '' : `: at least ${floorMillis(floorMs)} ms`
    return wrapText(printable(`each ${operation} waits for ${floorReason}${price}`), layout.width)
  })
  return [...controlLines(control, layout), ...(waits.length === 0 ? [] : ['', ...waits])]
}

/** Global operations first: only their cost depends on placement. */
function controlLines(rows: readonly TaxRow[], layout: Layout): string[] {
  if (rows.length === 0) return ['no control operations yet']
  const order = ({ tier, operation, leaderRegion, clientRegion }: TaxRow) =>
    [tier === 'global' ? 0 : 1, operation, leaderRegion, clientRegion].join(' ')
  const sorted = rows.toSorted((a, b) => (order(a) < order(b) ? -1 : 1))
  const table = tableLines(
    [
      { title: 'tier' },
      { title: 'operation', wrap: true },
      { title: 'client', wrap: true },
      { title: 'leader', wrap: true },
      { title: 'count', align: 'right' },
      { title: 'floor', align: 'right' },
      { title: 'p50 ms', align: 'right' },
      { title: 'p99', align: 'right' },
      { title: 'tax', align: 'right' },
    ],
    sorted.map((row) => [
      printable(row.tier),
      printable(row.operation),
      printable(row.clientRegion),
      printable(row.leaderRegion) || '-',
      String(row.count),
      floorMillis(known(row.floorMs)),
      millis(row.p50Ms),
      millis(row.p99Ms),
      row.ratioP50 === 0 ? '-' : `${row.ratioP50.toFixed(2)}x`,
    ]),
    layout,
  )
  return [...table, '', 'Floors (least possible time), ms', ...reasonLines(sorted, layout)]
}

/** How each floor is computed: once per tier, client and leader, unless kinds of operations differ. */
function reasonLines(rows: readonly TaxRow[], layout: Layout): string[] {
  const reasons = new Set(
    rows.map(({ tier, clientRegion, leaderRegion, floorReason }) => {
      const way = `${clientRegion} with leader ${leaderRegion === '' ? 'unknown' : leaderRegion}`
      return `${tier}, ${way}: ${floorReason}`
    }),
  )
  return [...reasons].flatMap((reason) =>
    wrapText(printable(reason), layout.width - 2).map((line, at) => (at === 0 ? line : `  ${line}`)),
  )
}

/** More decimals: the floor of a commit inside a region is a fraction of a millisecond. */
const floorMillis = (value: number | undefined): string =>
  value !== undefined && value < 10 ? value.toFixed(2) : millis(value)
