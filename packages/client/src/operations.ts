import {
  fromWireRange,
  NodeOperationServiceDefinition,
  OperationServiceDefinition,
  RegionServiceDefinition,
  SettingsServiceDefinition,
  UpgradeServiceDefinition,
} from '@meridian/protocol'
import type {
  FailOverRegionResponse,
  FinalizeUpgradeResponse,
  GetEvacuationResponse,
  GetSettingsResponse,
  GetUpgradeResponse,
  Operation,
  PlannedTransfer,
  PredictRegionLossResponse,
  RegionHealth,
  ReplicaMove,
  Settings,
} from '@meridian/protocol'
import { DEFAULT_BUDGET_MS, EMPTY_KEY, keyBytes, MeridianError } from '@meridian/topology'
import type {
  FailoverPolicy,
  Generation,
  Key,
  KeyspaceName,
  NodeId,
  OperationId,
  RangeDescriptor,
  RegionId,
  ShardId,
  SharedSettings,
} from '@meridian/topology'
import type { CallOptions, RegionCalls } from './region-calls.ts'

export interface TransferOrder {
  readonly keyspace: KeyspaceName
  /** A key of the range. */
  readonly key: Key
  readonly target: RegionId
  readonly reason: string
  /** Refuse unless the range has this generation. */
  readonly expected?: Generation
}

export interface EvacuationOrder {
  readonly region: RegionId
  /** `return` ends the drain of the region and moves back what it lost by evacuation or takeover. */
  readonly verb: 'evacuate' | 'return'
  /** All ranges go there. Undefined: each goes to its first eligible standby. Always undefined in a return. */
  readonly target: RegionId | undefined
  /** Transfers at the same time, 1 to 64. */
  readonly concurrency: number
  readonly reason: string
  /** Who asks, for people: `USER@HOST`. */
  readonly requester: string
}

/** Which transfers to plan. */
export type PlanQuery =
  | {
      readonly kind: 'range'
      readonly keyspace: KeyspaceName
      readonly key: Key
      readonly target: RegionId | undefined
    }
  /** All ranges that a region owns, each to its first eligible standby or to `target`. */
  | { readonly kind: 'evacuate'; readonly region: RegionId; readonly target: RegionId | undefined }
  /** All ranges that a region lost by evacuation or takeover, back to it. */
  | { readonly kind: 'return'; readonly region: RegionId }

const buffer = (key: Key) => Buffer.from(keyBytes(key))

/**
 * The API for operations that take several commits: transfers, takeovers, drains, moves. An operation continues without
 * its caller. A call that starts one carries the caller's operation id, so a repeated call finds the same operation.
 * `MeridianClient.calls` has the calls that need no help.
 */
export class Operations {
  readonly #calls: RegionCalls

  constructor(calls: RegionCalls) {
    this.#calls = calls
  }

  async transfer(operation: OperationId, order: TransferOrder, options?: CallOptions): Promise<Operation> {
    const { keyspace, key, target, reason, expected = 0n } = order
    const request = { operation, keyspace, key: buffer(key), target, reason, expectedGeneration: expected }
    const response = await this.#calls.of(OperationServiceDefinition, options).transferRange(request)
    return present(response.operation, 'a transfer')
  }

  async plan(query: PlanQuery, options?: CallOptions): Promise<readonly PlannedTransfer[]> {
    const request = {
      keyspace: query.kind === 'range' ? query.keyspace : '',
      key: query.kind === 'range' ? buffer(query.key) : Buffer.alloc(0),
      target: query.kind === 'return' ? '' : (query.target ?? ''),
      evacuate: query.kind === 'evacuate' ? query.region : '',
      returnTo: query.kind === 'return' ? query.region : '',
    }
    return (await this.#calls.of(OperationServiceDefinition, options).planTransfers(request)).transfers
  }

  /** @param all also operations that ended and are still stored */
  async list(all: boolean, options?: CallOptions): Promise<readonly Operation[]> {
    return (await this.#calls.of(OperationServiceDefinition, options).listOperations({ all })).operations
  }

  async get(operation: OperationId, options?: CallOptions): Promise<Operation> {
    const response = await this.#calls.of(OperationServiceDefinition, options).getOperation({ operation })
    return present(response.operation, 'an operation')
  }

  async abort(operation: OperationId, reason: string, options?: CallOptions): Promise<Operation> {
    const request = { operation, reason }
    const response = await this.#calls.of(OperationServiceDefinition, options).abortOperation(request)
    return present(response.operation, 'an abort')
  }

  /**
   * Moves every range out of a region, or back into it. The operation continues without the caller.
   *
   * @returns the operation; if the same one was already running, that one
   */
  async beginEvacuation(operation: OperationId, order: EvacuationOrder, options?: CallOptions): Promise<Operation> {
    const request = { operation, ...order, target: order.target ?? '' }
    const response = await this.#calls.of(RegionServiceDefinition, options).beginEvacuation(request)
    return present(response.operation, 'an evacuation')
  }

  /** @param movedKnown moved ranges that the caller knows already; the answer has the ones after them */
  evacuation(operation: OperationId, movedKnown: number, options?: CallOptions): Promise<GetEvacuationResponse> {
    return this.#calls.of(RegionServiceDefinition, options).getEvacuation({ operation, movedKnown })
  }

  failOver(
    region: RegionId,
    how: {
      readonly reason: string
      readonly poweredOff: boolean
      readonly evenStranded: boolean
      readonly evenAlive?: boolean
      /** The region that gets every range of which it is a standby. By default, each range goes to its best copy. */
      readonly target?: RegionId | undefined
      readonly dryRun: boolean
    },
    options?: CallOptions,
  ): Promise<FailOverRegionResponse> {
    return this.#calls.of(RegionServiceDefinition, options).failOverRegion({ region, evenAlive: false, ...how })
  }

  /** What would happen if the region was lost now. Changes nothing. */
  predictLoss(region: RegionId, options?: CallOptions): Promise<PredictRegionLossResponse> {
    return this.#calls.of(RegionServiceDefinition, options).predictRegionLoss({ region })
  }

  /**
   * Does the next step of taking a region out of the world.
   *
   * @param operation a new id for each call
   * @returns what was left to do before this call, in order, in words
   */
  async removeRegion(
    region: RegionId,
    operation: OperationId,
    dryRun: boolean,
    options?: CallOptions,
  ): Promise<readonly string[]> {
    const request = { region, operation, dryRun }
    return (await this.#calls.of(RegionServiceDefinition, options).removeRegion(request)).steps
  }

  /** Every region, as the servers of `from` see it. Default: the client's own region. */
  async regions(from?: RegionId, options?: CallOptions): Promise<readonly RegionHealth[]> {
    return (await this.#calls.of(RegionServiceDefinition, options, from).listRegions({})).regions
  }

  /**
   * Says who may take a range over. `{ maxLagMs: 30_000 }` and `{ maxLagMs: 'any' }` allow an automatic takeover that loses so
   * much, and `{ failover: 'auto' }` one that loses nothing. `{ failover: 'manual' }` has a budget of 5 minutes.
   *
   * @param of without a key: all ranges of the keyspace, of which the first is returned
   * @param policy `maxLagMs` 0 removes the limit of a range, and leaves a manual one manual
   * @returns with `heldMs` if takeovers still wait for an old budget of that length
   */
  async setPolicy(
    operation: OperationId,
    of: { readonly keyspace: KeyspaceName; readonly key?: Key | undefined },
    policy: {
      readonly failover?: FailoverPolicy | undefined
      readonly budgetMs?: number | undefined
      readonly maxLagMs?: number | 'any' | undefined
    },
    options?: CallOptions,
  ): Promise<RangeDescriptor & { readonly heldMs?: number }> {
    const { maxLagMs, failover = maxLagMs ? 'auto' : '' } = policy
    const request = {
      operation,
      keyspace: of.keyspace,
      key: buffer(of.key ?? EMPTY_KEY),
      failover,
      budgetMs: BigInt(policy.budgetMs ?? (failover === 'manual' ? DEFAULT_BUDGET_MS : 0)),
      maxLagMs: maxLagMs === 'any' ? 0 : maxLagMs,
      ...(of.key === undefined && { wholeKeyspace: true }),
    }
    const { range, rangeCount, heldMs } = await this.#calls.of(RegionServiceDefinition, options).setRangePolicy(request)
    if (of.key === undefined && rangeCount === undefined)
      throw new MeridianError(
        'VERSION_MISMATCH',
        'Only the first range has the policy: the server runs an older version. See meridian upgrade status',
      )
    return { ...fromWireRange(present(range, 'a policy')), ...(heldMs !== undefined && { heldMs }) }
  }

  /** Settings that all processes share. */
  async settings(options?: CallOptions): Promise<GetSettingsResponse & { readonly settings: Settings }> {
    const answer = await this.#calls.of(SettingsServiceDefinition, options).getSettings({})
    return { ...answer, settings: present(answer.settings, 'settings') }
  }

  /**
   * @param changes settings that are not named keep their value
   * @param expectedRevision revision of the settings that the change is based on
   * @returns the new revision of the settings
   */
  async changeSettings(
    changes: Partial<SharedSettings>,
    expectedRevision: bigint,
    dryRun: boolean,
    options?: CallOptions,
  ): Promise<bigint> {
    const request = { ...changes, expectedRevision, dryRun }
    return (await this.#calls.of(SettingsServiceDefinition, options).changeSettings(request)).revision
  }

  /** The cluster version, and what every process runs. */
  upgrade(options?: CallOptions): Promise<GetUpgradeResponse> {
    return this.#calls.of(UpgradeServiceDefinition, options).getUpgrade({})
  }

  /** Raises the cluster version as far as every process allows. */
  finalizeUpgrade(
    dryRun: boolean,
    /** `maxLagMs`: the loss with which the automatic takeovers of 0.8.0 are kept. Without it, such ranges become manual. */
    options?: CallOptions & { readonly maxLagMs?: number | 'any' | undefined },
  ): Promise<FinalizeUpgradeResponse> {
    const maxLagMs = options?.maxLagMs === 'any' ? 0 : options?.maxLagMs
    return this.#calls.of(UpgradeServiceDefinition, options).finalizeUpgrade({ dryRun, maxLagMs })
  }

  /** @param order if `to` is undefined, the controller chooses */
  async moveReplica(
    operation: OperationId,
    order: { readonly shard: ShardId; readonly from: NodeId; readonly to: NodeId | undefined },
    region?: RegionId,
    options?: CallOptions,
  ): Promise<ReplicaMove> {
    const request = { operation, shardId: order.shard, from: order.from, to: order.to ?? '' }
    const { move } = await this.#calls.of(NodeOperationServiceDefinition, options, region).moveReplica(request)
    return present(move, 'a move')
  }

  async moves(region?: RegionId, options?: CallOptions): Promise<readonly ReplicaMove[]> {
    return (await this.#calls.of(NodeOperationServiceDefinition, options, region).listMoves({})).moves
  }

  async abortMove(operation: OperationId, region?: RegionId, options?: CallOptions): Promise<ReplicaMove> {
    const { move } = await this.#calls.of(NodeOperationServiceDefinition, options, region).abortMove({ operation })
    return present(move, 'an abort')
  }
}

function present<T>(value: T | undefined, what: string): T {
  if (value === undefined) throw new MeridianError('INTERNAL', `${what} has an empty answer`)
  return value
}
