import { setImmediate as turn } from 'node:timers/promises'
import type { HybridClock } from '@meridian/hlc'
import { withTimeLimit, WorkMeter } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { StampedWriter, unchanged } from '@meridian/store'
import type { Operation, Store, Txn } from '@meridian/store'
import { counted, drainKey, getOrInsert, MeridianError, regionLeaseKey } from '@meridian/topology'
import type { NodeId, OperationId, RangeDescriptor, RegionId, Revision, ShardId } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { encodeJournal, takeoverKey, takeoverOperation } from '../journal/journal.ts'
import { decodeRegionLease, encodeRegionLease, passedOn } from '../region-lease/region-lease.ts'
import type { RegionLeaseRecord } from '../region-lease/region-lease.ts'
import { rankStandbys } from './choose-standby.ts'
import type { Candidate } from './choose-standby.ts'
import { checkNamedTarget } from './named-target.ts'
import { planTakes } from './takeover-plan.ts'
import type { StandbyFacts, TakePlan, TakeRight, TakeWorld } from './takeover-plan.ts'
import type { TransferPorts } from '../transfer/transfer-driver.ts'
import type { NodePlace, TransferPage } from '../transfer/transfer-state.ts'

export interface RegionVerbsOptions {
  readonly store: Store
  readonly view: GlobalView
  readonly hlc: HybridClock
  /** Address of this server, for the journal. */
  readonly address: string
  readonly ports: Pick<TransferPorts, 'page' | 'askPositions'>
  readonly standbyFacts: (range: RangeDescriptor['rangeId'], region: RegionId) => StandbyFacts
  /** Why a region may not get ranges now. Undefined: it may. */
  readonly objection: (region: RegionId) => string | undefined
  /** Why an equally good standby is preferred to a region. Undefined: there is no reason. */
  readonly doubt?: (region: RegionId) => string | undefined
  readonly clock: Clock
  readonly wallMs: () => number
}

export interface FailOverRequest {
  readonly region: RegionId
  readonly reason: string
  /** An operator attests that nothing of the region runs. Then nobody waits for its lease to end. */
  readonly poweredOff: boolean
  /** Fail over even if no region can take some of the ranges. */
  readonly evenStranded?: boolean
  /** The region that gets every range of which it is a standby. Other ranges go to their best copy. */
  readonly target?: RegionId | undefined
}

export interface FailOverPlan extends TakePlan {
  /** Ranges that no region can take now, with the reason. */
  readonly stranded: readonly { readonly range: RangeDescriptor; readonly why: string }[]
  /** The standbys of each range, the best first. */
  readonly candidates: ReadonlyMap<RangeDescriptor['rangeId'], readonly Candidate[]>
}

const ATTEMPTS_MAX = 8
const NONE = 0n as Revision
/** How long to wait for a node's answer, ms. */
const ASK_MS_MAX = 2000
/** A region may have a million shards, and this server must keep its elections while it looks at them. */
const SHARDS_PER_TURN = 1000
/** Most stranded ranges that a refusal names. */
const NAMED_MAX = 5

/** What an operator does to a whole region. Each is one commit at G, and safe to repeat. */
export class RegionVerbs {
  readonly #options: RegionVerbsOptions
  readonly #writer: StampedWriter

  constructor(options: RegionVerbsOptions) {
    this.#options = options
    this.#writer = new StampedWriter(options.store, options.hlc, 'global')
  }

  /**
   * From now on the region gets no ranges, and the leader of G moves away from it. The region keeps the ranges that it
   * owns.
   *
   * @param once see `unlessRepeated`
   */
  async drain(region: RegionId, operation: OperationId, signal: AbortSignal, once?: Txn): Promise<void> {
    const { view } = this.#options
    if (!view.regions.has(region)) throw new MeridianError('REGION_UNKNOWN', `no region ${region} is known`)
    const key = drainKey(region)
    const value = Buffer.from(JSON.stringify({ region, operation }))
    const txn: Txn = {
      guards: [{ kind: 'create-revision', key, equals: NONE }, ...(once?.guards ?? [])],
      operations: [{ kind: 'put', key, value }, ...(once?.operations ?? [])],
    }
    // If this is refused, the region is drained already, or was by this operation.
    await this.#writer.commit(txn, undefined, signal)
  }

  /** @param once as for `drain`. It is committed even if the region is not drained, because a drain may follow */
  async undrain(region: RegionId, signal: AbortSignal, once: Txn = { guards: [], operations: [] }): Promise<void> {
    const key = drainKey(region)
    const present = await this.#options.store.get(key, { signal })
    if (present === undefined && once.operations.length === 0) return
    const txn: Txn = {
      guards: [unchanged(key, present), ...once.guards],
      operations: [...(present === undefined ? [] : [{ kind: 'delete', key } as const]), ...once.operations],
    }
    await this.#writer.commit(txn, undefined, signal)
  }

  /**
   * Returns where the region's ranges would go, and which of them no region can take. The next leader of a shard has to
   * seal a quorum. So this asks the nodes of each target whether a quorum of every shard answers.
   */
  async planFailOver(region: RegionId, signal: AbortSignal, named?: RegionId): Promise<FailOverPlan> {
    const { view, standbyFacts, objection, doubt = () => undefined } = this.#options
    if (named !== undefined) checkNamedTarget(view, region, named)
    const ranges = view.ranges.list().filter(({ owner }) => owner === region)
    const right: TakeRight = { region, forced: true, poweredOff: true, goneMs: 0, target: named }
    const world: TakeWorld = { ranges, standbyFacts, objection, doubt, importance: () => 0, holds: [] }
    const plan = planTakes(right, world)
    const candidates = new Map(ranges.map((range) => [range.rangeId, rankStandbys(range, right, world)]))
    const targets = new Map(
      plan.batches.flatMap(({ takes }) => takes.map((take) => [take.rangeId, take.target] as const)),
    )
    const silent = await this.#silentShards(ranges, targets, signal)
    const stranded = plan.verdicts.flatMap(({ range, verdict }) => {
      if (verdict.kind === 'leave') return [{ range, why: verdict.why }]
      const { target } = verdict
      const shards = silent.get(range.rangeId) ?? []
      if (shards.length === 0 || range.status === 'vacant') return []
      return [
        { range, why: `${target} has no write quorum for ${counted(shards.length, 'shard')}, such as ${shards[0]}` },
      ]
    })
    return { ...plan, stranded, candidates }
  }

  /**
   * Takes the region's authority by hand. The region is barred at once, so it cannot renew its lease. The failover
   * controller takes its ranges when its leases have surely run out, or at once if an operator attests that nothing of
   * the region runs.
   *
   * @throws MeridianError NOT_ENOUGH_NODES when ranges would be stranded; REGION_UNKNOWN
   */
  async failOver(request: FailOverRequest, signal: AbortSignal): Promise<RegionLeaseRecord> {
    const { region, reason, target } = request
    const { stranded } = await this.planFailOver(region, signal, target)
    if (stranded.length > 0 && request.evenStranded !== true) {
      const named = stranded.slice(0, NAMED_MAX).map(({ range, why }) => `range ${range.rangeId}: ${why}`)
      throw new MeridianError(
        'NOT_ENOUGH_NODES',
        `${counted(stranded.length, 'range')} of ${region} would have no owner (${named.join('; ')}); with --even-stranded the others are taken over anyway`,
      )
    }
    return this.#changeLease(region, signal, (record) => {
      const poweredOff = request.poweredOff || record.bar?.poweredOff === true
      if (record.bar?.poweredOff === poweredOff && record.bar.target === target) return undefined
      // A later attestation, or another target, belongs to the same bar.
      const term = record.status === 'barred' ? record.term : record.term + 1n
      return passedOn(record, {
        term,
        status: 'barred',
        bar: { reason, poweredOff, ...(target !== undefined && { target }) },
      })
    })
  }

  /** Lets the region renew again, under a new term. Does nothing if the region is not barred. */
  liftBar(region: RegionId, signal: AbortSignal): Promise<RegionLeaseRecord> {
    return this.#changeLease(region, signal, (record) =>
      // Not `silent`: that would mean that W_R was waited.
      record.status === 'barred'
        ? passedOn(record, { term: record.term + 1n, counter: record.counter + 1n, status: 'live' })
        : undefined,
    )
  }

  async #changeLease(
    region: RegionId,
    signal: AbortSignal,
    change: (record: RegionLeaseRecord) => RegionLeaseRecord | undefined,
  ): Promise<RegionLeaseRecord> {
    const { store } = this.#options
    const key = regionLeaseKey(region)
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      const stored = await store.get(key, { signal })
      if (stored === undefined) throw new MeridianError('REGION_UNKNOWN', `region ${region} never had a lease`)
      const record = decodeRegionLease(stored.value)
      const next = change(record)
      if (next === undefined) return record
      const operations: Operation[] = [{ kind: 'put', key, value: encodeRegionLease(next) }]
      if (next.status === 'barred') operations.push(this.#journal(region, next))
      const guards = [unchanged(key, stored)]
      const outcome = await store.txn({ guards, operations }, signal)
      if (outcome.committed) return next
    }
    throw new MeridianError('RANGE_BUSY', `the lease of ${region} changed ${ATTEMPTS_MAX} times in a row; try again`)
  }

  #journal(region: RegionId, { term, counter, bar }: RegionLeaseRecord): Operation {
    const { view, address, wallMs } = this.#options
    const nowWallMs = Math.round(wallMs())
    const attested = bar?.poweredOff === true ? ', attested to be powered off' : ''
    const reason = bar === undefined || bar.reason === '' ? '' : `: ${bar.reason}`
    const value = encodeJournal({
      kind: 'takeover',
      operation: takeoverOperation(region, term),
      region,
      term,
      authority: address,
      elect: NONE,
      counter,
      waitedMs: 0,
      forced: true,
      observedWallMs: nowWallMs,
      updatedWallMs: nowWallMs,
      ranges: 0,
      left: view.ranges.list().filter(({ owner }) => owner === region).length,
      phase: 'taking',
      note: `an operator revoked the lease of ${region}${attested}${reason}`,
    })
    return { kind: 'put', key: takeoverKey(region, term), value }
  }

  /** For each range, the shards that have no quorum of answering nodes at the target. */
  async #silentShards(
    ranges: readonly RangeDescriptor[],
    targets: ReadonlyMap<RangeDescriptor['rangeId'], RegionId>,
    signal: AbortSignal,
  ): Promise<ReadonlyMap<RangeDescriptor['rangeId'], readonly ShardId[]>> {
    const { ports, clock } = this.#options
    const work = new WorkMeter(SHARDS_PER_TURN)
    const pages = new Map<RangeDescriptor['rangeId'], TransferPage>()
    const asked = new Map<NodeId, { readonly node: NodePlace; readonly shards: ShardId[] }>()
    for (const { rangeId } of ranges) {
      const target = targets.get(rangeId)
      const page = target === undefined ? undefined : ports.page(rangeId, target)
      if (page === undefined) continue
      pages.set(rangeId, page)
      for (const { shardId, replicas } of page.shards)
        for (const node of replicas) getOrInsert(asked, node.nodeId, () => ({ node, shards: [] })).shards.push(shardId)
      if (work.isPauseDue(page.shards.length)) await turn()
    }
    const answered = new Map<NodeId, ReadonlySet<ShardId>>()
    const answers: Promise<unknown>[] = []
    for (const { node, shards } of asked.values()) {
      const ask = (late: AbortSignal) => ports.askPositions(node, shards, late)
      const usable = async (): Promise<void> => {
        const positions = await withTimeLimit(clock, ASK_MS_MAX, ask, signal).catch(() => [])
        answered.set(
          node.nodeId,
          new Set(positions.filter(({ installing }) => !installing).map(({ shardId }) => shardId)),
        )
      }
      answers.push(usable())
      if (work.isPauseDue(shards.length)) await turn()
    }
    await Promise.all(answers)
    signal.throwIfAborted()
    const silent = new Map<RangeDescriptor['rangeId'], readonly ShardId[]>()
    for (const [rangeId, { shards }] of pages) {
      const without = shards.filter(({ shardId, replicas }) => {
        const up = replicas.filter(({ nodeId }) => answered.get(nodeId)?.has(shardId) === true)
        return up.length < Math.floor(replicas.length / 2) + 1
      })
      silent.set(
        rangeId,
        without.map(({ shardId }) => shardId),
      )
      if (work.isPauseDue(shards.length)) await turn()
    }
    return silent
  }
}
