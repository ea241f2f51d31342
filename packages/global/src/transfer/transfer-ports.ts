import type { Clock, Logger } from '@meridian/loop'
import type { Store } from '@meridian/store'
import type { OperationId, RangeId, RegionId, ShardId } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import type { OwnershipService } from '../ownership/ownership-service.ts'
import type { Barrier, NodePlace, Position, TransferPage, TransferTiming } from './transfer-state.ts'

/** How the driver sees the pages of the regions, and asks their nodes. */
export interface TransferPorts {
  /** The region's page of the range, as its feed shows it to this server. */
  page(range: RangeId, region: RegionId): TransferPage | undefined
  /** Calls `listener` after each change of pages. Returns a function that ends this. */
  subscribe(listener: () => void): () => void
  /**
   * Barriers of those shards that the node leads and has frozen for the operation, and whose entries are all decided.
   * The node may wait a while until it has all of them.
   */
  askBarriers(
    node: NodePlace,
    operation: OperationId,
    shards: readonly ShardId[],
    signal: AbortSignal,
  ): Promise<readonly Barrier[]>
  /**
   * @param awaited the node may wait a while until its logs have reached these
   * @param compareFor a standby may compare its data with the owner's, once for this transfer
   */
  askPositions(
    node: NodePlace,
    shards: readonly ShardId[],
    signal: AbortSignal,
    awaited?: readonly Barrier[],
    compareFor?: OperationId,
  ): Promise<readonly Position[]>
}

export interface TransferDriverOptions {
  readonly store: Store
  readonly view: GlobalView
  readonly ownership: OwnershipService
  readonly ports: TransferPorts
  /** Why a region may not get ranges now. Undefined: it may. */
  readonly objection: (region: RegionId) => string | undefined
  readonly timing?: TransferTiming
  readonly clock: Clock
  readonly wallMs: () => number
  readonly log: Logger
}
