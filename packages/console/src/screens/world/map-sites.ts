// Groups the regions and witnesses of a cluster by their sites. The map gives each site one place and one label.

import type { Schemas } from '../../api/client.ts'
import type { Overview, Region } from '../../state/overview.ts'

export type Witness = Schemas['WitnessOverview']

export interface Site {
  readonly name: string
  /** Empty if the site is that of a witness. */
  readonly regions: readonly Region[]
  readonly witness?: Witness
  /** Longitude and latitude. A site has those of the first of its regions that has any. */
  readonly place: [number, number] | undefined
}

const placeOf = ({ longitude, latitude }: Region | Witness): Site['place'] =>
  longitude === undefined || latitude === undefined ? undefined : [longitude, latitude]

export const sitesOf = ({ regions, witnesses }: Overview): Site[] => [
  ...Array.from(
    Map.groupBy(regions, ({ site }) => site),
    ([name, own]) => ({ name, regions: own, place: own.map(placeOf).find(Boolean) }),
  ),
  ...witnesses.map((witness) => ({ name: witness.witness, regions: [], witness, place: placeOf(witness) })),
]
