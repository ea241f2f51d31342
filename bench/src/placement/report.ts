import { printable, printableLines, tableLines } from '@meridian/cli'
import type { Layout } from '@meridian/cli'
import { markup, PAGE_STYLE, px, shortMs, table, trusted } from '@meridian/tax/page'
import type { Markup, MarkupPart } from '@meridian/tax/page'
import { counted } from '@meridian/topology'
import type { Figures, Placement, PlacementLine } from './measure.ts'

export interface PlacementReport {
  /** The script or the command. */
  readonly workload: string
  readonly runs: number
  /** The name of the latency table. */
  readonly topology: string
  /** The links had their delays at the start. */
  readonly calibrated: boolean
  readonly lines: readonly PlacementLine[]
}

const STYLE = `${PAGE_STYLE}
.bar{display:flex;height:12px;width:260px}.bar i{display:block}.key{display:inline-block;width:11px;height:11px;margin-right:6px;border-radius:2px}
.floor{background:var(--light)}.above{background:var(--meridian)}td.reason{white-space:pre-wrap}code{overflow-wrap:anywhere}`
const FIGURES = ['round trips', 'commits', 'floor', 'measured', 'above']
const FLOOR =
  'The floor is round trips times distance. A commit adds the way to a synchronous standby, and a global write that to the farthest region. ' +
  'Above the floor are the work of the client, the proxy and the database, and the logins of a command that name no tenant.'
const BUSY = 'This machine was busy at the start, so the figures are too high.'

const measured = (lines: readonly PlacementLine[]): (Placement & Figures)[] =>
  lines.flatMap((line) => ('error' in line ? [] : line))
const placeText = ({ clients, owner, standby }: Placement): string =>
  `clients in ${clients}, owner ${owner}${standby === null ? '' : `, standby ${standby}`}`
const ms = (value: number): string => (value === 0 ? '0' : shortMs(value))
const count = (value: number): string => String(Number(value.toFixed(1)))

const figuresOf = (line: PlacementLine): string[] =>
  'error' in line
    ? ['-', '-', '-', 'failed', '-']
    : [
        count(line.roundTrips),
        count(line.commits),
        ...[line.floorMs, line.measuredMs, line.measuredMs - line.floorMs].map(ms),
      ]

/** Undefined if nothing was measured without a standby. */
function finding({ lines }: PlacementReport): string | undefined {
  const sorted = measured(lines.filter(({ standby }) => standby === null)).toSorted(
    (a, b) => a.measuredMs - b.measuredMs,
  )
  const [best, worst] = [sorted[0], sorted.at(-1)]
  if (best === undefined || worst === undefined) return undefined
  const text = (line: Placement & Figures): string => `${ms(line.measuredMs)} ms (${placeText(line)})`
  return `Without a synchronous standby, a run takes from ${text(best)} to ${text(worst)}.`
}

export function placementLines(report: PlacementReport, layout: Layout): string[] {
  const { lines, runs, calibrated } = report
  const columns = [
    ...['owner', 'standby', 'clients'].map((title) => ({ title })),
    ...FIGURES.map((title) => ({ title, align: 'right' as const })),
  ]
  const rows = lines.map((line) =>
    [line.owner, line.standby ?? 'async', line.clients, ...figuresOf(line)].map(printable),
  )
  return [
    ...tableLines(columns, rows, layout),
    '',
    `Figures are means of ${counted(runs, 'run')}, and times are in ms. ${FLOOR}`,
    ...[finding(report) ?? []].flat(),
    ...(calibrated ? [] : [BUSY]),
    ...lines.flatMap((line) => ('error' in line ? printableLines(`${placeText(line)}: ${line.error}`) : [])),
  ]
}

/** One file, which loads nothing and runs no script. */
export function placementPage(report: PlacementReport): string {
  const { workload, runs, topology, calibrated, lines } = report
  const mostMs = Math.max(...measured(lines).map(({ measuredMs }) => measuredMs))
  const section = (title: string, some: readonly PlacementLine[]): Markup | null =>
    some.length === 0 ? null : markup`<section><h2>${title}</h2>${placementTable(some, mostMs)}</section>`
  return markup`<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width,initial-scale=1"><meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'"><title>What placement costs</title><style>${trusted(STYLE)}</style></head>
<body><main><header><p class="over">Meridian · bench placement · ${topology}</p><h1>What placement costs this workload</h1>
<p class="finding">${finding(report) ?? 'No run has worked.'}${calibrated ? null : markup` <b>${BUSY}</b>`}</p>
<p><code>${workload}</code></p><p>Figures are means of ${counted(runs, 'run')}, and times are in ms. ${FLOOR}</p>
<p><i class="key floor"></i>floor &nbsp; <i class="key above"></i>above the floor</p></header>
${section(
  'Asynchronous',
  lines.filter(({ standby }) => standby === null),
)}
${section(
  'With a synchronous standby in the nearest region',
  lines.filter(({ standby }) => standby !== null),
)}
<footer>All regions ran on one machine, with emulated distances. All tenants and the global tables had one owner.</footer></main></body></html>
`.markup
}

function placementTable(lines: readonly PlacementLine[], mostMs: number): Markup {
  const part = (look: string, partMs: number): Markup =>
    markup`<i class="${look}" style="width:${px((100 * Math.max(0, partMs)) / mostMs)}%"></i>`
  const rowsOf = (line: PlacementLine): MarkupPart[][] => {
    const cells = [line.owner, line.standby ?? 'async', line.clients, ...figuresOf(line)]
    if ('error' in line) return [[...cells, null], [line.error]]
    const { floorMs, measuredMs } = line
    return [
      [
        ...cells,
        markup`<div class="bar" aria-hidden="true">${part('floor', floorMs)}${part('above', measuredMs - floorMs)}</div>`,
      ],
    ]
  }
  const words = ['owner', 'standby', 'clients'].map((title) => ({ title, words: true }))
  return table([...words, ...[...FIGURES, ''].map((title) => ({ title }))], lines.flatMap(rowsOf))
}
