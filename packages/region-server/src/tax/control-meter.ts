import type { OperationMeter } from '@meridian/global'
import { StampedWriter } from '@meridian/store'
import type { HybridClock } from '@meridian/hlc'
import type { Clock } from '@meridian/loop'
import type { Leadership, Store, Txn, TxnOutcome } from '@meridian/store'
import { quorumRttMs, TaxMeter, withoutRefutedFloor } from '@meridian/tax'
import type { RttMatrix, TaxRecord } from '@meridian/tax'
import { NODE_PREFIX, PAGE_PREFIX } from '@meridian/topology'
import { floorText } from './floor-text.ts'
import type { OperationMetrics } from '../ports.ts'
import type { Floor, RegionalFloor } from './regional-floor.ts'
import type { VoterPlaces } from './voter-places.ts'

/** Planned changes of a shard's leader are counted under this name. */
export const HAND_OVER = 'hand-over'
/** The first commit removes the leader, the second makes the target the leader. */
const HAND_OVER_COMMITS = 2

/** Compares the time of every control operation of this server with the floor at that moment. */
export class ControlMeter {
  readonly tax = new TaxMeter()
  readonly #region: string
  readonly #matrix: RttMatrix
  readonly #voters: VoterPlaces
  readonly #regionalFloor: Pick<RegionalFloor, 'commits' | 'committed'>
  readonly #metrics: Pick<OperationMetrics, 'operation'>

  constructor(
    region: string,
    matrix: RttMatrix,
    voters: VoterPlaces,
    regionalFloor: Pick<RegionalFloor, 'commits' | 'committed'>,
    metrics: Pick<OperationMetrics, 'operation'>,
  ) {
    this.#region = region
    this.#matrix = matrix
    this.#voters = voters
    this.#regionalFloor = regionalFloor
    this.#metrics = metrics
  }

  /** For operations at G. The client region is this region, because clients ask the servers of their own region. */
  readonly global: OperationMeter = (operation, actualMs) => {
    const { leader } = this.#voters
    this.#record(operation, 'global', leader ?? '', this.#globalFloor(leader), actualMs)
  }

  /** Shortest possible time of a commit at G from here, ms. Undefined while unknown. */
  commitFloorMs(): number | undefined {
    return this.#globalFloor(this.#voters.leader).floorMs
  }

  /** For operations at E, which is in one region. */
  readonly regional: OperationMeter = (operation, actualMs) => {
    const floor = this.#regionalFloor.commits(operation === HAND_OVER ? HAND_OVER_COMMITS : 1)
    if (operation !== HAND_OVER) this.#regionalFloor.committed(actualMs)
    this.#record(operation, 'regional', this.#region, floor, actualMs)
  }

  #record(operation: string, tier: TaxRecord['tier'], leaderRegion: string, floor: Floor, actualMs: number): void {
    const { floorMs, reason: floorReason } = floor
    const record = withoutRefutedFloor({
      operation,
      tier,
      clientRegion: this.#region,
      leaderRegion,
      floorMs,
      floorReason,
      actualMs,
    })
    this.tax.record(record)
    this.#metrics.operation(record)
  }

  #globalFloor(leader: string | undefined): Floor {
    const { regions } = this.#voters
    if (leader === undefined || !regions.includes(leader)) {
      return { floorMs: undefined, reason: 'the leader of the global tier is not known' }
    }
    const unknown = [this.#region, ...regions].filter((region) => this.#matrix.lookup(region, leader) === undefined)
    if (unknown.length > 0) {
      return { floorMs: undefined, reason: `round trips of ${leader} are not known: ${unknown.join(', ')}` }
    }
    const rtt = (a: string, b: string) => this.#matrix.lookup(a, b) ?? Number.NaN
    const quorumMs = quorumRttMs(leader, regions, rtt)
    const floorMs = rtt(this.#region, leader) + quorumMs
    const ways = `${floorText(rtt(this.#region, leader))} to the leader and back + ${floorText(quorumMs)} from it to its majority`
    return { floorMs, reason: ways }
  }
}

/** A `StampedWriter` that also reports the cost of each ordering event of the region. */
export class MeteredWriter extends StampedWriter {
  readonly #clock: Clock
  readonly #meter: OperationMeter

  constructor(store: Store, hlc: HybridClock, clock: Clock, meter: OperationMeter) {
    super(store, hlc)
    this.#clock = clock
    this.#meter = meter
  }

  override async commit(txn: Txn, leadership: Leadership | undefined, signal: AbortSignal): Promise<TxnOutcome> {
    const startedMs = this.#clock.nowMs()
    const outcome = await super.commit(txn, leadership, signal)
    if (outcome.committed) this.#meter(nameOf(txn), this.#clock.nowMs() - startedMs)
    return outcome
  }
}

function nameOf({ operations }: Txn): string {
  const touches = (prefix: string) => operations.some(({ key }) => key.startsWith(prefix))
  if (touches(NODE_PREFIX)) return 'node-epoch'
  return touches(PAGE_PREFIX) ? 'page' : 'other'
}
