import type { FaultName } from '@meridian/history'

/** A fault and its end. A schedule is a list of these, so that it can be reduced and saved in a file. */
export interface FaultStep {
  /** Time after the start of the cluster, ms. */
  readonly atMs: number
  /** Length of the fault, ms; 0 for faults without a length. */
  readonly forMs: number
  readonly kind: FaultKind
  /** A process, a region, or a store; for links `from>to`. */
  readonly target: string
  /** Strength of the fault; its meaning depends on the kind. */
  readonly amount: number
}

export const FAULT_KINDS = [
  /** A process is killed and restarted; amount: share of the unsynced data that survives. */
  'kill',
  /** A process is paused. */
  'pause',
  /** No message passes in one direction between two regions, or between a process and all others. */
  'cut-one-way',
  /** No message passes between two places or regions. */
  'cut',
  /** No message passes between a process and all others. */
  'isolate',
  /** A firewall resets and refuses the connections between a node and its servers. Clients and other nodes reach it. */
  'reject',
  /** Messages take longer; amount: up to this many ms. */
  'slow-link',
  /** Messages are lost, and requests arrive twice; amount: share of each. */
  'lossy-link',
  /** The wall clock is wrong by `amount` ms. */
  'clock-jump',
  /** The monotonic clock runs at the rate `amount`. */
  'clock-rate',
  /** The monotonic clock stops; amount: 1 if the wall clock continues. */
  'clock-freeze',
  /** Members of a store are down; amount 0: its leader, 1: a majority. */
  'store-down',
  /** The history of a store is compacted. */
  'compaction',
  /** Syncs of a node's disk take `amount` ms longer. */
  'disk-slow',
  /** A node is killed and comes back with an old copy of its disk. */
  'disk-back',
  /** All nodes of a region are killed at once. */
  'storm',
  /** A region is down for a while: its servers, nodes and store members are killed. */
  'region-down',
  /** A region's store loses its data while the servers run. */
  'store-lost',
  /** As region-down, and all machines except the voter of G are replaced by empty ones. */
  'region-replaced',
  /** The setting in `target` has another value, `amount` ms. */
  'setting',
  /** A region is stopped and comes back with the next release, or with this one again if `amount` is 0. */
  'upgrade',
  /** Somebody sends leaders' requests with tokens that nobody committed to a node. */
  'forge',
  /** A node dies for good; amount 1: its machine comes back with an empty disk. */
  'node-lost',
  /** A node starts for the first time. */
  'node-joins',
  /** A node's disk takes no writes. */
  'disk-full',
] as const

export type FaultKind = (typeof FAULT_KINDS)[number]

/** Rejections and the faults of `upkeep.ts` are left out: they are drawn apart. */
export type CommonFault = Exclude<FaultKind, 'reject' | 'node-lost' | 'node-joins' | 'disk-full'>

/** Faults that may excuse a delay. A forger must not cause any, so histories do not tell of it. */
export type RecordedFault = Exclude<FaultKind, 'forge'>

/** Names of these faults in histories. */
export const FAULT_NAMES: Readonly<Record<RecordedFault, FaultName>> = {
  kill: 'kill',
  pause: 'pause',
  'cut-one-way': 'cut',
  cut: 'cut',
  isolate: 'cut',
  reject: 'cut',
  'slow-link': 'slow-link',
  'lossy-link': 'lossy-link',
  'clock-jump': 'clock-jump',
  'clock-rate': 'clock-rate',
  'clock-freeze': 'clock-freeze',
  'store-down': 'kill',
  compaction: 'compaction',
  'disk-slow': 'disk-slow',
  'disk-back': 'disk-lost',
  storm: 'kill',
  'region-down': 'kill',
  'store-lost': 'disk-lost',
  'region-replaced': 'kill',
  setting: 'setting',
  upgrade: 'kill',
  'node-lost': 'kill',
  'node-joins': 'setting',
  'disk-full': 'disk-full',
}
