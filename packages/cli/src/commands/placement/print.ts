import { fromWireRange } from '@meridian/protocol'
import type { RangeDemand } from '@meridian/protocol'
import { formatByteSize, formatKey, MeridianError, sum } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

export function demandJson({ range, proposed, ...figures }: RangeDemand) {
  if (range === undefined) throw new MeridianError('INTERNAL', 'the server named no range')
  const { rangeId, keyspace, start, owner } = fromWireRange(range)
  return { rangeId, keyspace, start: formatKey(start), owner, ...figures, proposed: proposed === '' ? null : proposed }
}

export function demandLines(ranges: readonly RangeDemand[], layout: Layout): string[] {
  if (ranges.length === 0) return ['no requests were measured lately']
  return tableLines(
    [
      { title: 'range', wrap: true },
      { title: 'owner' },
      { title: 'requests/s', align: 'right' },
      { title: 'size', align: 'right' },
      { title: 'writers', wrap: true },
      { title: 'proposal', wrap: true },
    ],
    ranges
      .map(demandJson)
      .map(({ keyspace, start, owner, requestsPerS, hot, bytes, writesPerS, proposed, why }) => [
        `${keyspace}/${start}`,
        owner,
        hot ? { text: `hot ${requestsPerS.toFixed(1)}`, tone: 'bad' } : requestsPerS.toFixed(1),
        formatByteSize(bytes),
        printable(writersText(writesPerS)),
        printable(`${proposed === null ? 'stay' : 'move'}: ${why}`),
      ]),
    layout,
  )
}

/** `us-east 80 %, eu-west 20 %`. */
function writersText(writesPerS: RangeDemand['writesPerS']): string {
  const total = sum(Object.values(writesPerS))
  return Object.entries(writesPerS)
    .filter(([, perS]) => perS > total / 100)
    .toSorted(([, a], [, b]) => b - a)
    .map(([region, perS]) => `${region || 'unknown'} ${Math.round((100 * perS) / total)} %`)
    .join(', ')
}
