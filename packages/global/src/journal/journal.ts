import {
  counter,
  flag,
  generation,
  integer,
  JOURNAL_PREFIX,
  journalKey,
  keyspaceName,
  oneOf,
  operationId,
  optional,
  rangeId,
  RecordCodec,
  regionId,
  revision,
  text,
} from '@meridian/topology'
import type { Generation, KeyspaceName, OperationId, RangeId, RegionId, Revision } from '@meridian/topology'

/**
 * Phases of a planned transfer. All are stored except `catch-up` and `commit`, which would cost a commit at G while
 * writes are refused. A server that continues a frozen transfer finds these two out again.
 *
 * - `prepare`: the range is moving; the target has no standby page under the range's generation yet.
 * - `follow`: the target copies.
 * - `freeze`: the range is frozen; not every leader has told its barrier yet.
 * - `catch-up`: every barrier is known; the target does not hold all of them yet.
 * - `commit`: the target holds all barriers; the change of owner is being committed.
 * - `clean`: the target owns the range; the source is not a standby yet.
 * - `aborting`: the range stays with its owner; the source has not thawed yet.
 * - `done`, `aborted`: the transfer has ended.
 */
export const TRANSFER_PHASES = [
  'prepare',
  'follow',
  'freeze',
  'catch-up',
  'commit',
  'clean',
  'done',
  'aborting',
  'aborted',
] as const
export type TransferPhase = (typeof TRANSFER_PHASES)[number]

/**
 * Why a transfer was aborted.
 * - `late`: it made no progress, or the range was frozen, for too long.
 * - `refused`: the target region may not get ranges: it is drained or silent, or lacks the active schema version.
 * - `requested`: somebody asked for it.
 */
export const ABORT_CAUSES = ['late', 'refused', 'requested'] as const
export type AbortCause = (typeof ABORT_CAUSES)[number]

/** A planned transfer of one range. It is stored for as long as its operation is remembered. */
export interface TransferEntry {
  readonly kind: 'transfer'
  readonly operation: OperationId
  /** Rises with each step that was committed. */
  readonly opSeq: number
  readonly keyspace: KeyspaceName
  readonly rangeId: RangeId
  readonly source: RegionId
  readonly target: RegionId
  /** Generation of the range when the transfer began. It stays the same until the commit. */
  readonly generation: Generation
  readonly phase: TransferPhase
  /** Why somebody asked for it. */
  readonly reason: string
  readonly startedWallMs: number
  readonly updatedWallMs: number
  /** What it waits for, or why it ended; for people. */
  readonly note: string
  /** Of its last freeze: see `RangeDescriptor`. */
  readonly freezeId?: OperationId
  /** How often it went back to `follow`, because a freeze took too long. */
  readonly thaws?: number
  /** Present once it is aborted. */
  readonly abortCause?: AbortCause
  /** The evacuation or return that it is a part of. Absent: it was begun by itself. */
  readonly evacuation?: OperationId
}

/**
 * - `taking`: the region's authority was taken, and its ranges are going to standbys.
 * - `done`: all ranges that may be taken were taken.
 * - `stopped`: the region came back first and keeps the ranges that were not taken.
 * - `braked`: the region is overdue but nothing is taken, because a takeover would do more harm, or takeovers are paused.
 *   Or a range stays because its takeover may lose writes, which only a person can accept.
 */
export const TAKEOVER_PHASES = ['taking', 'done', 'stopped', 'braked'] as const
export type TakeoverPhase = (typeof TAKEOVER_PHASES)[number]

/** The loss of a region's authority, and what happened to its ranges. */
export interface TakeoverEntry {
  readonly kind: 'takeover'
  readonly operation: OperationId
  readonly region: RegionId
  /** The term of the region's lease that the loss began. */
  readonly term: bigint
  /** Address of the server that took it. */
  readonly authority: string
  /** The election of that server. */
  readonly elect: Revision
  /** The counter of the region's lease, which did not change. */
  readonly counter: bigint
  /**
   * How long the failover controller watched this counter, on its own clock, ms. 0: an operator forced the takeover.
   */
  readonly waitedMs: number
  readonly forced: boolean
  readonly observedWallMs: number
  readonly updatedWallMs: number
  /** Ranges moved so far. */
  readonly ranges: number
  /** Ranges that are still the region's. */
  readonly left: number
  readonly phase: TakeoverPhase
  /** Why the region's authority was taken; for people. */
  readonly note: string
  /** Which region gets which ranges, which ranges stay, and why; for people. Absent until ranges are taken. */
  readonly plan?: string
  /** While braked: so many ranges wait for `meridian region failover`. */
  readonly forPerson?: number
}

export type JournalEntry = TransferEntry | TakeoverEntry

/** Whether the operation has ended. */
export function hasEnded(entry: JournalEntry): boolean {
  return entry.kind === 'transfer'
    ? entry.phase === 'done' || entry.phase === 'aborted'
    : entry.phase === 'done' || entry.phase === 'stopped'
}

export const takeoverOperation = (region: RegionId, term: bigint): OperationId =>
  operationId(`takeover:${region}:${term}`)

/** How many ranges of a silent region wait for a person. */
export function rangesForPerson(
  journal: ReadonlyMap<OperationId, JournalEntry>,
  region: RegionId,
  { status, term }: { readonly status: string; readonly term: bigint },
): number {
  const entry = status === 'silent' ? journal.get(takeoverOperation(region, term)) : undefined
  return (entry?.kind === 'takeover' && entry.forPerson) || 0
}

export const TAKEOVER_PREFIX = `${JOURNAL_PREFIX}takeover:`
export const takeoverKey = (region: RegionId, term: bigint): string => journalKey(takeoverOperation(region, term))

const transfers = new RecordCodec<TransferEntry>('transfer', {
  kind: oneOf(['transfer']),
  operation: text(operationId),
  opSeq: integer(),
  keyspace: text(keyspaceName),
  rangeId: integer(rangeId),
  source: text(regionId),
  target: text(regionId),
  generation: counter(generation),
  phase: oneOf(TRANSFER_PHASES),
  reason: text(),
  startedWallMs: integer(),
  updatedWallMs: integer(),
  note: text(),
  freezeId: optional(text(operationId)),
  thaws: optional(integer()),
  abortCause: optional(oneOf(ABORT_CAUSES)),
  evacuation: optional(text(operationId)),
})

const takeovers = new RecordCodec<TakeoverEntry>('takeover', {
  kind: oneOf(['takeover']),
  operation: text(operationId),
  region: text(regionId),
  term: counter(),
  authority: text(),
  elect: counter(revision),
  counter: counter(),
  waitedMs: integer(),
  forced: flag,
  observedWallMs: integer(),
  updatedWallMs: integer(),
  ranges: integer(),
  left: integer(),
  phase: oneOf(TAKEOVER_PHASES),
  note: text(),
  plan: optional(text()),
  forPerson: optional(integer()),
})

export function encodeJournal(entry: JournalEntry): Uint8Array {
  return entry.kind === 'transfer' ? transfers.encode(entry) : takeovers.encode(entry)
}

/** @throws Error on bytes that this version cannot read */
export function decodeJournal(bytes: Uint8Array): JournalEntry {
  return kindOf(bytes) === 'takeover' ? takeovers.decode(bytes) : transfers.decode(bytes)
}

function kindOf(bytes: Uint8Array): unknown {
  try {
    return Object(JSON.parse(Buffer.from(bytes).toString()))['kind']
  } catch {
    return undefined
  }
}
