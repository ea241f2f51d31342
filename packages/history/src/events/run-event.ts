/** Events of the whole run: its constants, the starts and ends of processes, and the faults. */
export type RunEvent = RunStartEvent | ProcStartEvent | ProcEndEvent | FaultOnEvent | FaultOffEvent

/** Recorded once per run. Missing constants have the value of `DEFAULT_CONSTANTS`. */
export interface RunStartEvent {
  readonly kind: 'run'
  readonly seed: string
  /** `t` is the exact time of every event, as in a simulation, and not the time of recording. */
  readonly exact: boolean
  readonly constants: Partial<Constants>
}

/** Constants of the protocols in a run. In ms, except `rate`. */
export interface Constants {
  /** d: maximum rate error of a monotonic clock. */
  readonly rate: number
  /** e: margin for scheduling and measuring. */
  readonly allowanceMs: number
  /** The longest one of the run, if the setting changed. */
  readonly regionLeaseMs: number
  readonly nodeLeaseMs: number
  /** Lease reads stop this long before the deadline. */
  readonly guardMs: number
  /** delta: a stamp further ahead than this is refused. */
  readonly leadMs: number
}

export const DEFAULT_CONSTANTS: Constants = {
  rate: 0.01,
  allowanceMs: 250,
  regionLeaseMs: 9000,
  nodeLeaseMs: 6000,
  guardMs: 100,
  leadMs: 500,
}

/** The first event of a process after its start. */
export interface ProcStartEvent {
  readonly kind: 'proc.start'
}

/** The last event of a process. A killed process has none; a `fault.on` event then has the kill. */
export interface ProcEndEvent {
  readonly kind: 'proc.end'
}

export const FAULTS = [
  'kill',
  'pause',
  'cut',
  'slow-link',
  'lossy-link',
  'clock-jump',
  'clock-rate',
  'clock-freeze',
  'disk-full',
  'disk-slow',
  'disk-lost',
  'drop-acks',
  'compaction',
  'restore',
  'storm',
  'setting',
] as const

export type FaultName = (typeof FAULTS)[number]

/**
 * A fault began. `target` is what it affects: `node:eu-n1`, `server:eu-s1`, `region:eu`, `store:g`, `store:eu`,
 * `role:eu/controller` (the leader of the role), `router:r1`, `link:eu>us`. For a store, the parameter `quorum: 'lost'` says
 * that it answers no request until the fault ends.
 */
export interface FaultOnEvent {
  readonly kind: 'fault.on'
  /** Unique over the run. */
  readonly id: string
  readonly fault: FaultName
  readonly target: string
  readonly params: Readonly<Record<string, string | number>>
}

/** The fault ended, and its target works again. */
export interface FaultOffEvent {
  readonly kind: 'fault.off'
  readonly id: string
  readonly fault: FaultName
  readonly target: string
}
