import type { WorkloadEvent } from '@meridian/history'
import type { RegionPlace, WorkloadOptions } from './workload.ts'

/** Records who writes where. The client of a region is named by `clientName`. */
export function recordLayout(
  { recorder, id, places, from }: WorkloadOptions,
  keyspace: string,
  ranges: WorkloadEvent['ranges'],
  probes = false,
): WorkloadEvent {
  const layout: WorkloadEvent = {
    kind: 'drill.workload',
    keyspace,
    ranges: ranges.map(({ prefix, owner }) => ({ prefix, owner })),
    clients: clientPlaces({ places, from }).map(({ region }) => ({ name: clientName(id, region), region })),
    ...(probes && { probes }),
  }
  recorder.record(layout)
  return layout
}

export const clientName = (id: string, region: string): string => `${id}-${region}`

export const clientPlaces = ({ places, from }: Pick<WorkloadOptions, 'places' | 'from'>): RegionPlace[] =>
  places.filter(({ region }) => from.includes(region))
