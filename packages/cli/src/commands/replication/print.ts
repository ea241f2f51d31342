import { counted, formatBound, formatKey, spreadOf } from '@meridian/topology'
import type { RangeDescriptor } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import type { RangeReplicas, RegionReplicas } from './view.ts'
import { endJson } from '../../print/ranges.ts'
import { tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

export function replicationJson({ range, wanted, regions }: RangeReplicas) {
  const { rangeId, keyspace, start, end, leaderZones = [] } = range
  return {
    rangeId,
    keyspace,
    start: formatKey(start),
    end: endJson(end),
    wanted,
    spread: spreadOf(range),
    leaderZones,
    regions: regions.map(({ there: [least, most], ...region }) => ({ ...region, least, most })),
  }
}

export function replicationLines(ranges: readonly RangeReplicas[], layout: Layout): string[] {
  if (ranges.length === 0) return ['no open ranges']
  return tableLines(
    [
      { title: 'range', align: 'right' },
      { title: 'keyspace', wrap: true },
      { title: 'start', wrap: true },
      { title: 'region' },
      { title: 'role' },
      { title: 'wanted', align: 'right' },
      { title: 'there', align: 'right' },
      { title: 'state', wrap: true },
    ],
    ranges.flatMap(({ range, wanted, regions }) =>
      regions.map((replicas) => [
        String(range.rangeId),
        range.keyspace,
        formatBound(range, range.start),
        replicas.region,
        replicas.role,
        String(wanted),
        replicas.state === 'unknown' || replicas.shards === 0 ? '-' : thereText(replicas.there),
        { text: stateText(replicas, range), tone: isComplete(replicas) ? 'good' : 'bad' },
      ]),
    ),
    layout,
  )
}

const isComplete = ({ shards, complete }: RegionReplicas): boolean => shards > 0 && complete === shards

const thereText = ([least, most]: RegionReplicas['there']): string => (least === most ? `${least}` : `${least}-${most}`)

function stateText(replicas: RegionReplicas, { leaderZones = [] }: RangeDescriptor): string {
  const { role, shards, complete, changing, wellLed } = replicas
  if (replicas.state !== undefined) return printable(replicas.state.replace('-', ' '))
  if (shards === 0) return 'its shards are not known yet'
  const texts = [complete === shards ? 'complete' : `${complete} of ${shards} shards are complete`]
  if (changing > 0) texts.push(`${changing} ${changing === 1 ? 'is' : 'are'} changing`)
  for (const { label, crowded, unlabelled } of replicas.domains) {
    texts.push(
      crowded === 0 ? `one replica per ${label}` : `${counted(crowded, 'shard')} with two replicas in one ${label}`,
    )
    if (unlabelled > 0) texts.push(`${counted(unlabelled, 'node')} without the label ${label}`)
  }
  if (role === 'owner' && leaderZones.length > 0)
    texts.push(`${wellLed} of ${shards} leaders are where they are wanted`)
  return texts.join(', ')
}
