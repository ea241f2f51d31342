// The format of `price.jsonl`, in which `meridian bench price` stores what Meridian costs in CPU time, latency and pauses. It
// has one line for each part and each release. A part is one measurement, which the file of its name in parts/ explains.

/** The parts, in the order in which they run. The first three run before the cluster that the others share has started. */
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

/** `checkout` is this source tree, and `previous` is the release before it. */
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
