// The lines of `price.jsonl`: one for each part of the benchmark and each release.

/** The parts, in the order in which they run. The first three need the machine without the cluster that the others share. */
export const PARTS = [
  'fence',
  'update',
  'commit',
  'idle',
  'cpu',
  'standby',
  'distant',
  'claims',
  'pause',
  'migration',
  'global',
] as const
export type PartName = (typeof PARTS)[number]

export const RELEASES = ['previous', 'checkout'] as const
export type ReleaseName = (typeof RELEASES)[number]

/** Amounts by name, such as the CPU time of each kind of process. */
export type Amounts = Readonly<Record<string, number>>

export interface Measured {
  readonly figures: Amounts
  /** What the figures consist of. Each key is a title that names the unit. */
  readonly breakdowns: Readonly<Record<string, Amounts>>
}

export interface PriceLine extends Measured {
  readonly bench: 'price'
  readonly part: PartName
  readonly release: ReleaseName
  readonly version: string
  readonly commit: string
  /** The error that ended the part. Such a line has no figures. */
  readonly rejected?: string
}
