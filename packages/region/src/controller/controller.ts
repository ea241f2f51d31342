import { aborted } from '@meridian/loop'
import { shardRecordOf } from '@meridian/protocol'
import type { ShardRecord } from '@meridian/protocol'
import { watchLeader } from '@meridian/store'
import type { Leader, Leadership } from '@meridian/store'
import { MeridianError } from '@meridian/topology'
import type { NodeId, RangeId, ShardId } from '@meridian/topology'
import type { ControllerHealth } from './controller-health.ts'
import { ControllerTerm } from './controller-term.ts'
import type { ControllerTermOptions } from './controller-term.ts'
import { REGION_TIMING } from '../region-timing.ts'
import type { RegionTiming } from '../region-timing.ts'
import type { NodeReport } from '../node-leases/node-reports.ts'
import type { RenewalAnswer, RenewalRequest } from '../node-leases/renewal-batcher.ts'

/** The leader of this role at E runs all duties of the region: the controller, and the publisher of the feed. */
export const CONTROLLER_ROLE = 'controller'

export interface RegionControllerOptions extends Omit<ControllerTermOptions, 'leadership' | 'timing'> {
  /** Default REGION_TIMING. */
  readonly timing?: RegionTiming
  /** Called with the duration of each hand-over, ms. Must not throw. */
  readonly onHandOver?: (tookMs: number) => void
}

/**
 * Controls the region while this server leads (`lead`). Otherwise it knows which server is the controller (`watch`).
 */
export class RegionController {
  readonly #options: RegionControllerOptions
  #term: ControllerTerm | undefined
  #leader: Leader | undefined

  constructor(options: RegionControllerOptions) {
    this.#options = options
  }

  get isController(): boolean {
    return this.#term !== undefined
  }

  /** Address of the server that is the controller, as far as this server knows. */
  get controllerAddress(): string | undefined {
    return this.#leader?.value
  }

  /**
   * Calls `act` with the present term of this server.
   *
   * @throws MeridianError NOT_CONTROLLER if this server does not lead; the details have the controller's address as
   *   `controller`, if it is known
   */
  async acting<T>(act: (term: ControllerTerm) => Promise<T>): Promise<T> {
    const term = this.#term
    if (term !== undefined) return act(term)
    const address = this.controllerAddress
    throw new MeridianError(
      'NOT_CONTROLLER',
      address === undefined ? 'No controller of the region is known.' : `The controller of the region is ${address}.`,
      { details: address === undefined ? {} : { controller: address } },
    )
  }

  /** Commits a renewal. See `RenewalBatcher.renew` and `acting`. */
  renew(request: RenewalRequest, signal: AbortSignal): Promise<RenewalAnswer> {
    return this.acting((term) => term.renew(request, signal))
  }

  /** See `ControllerCommands.handOver` and `acting`. Resolves with the record of the shard under its new leader. */
  async handOver(shard: ShardId, target: NodeId | undefined, signal: AbortSignal): Promise<ShardRecord> {
    const { view, region, clock, onHandOver } = this.#options
    const startedMs = clock.nowMs()
    await this.acting((term) => term.commands.handOver(shard, target, signal))
    const found = view.shard(shard)
    if (found === undefined) throw new MeridianError('SHARD_UNKNOWN', `Shard ${shard} is gone from this region.`)
    onHandOver?.(clock.nowMs() - startedMs)
    return shardRecordOf(found.stored.page, found.index, region, { get: (id) => view.nodes.get(id)?.node })
  }

  /** Why the controller holds back. Undefined if this server is not the controller. */
  health(): ControllerHealth | undefined {
    return this.#term?.health()
  }

  /** How far the nodes have applied their assignments. See `ControllerTerm.nodeReports` and `acting`. */
  nodeReports(range: RangeId | undefined): Promise<readonly NodeReport[] | undefined> {
    return this.acting((term) => Promise.resolve(term.nodeReports(range)))
  }

  /** Controls the region until `signal` aborts. See `Duty`. */
  async lead(leadership: Leadership, signal: AbortSignal): Promise<void> {
    await using term = new ControllerTerm({ timing: REGION_TIMING, ...this.#options, leadership })
    this.#term = term
    await aborted(signal)
    this.#term = undefined
  }

  /** Follows which server is the controller, until `signal` aborts. */
  async watch(signal: AbortSignal): Promise<void> {
    const { store, clock, log, random } = this.#options
    for await (const leader of watchLeader(store, CONTROLLER_ROLE, { clock, log, signal, random }))
      this.#leader = leader
  }
}
