import type { Timestamp } from '@meridian/hlc'
import { MeridianError } from '../errors.ts'
import type { ErrorCode } from '../errors.ts'
import { rangeId } from '../ids.ts'
import type { KeyspaceName, OperationId, RangeId, RegionId } from '../ids.ts'
import { formatBounds } from '../keys/integer-key.ts'
import { formatKey } from '../keys/key.ts'
import type { Key } from '../keys/key.ts'
import type { DeletedKeyspace } from './deleted-keyspace.ts'
import { STANDBYS_MAX } from './range-descriptor.ts'
import type { NamedShard, RangeDescriptor } from './range-descriptor.ts'
import type { RangeMap } from './range-map.ts'
import { generation } from '../token.ts'
import type { Generation } from '../token.ts'

/**
 * Maximum number of split points, assignments or starts in one command. A decision becomes one transaction. etcd accepts 128
 * operations in each list of a transaction, and a split point needs one compare and up to two puts.
 */
export const OWNERSHIP_BATCH_MAX = 40

/** Ranges that a cut, a join or a takeover writes in one transaction, by `batchWeight`. The rest is left for its other records. */
export const RANGES_PER_COMMIT_MAX = 112

/** A range with long keys counts as several, because all ranges of a commit must fit into the record of its operation. */
export function batchWeight({ start, end, shards = [] }: Pick<RangeDescriptor, 'start' | 'end' | 'shards'>): number {
  return 1 + Math.floor(shards.reduce((sum, shard) => sum + shard.start.length + 24, start.length + end.length) / 768)
}

/** The generation that the caller expects a range to have. If it has changed, the command is refused. */
export interface ExpectedGeneration {
  readonly start: Key
  readonly generation: Generation
  /** The range's own rule, which changes without the generation. Empty: it has none. */
  readonly residency?: readonly RegionId[]
}

export interface OnKeyspace {
  readonly keyspace: KeyspaceName
}

export interface OnRanges extends OnKeyspace {
  readonly expected?: readonly ExpectedGeneration[]
}

export interface OwnershipContext {
  readonly operation: OperationId
  readonly stamp: Timestamp
  /** The first of the unused ids that new ranges get, one after the other. */
  readonly nextRangeId: RangeId
  /** Default: the newest. */
  readonly clusterVersion?: number
  /** The tombstone of the keyspace, if its name was ever deleted. The transaction must check that it is unchanged. */
  readonly deleted?: DeletedKeyspace | undefined
  /** The shards in the owner's page of this generation. Undefined: that page is not known. */
  readonly shardsOf?: ((range: RangeDescriptor) => readonly NamedShard[] | undefined) | undefined
}

export interface OwnershipChange {
  readonly ok: true
  /** Descriptors to write, in key order. Empty if nothing has to change. */
  readonly puts: readonly RangeDescriptor[]
  readonly removes: readonly RangeDescriptor[]
  /** Shard bounds of the ranges that become active. Write them in the same transaction. */
  readonly openings?: ReadonlyMap<RangeId, readonly Key[]>
  /**
   * Existing descriptors on which the decision depends. The transaction must check that each is unchanged. For a new keyspace the
   * list is empty: check that its first range does not exist.
   */
  readonly touched: readonly RangeDescriptor[]
  readonly nextRangeId: RangeId
}

export interface OwnershipRefusal {
  readonly ok: false
  readonly error: MeridianError
}

export type OwnershipDecision = OwnershipChange | OwnershipRefusal

/** The fields that every decision sets. */
export function decided(
  { operation, stamp }: OwnershipContext,
  next: Generation,
): Pick<RangeDescriptor, 'generation' | 'operation' | 'stamp'> {
  return { generation: next, operation, stamp }
}

export function following(value: RangeId): RangeId
export function following(value: Generation): Generation
export function following(value: RangeId | Generation): RangeId | Generation {
  return typeof value === 'bigint' ? generation(value + 1n) : rangeId(value + 1)
}

export function expectedRanges(map: RangeMap, { keyspace, expected = [] }: OnRanges, max: number): RangeDescriptor[] {
  if (expected.length > max) {
    refuse('REQUEST_TOO_LARGE', `${expected.length} expected generations; at most ${max} in one command`)
  }
  return expected.map((belief) => {
    const range = map.get(keyspace, belief.start)
    if (range && belief.residency && belief.residency.join() !== (range.residency ?? []).join())
      refuse('RANGE_BUSY', `the rule of ${named(range)} was changed meanwhile`)
    if (range?.generation === belief.generation) return range
    const found = range === undefined ? 'no range starts there' : `it has ${range.generation}`
    return refuse(
      'GENERATION_MISMATCH',
      `the range at ${formatKey(belief.start)} should have generation ${belief.generation}, but ${found}`,
      {
        keyspace,
        start: formatKey(belief.start),
        expected: String(belief.generation),
        ...(range === undefined ? {} : { actual: String(range.generation) }),
      },
    )
  })
}

export function startingAt(map: RangeMap, keyspace: KeyspaceName, start: Key): RangeDescriptor {
  return (
    map.get(keyspace, start) ??
    refuse('RANGE_UNKNOWN', `no range of keyspace ${keyspace} starts at ${formatKey(start)}`, {
      keyspace,
      start: formatKey(start),
    })
  )
}

export function holderOf(map: RangeMap, keyspace: KeyspaceName, key: Key): RangeDescriptor {
  const range = map.find(keyspace, key)
  if (range === undefined) throw new Error(`T1 broken: ${map.violation()}`)
  return range
}

export function checkBatch(count: number, what: string, field: string, max = OWNERSHIP_BATCH_MAX): void {
  if (count === 0) refuse('INVALID_ARGUMENT', `no ${what} are given`, { field })
  if (count > max) refuse('REQUEST_TOO_LARGE', `${count} ${what}; at most ${max} in one command`, { field })
}

export function checkDistinct(starts: readonly Key[], field: string): void {
  if (new Set(starts).size !== starts.length) refuse('INVALID_ARGUMENT', 'a range is named twice', { field })
}

export function checkRegions(owner: RegionId, standbys: readonly RegionId[], field = 'standbys'): void {
  if (standbys.length > STANDBYS_MAX)
    refuse('INVALID_ARGUMENT', `${standbys.length} standbys; at most ${STANDBYS_MAX}`, { field })
  if (new Set([owner, ...standbys]).size !== standbys.length + 1) {
    refuse('INVALID_ARGUMENT', `owner ${owner} and standbys ${standbys.join(', ')} are not distinct regions`, { field })
  }
}

export function byStart(a: { readonly start: Key }, b: { readonly start: Key }): number {
  return a.start === b.start ? 0 : a.start < b.start ? -1 : 1
}

export function named(range: RangeDescriptor): string {
  return `range ${range.rangeId} ${formatBounds(range)}`
}

export function refuse(code: ErrorCode, message: string, details?: Readonly<Record<string, string>>): never {
  throw new MeridianError(code, message, details === undefined ? undefined : { details })
}
