import type { Consumer } from '@meridian/protocol'
import { formatMs } from '@meridian/topology'
import type { RegionConsumers } from './consumers.ts'
import { printable } from '../../print/printable.ts'
import { tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

const consumerJson = ({ kind, name, applied, lagRevisions, ageMs, silentMs }: Consumer) => ({
  kind,
  name,
  applied,
  lagRevisions: lagRevisions ?? null,
  ageMs: ageMs ?? null,
  silentMs: silentMs ?? null,
})

export function consumersJson({ region, answer }: RegionConsumers) {
  if ('error' in answer)
    return { region, error: answer.error, obstacles: [], total: null, applied: null, consumers: [] }
  const { obstacles, total, applied, consumers } = answer
  return { region, error: null, obstacles, total, applied, consumers: consumers.map(consumerJson) }
}

/** What keeps a region from an answer about all, a line each; then its consumers. */
export function consumerLines(regions: readonly RegionConsumers[], layout: Layout): string[] {
  const complaints = regions.flatMap(({ region, answer }) =>
    ('error' in answer ? [`no answer, ${answer.error}`] : answer.obstacles).map(
      (text) => `${region}: ${printable(text)}`,
    ),
  )
  const rows = regions.flatMap(({ region, answer }) =>
    'error' in answer
      ? []
      : answer.consumers.map(({ kind, name, lagRevisions, ageMs, silentMs }) => [
          region,
          kind,
          printable(name),
          lagRevisions === undefined ? 'unknown' : String(lagRevisions),
          ageText(ageMs, 'unknown'),
          ageText(silentMs, 'not yet'),
        ]),
  )
  const columns = [
    { title: 'region' },
    { title: '' },
    { title: 'name', wrap: true },
    { title: 'revisions behind', align: 'right' },
    { title: 'complete', align: 'right' },
    { title: 'heard', align: 'right' },
  ] as const
  return [...complaints, ...(rows.length === 0 ? [] : tableLines(columns, rows, layout))]
}

const ageText = (ms: bigint | undefined, none: string): string =>
  ms === undefined ? none : `${formatMs(Number(ms))} ago`
