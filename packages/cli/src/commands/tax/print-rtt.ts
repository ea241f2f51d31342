import type { Rtt } from '@meridian/protocol'
import { formatMs } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { millis } from '../../print/milliseconds.ts'
import { tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

/** An older round trip is too old to act on, ms. */
const STALE_MS = 30_000

export function rttLines(rtts: readonly Rtt[], layout: Layout): string[] {
  if (rtts.length === 0) return ['no measurements yet']
  const table = tableLines(
    [
      { title: 'source', wrap: true },
      { title: 'target', wrap: true },
      { title: 'min ms', align: 'right' },
      { title: 'p50', align: 'right' },
      { title: 'p99', align: 'right' },
      { title: 'one way', align: 'right' },
      { title: 'samples', align: 'right' },
      { title: 'age', align: 'right' },
    ],
    rtts.map((rtt) => [
      printable(rtt.source),
      printable(rtt.target),
      millis(rtt.minMs),
      millis(rtt.p50Ms),
      millis(rtt.p99Ms),
      `${millis(rtt.oneWayMs)} ±${millis(rtt.oneWayErrorMs)}`,
      String(rtt.samples),
      { text: formatMs(Number(rtt.ageMs)), tone: rtt.ageMs > STALE_MS ? 'bad' : 'plain' },
    ]),
    layout,
  )
  return [...table, ...notes(layout)]
}

function notes({ paint }: Layout): string[] {
  return [
    '',
    paint('faint', 'Round trips of the last minute, measured by the source. The one-way delay is'),
    paint('faint', 'computed from both clocks, so its error is up to half the round trip.'),
  ]
}
