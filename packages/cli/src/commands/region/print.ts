import type { LastDrill, RegionHealth } from '@meridian/protocol'
import { formatMs } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { tableLines, wrapText } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

/** The column at which the text of a region's facts begins. */
export const FACT_INDENT = 12

export function regionLines(regions: readonly RegionHealth[], layout: Layout): string[] {
  if (regions.length === 0) return ['no regions']
  const table = tableLines(
    [
      { title: 'region', wrap: true },
      { title: 'status' },
      { title: 'term', align: 'right' },
      { title: 'silent', align: 'right' },
      { title: 'owns', align: 'right' },
      { title: 'standby', align: 'right' },
      { title: 'lag', align: 'right' },
      { title: 'may write for', wrap: true },
    ],
    regions.map((health) => [
      printable(health.region),
      { text: statusText(health), tone: health.status === 'live' && !health.drained ? 'good' : 'bad' },
      String(health.term),
      formatMs(Number(health.silentMs)),
      String(health.rangesOwned),
      String(health.rangesFollowed),
      health.lagRanges === 0 ? '-' : String(health.lagEntries),
      continuesText(health),
    ]),
    layout,
  )
  const facts = regions.flatMap((health) => {
    const lines = [...healthFacts(health, layout), ...drillFacts(health.lastDrill, layout)]
    return lines.length === 0 ? [] : ['', layout.paint('title', printable(health.region)), ...lines]
  })
  return [...table, ...facts]
}

/** What works and what does not, indented. */
export function healthFacts({ works, impaired }: RegionHealth, layout: Layout): string[] {
  return [
    ...works.flatMap((text) => factLines('works', text, 'good', layout)),
    ...impaired.flatMap((text) => factLines('impaired', text, 'bad', layout)),
  ]
}

function drillFacts(last: LastDrill | undefined, layout: Layout): string[] {
  if (last === undefined) return []
  const { name, verdict, recoveryMs, ended, rehearsed } = last
  const rto = recoveryMs === undefined ? '' : `, RTO ${formatMs(recoveryMs)}`
  const text = `${name} at ${minuteOf(ended)}: ${verdict}${rto}`
  return [
    ...factLines('drill', text, verdict === 'passed' ? 'good' : 'bad', layout),
    ...factLines(
      'rehearsed',
      rehearsed === undefined ? 'never' : minuteOf(rehearsed),
      rehearsed === undefined ? 'bad' : 'good',
      layout,
    ),
  ]
}

const minuteOf = (time: string): string => `${time.slice(0, 16).replace('T', ' ')} UTC`

/** `8.1 s, by lease`. */
export function continuesText({ continuesMs, continuesBy }: RegionHealth): string {
  if (continuesMs === 0n) return 'none'
  const by = continuesBy === '' ? '' : `, by ${printable(continuesBy)}`
  return `${formatMs(Number(continuesMs))}${by}`
}

function statusText({ status, drained }: RegionHealth): string {
  return printable(status) + (drained ? ', drained' : '')
}

function factLines(label: string, text: string, tone: 'good' | 'bad', { paint, width }: Layout): string[] {
  return wrapText(printable(text), width - FACT_INDENT).map((line, at) => {
    const head = (at === 0 ? `  ${label}` : '').padEnd(FACT_INDENT)
    return `${paint(at === 0 ? tone : 'plain', head)}${line}`
  })
}
