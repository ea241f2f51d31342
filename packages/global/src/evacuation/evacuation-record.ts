import {
  cutText,
  integer,
  list,
  object,
  oneOf,
  operationId,
  optional,
  rangeId,
  RecordCodec,
  regionId,
  text,
} from '@meridian/topology'
import type { Field, OperationId, RangeId, RegionId } from '@meridian/topology'

/** `evacuate` moves every range out of the region; `return` moves back what the region lost by evacuation or takeover. */
export const EVACUATION_VERBS = ['evacuate', 'return'] as const
export type EvacuationVerb = (typeof EVACUATION_VERBS)[number]

export const EVACUATION_PHASES = ['running', 'done', 'aborted'] as const
export type EvacuationPhase = (typeof EVACUATION_PHASES)[number]

/** Transfers at the same time. */
export const CONCURRENCY_MAX = 64

/** A range that stayed where it was. */
export interface LeftRange {
  readonly rangeId: RangeId
  /** For people. */
  readonly reason: string
}

/**
 * The last evacuation of a region, or return to it. There is one record per region, so two cannot run at once.
 *
 * The record says what is wanted. How far it is follows from the range map and from the journal, where each of its
 * transfers carries `operation`. So it is written when it begins and when it ends, and any server can go on with it.
 */
export interface EvacuationRecord {
  readonly operation: OperationId
  readonly region: RegionId
  readonly verb: EvacuationVerb
  /** All ranges go there. Absent: each goes to its best standby. Always absent in a return. */
  readonly target?: RegionId
  readonly concurrency: number
  /** Why somebody asked for it. */
  readonly reason: string
  /** Who asked for it, in the words of the command: `USER@HOST`. */
  readonly requester: string
  readonly phase: EvacuationPhase
  readonly startedWallMs: number
  readonly updatedWallMs: number
  /** Why it ended early; for people. */
  readonly note: string
  /** Ranges that it moved. 0 until it has ended. */
  readonly moved: number
  /** Ranges that it did not move. 0 until it has ended. */
  readonly left: number
  /** The first of those that it did not move, at most `LEFT_TOLD_MAX`. */
  readonly leftRanges: readonly LeftRange[]
}

/** Bounds the record to about 64 KiB. */
export const LEFT_TOLD_MAX = 200
const LEFT_REASON_CHARS_MAX = 300

const leftRange: Field<LeftRange> = {
  ...object<LeftRange>({ rangeId: integer(rangeId), reason: text() }),
  write: (range) => ({ ...range, reason: cutText(range.reason, LEFT_REASON_CHARS_MAX) }),
}

const evacuations = new RecordCodec<EvacuationRecord>('evacuation', {
  operation: text(operationId),
  region: text(regionId),
  verb: oneOf(EVACUATION_VERBS),
  target: optional(text(regionId)),
  concurrency: integer(),
  reason: text(),
  requester: text(),
  phase: oneOf(EVACUATION_PHASES),
  startedWallMs: integer(),
  updatedWallMs: integer(),
  note: text(),
  moved: integer(),
  left: integer(),
  leftRanges: list(leftRange),
})

export const encodeEvacuation = (record: EvacuationRecord): Uint8Array => evacuations.encode(record)
/** @throws Error on bytes that this version cannot read */
export const decodeEvacuation = (bytes: Uint8Array): EvacuationRecord => evacuations.decode(bytes)
