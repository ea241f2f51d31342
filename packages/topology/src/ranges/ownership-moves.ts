import type { OperationId, RegionId } from '../ids.ts'
import type { Key } from '../keys/key.ts'
import type { OnRanges, OwnershipChange, OwnershipContext } from './ownership-rules.ts'
import {
  checkBatch,
  checkDistinct,
  checkRegions,
  decided,
  following,
  named,
  OWNERSHIP_BATCH_MAX,
  RANGES_PER_COMMIT_MAX,
  refuse,
  startingAt,
} from './ownership-rules.ts'
import { policyComplaint, replicationComplaint, sameReplication } from './range-descriptor.ts'
import type { RangeDescriptor, ReplicationPolicy } from './range-descriptor.ts'
import type { RangeMap } from './range-map.ts'
import { maxLagOf, samePolicy, statedPolicy } from './takeover-policy.ts'
import type { TakeoverPolicy } from './takeover-policy.ts'
import { withoutMerge } from '../pages/shard-merge.ts'

interface OnTransfer extends OnRanges {
  /** Start of the range that moves. */
  readonly start: Key
  /** The operation that began the transfer. It stays in the record of the range until the transfer ends. */
  readonly transfer: OperationId
}

/** Makes `target` a standby of the range, if it is none yet, and sets the status `moving`. */
export interface BeginTransferCommand extends OnTransfer {
  readonly kind: 'begin-transfer'
  readonly target: RegionId
  /**
   * `returnTo` of the range from now on; absent: none. Written when the transfer begins, because an older server, which
   * only carries the field along, may commit it.
   */
  readonly returnTo?: RegionId
}

/** After this, the owner's leaders refuse writes. */
export interface FreezeTransferCommand extends OnTransfer {
  readonly kind: 'freeze-transfer'
  readonly freezeId?: OperationId
}

/** Ends the freeze, but not the transfer. Its next freeze needs a new `freezeId`. */
interface ThawTransferCommand extends OnTransfer {
  readonly kind: 'thaw-transfer'
}

/** Makes the target the owner, and the old owner a standby. The transfer cannot be aborted after this. */
export interface CommitTransferCommand extends OnTransfer {
  readonly kind: 'commit-transfer'
  readonly target: RegionId
}

export interface AbortTransferCommand extends OnTransfer {
  readonly kind: 'abort-transfer'
}

export interface Taking {
  /** Start of an existing range. */
  readonly start: Key
  readonly target: RegionId
}

/** Gives ranges of a region that lost its region lease to their standbys. This ends transfers in flight. */
export interface TakeOverCommand extends OnRanges {
  readonly kind: 'take-over'
  readonly from: RegionId
  readonly takes: readonly Taking[]
}

/** Replaces the whole policy. */
export interface SetPolicyCommand extends OnRanges, TakeoverPolicy {
  readonly kind: 'set-policy'
  /** Without this and `starts`: the first ranges of the keyspace that have another policy, as many as fit into one commit. */
  readonly start?: Key
  readonly starts?: readonly Key[]
}

/** Sets what these ranges want of their replicas. Their regions bring it about afterwards. */
export interface SetReplicationCommand extends OnRanges {
  readonly kind: 'set-replication'
  readonly starts: readonly Key[]
  /** What is absent stays as it is. */
  readonly policy: ReplicationPolicy
}

/** Gives the data of a range up, because it cannot be found any more. */
export interface MarkLostCommand extends OnRanges {
  readonly kind: 'mark-lost'
  readonly start: Key
}

export type TransferCommand =
  | BeginTransferCommand
  | FreezeTransferCommand
  | ThawTransferCommand
  | CommitTransferCommand
  | AbortTransferCommand

export function changeTransfer(map: RangeMap, command: TransferCommand, context: OwnershipContext): OwnershipChange {
  const range = startingAt(map, command.keyspace, command.start)
  const next = transferred(range, command)
  const { freezeId: _, ...kept } = range
  const put: RangeDescriptor = { ...kept, ...next, operation: command.transfer, stamp: context.stamp }
  return { ok: true, puts: [put], removes: [], touched: [range], nextRangeId: context.nextRangeId }
}

function transferred(range: RangeDescriptor, command: TransferCommand): Partial<RangeDescriptor> {
  if (command.kind === 'begin-transfer') return begun(range, command)
  const { keyspace, transfer } = command
  const inFlight = range.status === 'moving' || range.status === 'frozen'
  if (!inFlight || range.operation !== transfer) {
    refuse('TRANSFER_ENDED', `transfer ${transfer} of ${named(range)} has ended or never began`, {
      keyspace,
      rangeId: String(range.rangeId),
      operation: transfer,
    })
  }
  switch (command.kind) {
    case 'freeze-transfer':
      return { status: 'frozen', ...(command.freezeId && { freezeId: command.freezeId }) }
    case 'thaw-transfer':
      return { status: 'moving' }
    case 'abort-transfer':
      return { status: 'active' }
    case 'commit-transfer': {
      const { target } = command
      if (range.status !== 'frozen') refuse('RANGE_BUSY', `${named(range)} is ${range.status}: freeze it first`)
      if (!range.standbys.includes(target)) refuse('INVALID_ARGUMENT', `${target} is no standby of ${named(range)}`)
      const standbys = range.standbys.map((standby) => (standby === target ? range.owner : standby))
      return { status: 'active', owner: target, standbys, generation: following(range.generation) }
    }
  }
}

function begun(range: RangeDescriptor, { target, returnTo }: BeginTransferCommand): Partial<RangeDescriptor> {
  if (range.status === 'vacant')
    refuse('RANGE_NOT_ACTIVE', `${named(range)} is vacant, so it has no data: assign it instead`)
  if (range.status !== 'active') {
    const { operation } = range
    refuse('RANGE_BUSY', `${named(range)} is ${range.status} by ${operation}`, { operation })
  }
  if (range.owner === target)
    refuse('INVALID_ARGUMENT', `${named(range)} is owned by ${target} already`, { field: 'target' })
  const standbys = range.standbys.includes(target) ? range.standbys : [...range.standbys, target]
  checkRegions(range.owner, standbys)
  return { status: 'moving', standbys, returnTo }
}

export function takeOver(map: RangeMap, command: TakeOverCommand, context: OwnershipContext): OwnershipChange {
  const { keyspace, from, takes } = command
  checkBatch(takes.length, 'ranges to take', 'takes', RANGES_PER_COMMIT_MAX)
  checkDistinct(
    takes.map(({ start }) => start),
    'takes',
  )
  const touched = takes.map(({ start }) => startingAt(map, keyspace, start))
  const puts = takes.map(({ target }, index): RangeDescriptor => {
    const range = touched[index] as RangeDescriptor
    if (range.owner !== from) refuse('OWNERS_DIFFER', `${named(range)} is owned by ${range.owner}, not by ${from}`)
    if (!range.standbys.includes(target)) refuse('INVALID_ARGUMENT', `${target} is no standby of ${named(range)}`)
    return {
      ...range,
      owner: target,
      standbys: [...range.standbys.filter((standby) => standby !== target), from],
      status: range.status === 'vacant' ? 'vacant' : 'active',
      returnTo: range.returnTo ?? from,
      ...decided(context, following(range.generation)),
    }
  })
  return { ok: true, puts, removes: [], touched, nextRangeId: context.nextRangeId }
}

/** Replaces the range by a vacant one with a new id. So copies that appear later belong to shards that no longer exist. */
export function markLost(map: RangeMap, command: MarkLostCommand, context: OwnershipContext): OwnershipChange {
  const range = startingAt(map, command.keyspace, command.start)
  if (range.status === 'vacant') refuse('RANGE_NOT_ACTIVE', `${named(range)} is vacant: it has no data to give up`)
  const next = decided(context, following(range.generation))
  const put: RangeDescriptor = { ...withoutMerge(range), rangeId: context.nextRangeId, status: 'vacant', ...next }
  return { ok: true, puts: [put], removes: [], touched: [range], nextRangeId: following(context.nextRangeId) }
}

export function setPolicy(map: RangeMap, command: SetPolicyCommand, context: OwnershipContext): OwnershipChange {
  const { keyspace, start, starts = start === undefined ? undefined : [start], failover, budgetMs } = command
  const policy = statedPolicy({ failover, budgetMs, maxLag: maxLagOf(command) })
  const complaint = policyComplaint(policy)
  if (complaint !== undefined) {
    const field = policyComplaint({ ...policy, budgetMs: 0 }) === undefined ? 'budgetMs' : 'maxLagMs'
    refuse('INVALID_ARGUMENT', `the policy is invalid: ${complaint}`, { field })
  }
  const differs = (range: RangeDescriptor): boolean => !samePolicy(range, policy)
  const touched =
    starts?.map((each) => startingAt(map, keyspace, each)) ??
    map.list(keyspace).filter(differs).slice(0, OWNERSHIP_BATCH_MAX)
  touched.forEach(checkNoTransfer)
  const puts = touched.filter(differs).map(({ maxLagMs: _maxLagMs, anyLag: _anyLag, ...range }) => ({
    ...range,
    ...policy,
    ...decided(context, range.generation),
  }))
  return { ok: true, puts, removes: [], touched, nextRangeId: context.nextRangeId }
}

export function setReplication(
  map: RangeMap,
  command: SetReplicationCommand,
  context: OwnershipContext,
): OwnershipChange {
  const { keyspace, starts, policy } = command
  checkBatch(starts.length, 'ranges', 'starts')
  checkDistinct(starts, 'starts')
  const complaint = replicationComplaint(policy)
  if (complaint !== undefined) {
    const own = ['replicas', 'leaderZones', 'spares', 'spread'] as const
    const field = own.find((name) => replicationComplaint({ [name]: policy[name] }) === complaint) ?? 'load'
    refuse('INVALID_ARGUMENT', complaint, { field })
  }
  const touched = starts.toSorted().map((start) => startingAt(map, keyspace, start))
  const changed = touched.filter((range) => !sameReplication(range, { ...range, ...policy }))
  changed.forEach(checkNoTransfer)
  const puts = changed.map((range) => ({ ...range, ...policy, ...decided(context, range.generation) }))
  return { ok: true, puts, removes: [], touched, nextRangeId: context.nextRangeId }
}

/** While a range is in transfer, its operation must stay the one of the transfer. */
function checkNoTransfer(range: RangeDescriptor): void {
  if (range.status === 'moving' || range.status === 'frozen') refuse('RANGE_BUSY', `${named(range)} is ${range.status}`)
}
