/**
 * Events of a process's hybrid clock. Stamps have their text form. `ptMs` is the process's physical time, in ms since 1970, which
 * faults may change. A process keeps its `proc` after a restart, so all its stamps must rise.
 */
export type ClockEvent = HlcStampEvent | HlcReceiveEvent | HlcMergeEvent | HlcRefuseEvent | HlcCeilingEvent

export interface HlcStampEvent {
  readonly kind: 'hlc.stamp'
  readonly stamp: string
  readonly ptMs: number
  /** Id of the message with the stamp, unique in the run. Empty if there is none. */
  readonly message: string
  /** The greatest committed stamp that had reached the process, as recorded by its senders. Empty if there was none. */
  readonly heard?: string
}

/** A stamp was merged. */
export interface HlcReceiveEvent {
  readonly kind: 'hlc.recv'
  readonly message: string
  /** The received stamp. */
  readonly theirs: string
  /** The stamp of the process's clock after the merge. */
  readonly stamp: string
  readonly ptMs: number
}

/** The process learned the stamp of a commit. All its later stamps must be greater. */
export interface HlcMergeEvent {
  readonly kind: 'hlc.merge'
  readonly message: string
  readonly theirs: string
  readonly ptMs: number
}

/** A stamp was too far ahead, and was not merged. */
export interface HlcRefuseEvent {
  readonly kind: 'hlc.refuse'
  readonly message: string
  readonly theirs: string
  readonly ptMs: number
}

/** A ceiling is on disk. No greater stamp is issued before the next ceiling is on disk. */
export interface HlcCeilingEvent {
  readonly kind: 'hlc.ceil'
  readonly ceilingMs: number
}
