import { MeridianError } from '../errors.ts'
import type { RangeId, RegionId } from '../ids.ts'
import { EVERY_KEY } from '../keys/key.ts'
import type { Key } from '../keys/key.ts'
import { checkSettled, cut, split } from './cuts.ts'
import type { CutCommand, SplitCommand } from './cuts.ts'
import { join, merge } from './joins.ts'
import type { JoinCommand, MergeCommand } from './joins.ts'
import { asLossless } from './lossless.ts'
import { shardStarts } from './opening.ts'
import type { Opening } from './opening.ts'
import { changeTransfer, markLost, setPolicy, setReplication, takeOver } from './ownership-moves.ts'
import type {
  MarkLostCommand,
  SetPolicyCommand,
  SetReplicationCommand,
  TakeOverCommand,
  TransferCommand,
} from './ownership-moves.ts'
import {
  byStart,
  checkBatch,
  checkDistinct,
  checkRegions,
  decided,
  expectedRanges,
  following,
  named,
  OWNERSHIP_BATCH_MAX,
  RANGES_PER_COMMIT_MAX,
  refuse,
  startingAt,
} from './ownership-rules.ts'
import type { OnKeyspace, OnRanges, OwnershipChange, OwnershipContext, OwnershipDecision } from './ownership-rules.ts'
import type { RangeDescriptor } from './range-descriptor.ts'
import type { RangeMap } from './range-map.ts'
import { birthOf } from './shard-births.ts'
import { keepingResidency, setResidency } from './residency-changes.ts'
import type { SetResidencyCommand } from './residency-changes.ts'
import { mergeShards } from '../pages/shard-merge.ts'
import type { MergeShardsCommand } from '../pages/shard-merge.ts'
import { SAFE_DEFAULTS_VERSION } from '../release.ts'
import { statedPolicy } from './takeover-policy.ts'
import type { TakeoverPolicy } from './takeover-policy.ts'
import { generation } from '../token.ts'

export interface Assignment {
  /** Start of an existing range. */
  readonly start: Key
  readonly owner: RegionId
  readonly standbys: readonly RegionId[]
  /** `returnTo` of the range when the owner changes; absent: none. If the owner stays, naming it here cancels a return. */
  readonly returnTo?: RegionId
}

export interface CreateKeyspaceCommand extends OnKeyspace {
  readonly kind: 'create-keyspace'
  readonly owner: RegionId
  readonly standbys: readonly RegionId[]
  /** All ranges of the keyspace inherit it. The pool never changes. */
  readonly placement?: Pick<RangeDescriptor, 'pool' | 'replicas' | 'integerKeys' | 'keyspaceResidency'> &
    Partial<TakeoverPolicy>
}

export interface AssignCommand extends OnRanges {
  readonly kind: 'assign'
  readonly assignments: readonly Assignment[]
}

/** A range that is already active does not change, even if the bounds differ. */
export interface ActivateCommand extends OnRanges {
  readonly kind: 'activate'
  readonly openings: readonly Opening[]
}

export type OwnershipCommand =
  | CreateKeyspaceCommand
  | SplitCommand
  | MergeCommand
  | CutCommand
  | JoinCommand
  | AssignCommand
  | ActivateCommand
  | TransferCommand
  | TakeOverCommand
  | SetPolicyCommand
  | SetReplicationCommand
  | SetResidencyCommand
  | MarkLostCommand
  | MergeShardsCommand

/**
 * Computes how `command` changes `map`. Depends only on its arguments and keeps T1, T2 and T13 of SPEC.md. Two things the caller must
 * check, because they are not known here: that a new owner region exists, and that a split of an active range is at a shard bound.
 */
export function decideOwnership(
  map: RangeMap,
  command: OwnershipCommand,
  context: OwnershipContext,
): OwnershipDecision {
  try {
    return keepingResidency(decide(map, command, context), context)
  } catch (error) {
    if (error instanceof MeridianError) return { ok: false, error }
    throw error
  }
}

function decide(map: RangeMap, command: OwnershipCommand, context: OwnershipContext): OwnershipChange {
  if (command.kind === 'create-keyspace') return createKeyspace(map, command, context)
  const { keyspace } = command
  if (map.list(keyspace).length === 0) refuse('KEYSPACE_UNKNOWN', `there is no keyspace ${keyspace}`, { keyspace })
  const isLarge = command.kind === 'take-over' || command.kind === 'join'
  const guarded = expectedRanges(map, command, isLarge ? RANGES_PER_COMMIT_MAX : OWNERSHIP_BATCH_MAX)
  const change = decideOnRanges(map, command, context)
  return { ...change, touched: [...new Set([...change.touched, ...guarded])].toSorted(byStart) }
}

function decideOnRanges(
  map: RangeMap,
  command: Exclude<OwnershipCommand, CreateKeyspaceCommand>,
  context: OwnershipContext,
): OwnershipChange {
  switch (command.kind) {
    case 'split':
      return asLossless(split(map, command, context))
    case 'merge':
      return asLossless(merge(map, command, context))
    case 'cut':
      return asLossless(cut(map, command, context))
    case 'join':
      return asLossless(join(map, command, context))
    case 'merge-shards':
      return asLossless(mergeShards(map, command, context))
    case 'assign':
      return assign(map, command, context)
    case 'activate':
      return activate(map, command, context)
    case 'begin-transfer':
    case 'freeze-transfer':
    case 'thaw-transfer':
    case 'commit-transfer':
    case 'abort-transfer':
      return asLossless(changeTransfer(map, command, context))
    case 'take-over':
      return takeOver(map, command, context)
    case 'set-policy':
      return setPolicy(map, command, context)
    case 'set-replication':
      return setReplication(map, command, context)
    case 'set-residency':
      return setResidency(map, command, context)
    case 'mark-lost':
      return markLost(map, command, context)
  }
}

function createKeyspace(map: RangeMap, command: CreateKeyspaceCommand, context: OwnershipContext): OwnershipChange {
  const { keyspace, owner, standbys } = command
  if (map.list(keyspace).length > 0) refuse('KEYSPACE_EXISTS', `keyspace ${keyspace} exists`, { keyspace })
  if (context.deleted?.finished === false) {
    const { operation } = context.deleted
    const message = `keyspace ${keyspace} is being deleted; wait for the end: meridian ops wait ${operation}`
    refuse('RANGE_BUSY', message, { keyspace })
  }
  checkRegions(owner, standbys)
  // Until the upgrade is finalized, every server creates what those of 0.8.0 do.
  const { clusterVersion = SAFE_DEFAULTS_VERSION } = context
  const range: RangeDescriptor = {
    rangeId: context.nextRangeId,
    keyspace,
    ...EVERY_KEY,
    owner,
    standbys: [...standbys],
    generation: following(context.deleted?.generation ?? generation(0)),
    status: 'vacant',
    ...statedPolicy(clusterVersion < SAFE_DEFAULTS_VERSION ? { failover: 'auto' } : {}),
    ...command.placement,
    operation: context.operation,
    stamp: context.stamp,
  }
  return { ok: true, puts: [range], removes: [], touched: [], nextRangeId: following(context.nextRangeId) }
}

function assign(map: RangeMap, command: AssignCommand, context: OwnershipContext): OwnershipChange {
  const { keyspace, assignments } = command
  checkBatch(assignments.length, 'assignments', 'assignments')
  checkDistinct(
    assignments.map(({ start }) => start),
    'assignments',
  )
  const touched: RangeDescriptor[] = []
  const puts: RangeDescriptor[] = []
  for (const { start, owner, standbys, returnTo } of assignments.toSorted(byStart)) {
    checkRegions(owner, standbys, 'assignments')
    const range = startingAt(map, keyspace, start)
    touched.push(range)
    const sameOwner = range.owner === owner
    const kept = returnTo === owner ? undefined : range.returnTo
    if (sameOwner && kept === range.returnTo && range.standbys.join() === standbys.join()) continue
    checkSettled(range)
    // New standbys of an active range copy its data afterwards. A new owner would need the data before.
    if (range.status !== 'vacant' && !sameOwner) {
      refuse('RANGE_NOT_VACANT', `${named(range)} is ${range.status}: move its data with a planned transfer`, {
        keyspace,
        rangeId: String(range.rangeId),
      })
    }
    const next = sameOwner ? range.generation : following(range.generation)
    const back = sameOwner ? kept : returnTo
    puts.push({ ...range, owner, standbys: [...standbys], returnTo: back, ...decided(context, next) })
  }
  return { ok: true, puts, removes: [], touched, nextRangeId: context.nextRangeId }
}

function activate(map: RangeMap, command: ActivateCommand, context: OwnershipContext): OwnershipChange {
  const { keyspace } = command
  checkBatch(command.openings.length, 'ranges', 'openings')
  checkDistinct(
    command.openings.map(({ start }) => start),
    'openings',
  )
  const touched: RangeDescriptor[] = []
  const puts: RangeDescriptor[] = []
  const openings = new Map<RangeId, readonly Key[]>()
  for (const { start, bounds } of command.openings.toSorted(byStart)) {
    const range = startingAt(map, keyspace, start)
    touched.push(range)
    if (range.status !== 'vacant') continue
    shardStarts(range, bounds)
    const births = [birthOf(range.rangeId, context.stamp)]
    puts.push({ ...range, status: 'active', births, ...decided(context, range.generation) })
    openings.set(range.rangeId, bounds)
  }
  return { ok: true, puts, removes: [], touched, nextRangeId: context.nextRangeId, openings }
}
