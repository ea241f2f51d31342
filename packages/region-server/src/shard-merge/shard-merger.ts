import { checkRangeCan } from '@meridian/global'
import type { BoundsParts, GlobalView, OwnershipService } from '@meridian/global'
import { unlessAborted } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import type { ChannelPool } from '@meridian/rpc'
import { hasOpenMerge, isMerging, isMeridianError, MeridianError, operationId } from '@meridian/topology'
import type {
  Key,
  KeyspaceName,
  MergeStep,
  OperationId,
  OwnershipCommand,
  RangeDescriptor,
  RegionId,
  ShardId,
} from '@meridian/topology'
import type { RangeBounds } from '../bounds/range-bounds.ts'
import type { RegionSight } from '../region-sights.ts'
import { planMerge } from './merge-plan.ts'
import type { ServerParts } from '../server-parts.ts'
import { ShardCopies } from './shard-copies.ts'

/** How long one step waits for pages and replicas, ms. */
const STEP_MS_MAX = 4000
/** A merge that has been frozen, or committed and not finished, for this long is ended by any server of the region, ms. */
const OVERDUE_MS = 5000
const SWEEP_EVERY_MS = 1000
const POLL_MS = 20

export interface ShardMergerOptions extends BoundsParts {
  readonly globalView: GlobalView
  readonly ownership: Pick<OwnershipService, 'mutate' | 'catchUp'>
  readonly sightOf: (region: RegionId) => RegionSight
  readonly nodesOf: ServerParts['nodesOf']
  readonly bounds: Pick<RangeBounds, 'canRelabel' | 'join'>
  readonly pool: ChannelPool
  readonly clock: Clock
  readonly random: () => number
  readonly log: Logger
}

export interface MergeOutcome {
  /** Left and right. Empty if no shard starts at the key. */
  readonly parts: ShardId[]
  /** The shard that has the key now. */
  readonly shardId: ShardId
}

/** Merges neighbouring shards of this region. All its state is in the record of the range. */
export class ShardMerger {
  readonly #options: ShardMergerOptions

  constructor(options: ShardMergerOptions) {
    this.#options = options
  }

  /**
   * Merges the two shards that meet at `key`, and changes nothing if no shard starts there. Any server of the owner
   * region may call it at any time, also again after an error.
   *
   * @throws MeridianError of `planMerge`, REQUEST_TOO_LARGE for a large shard; RANGE_BUSY, NOT_SERVING,
   * GENERATION_MISMATCH, UNAVAILABLE and OUTCOME_UNKNOWN, after which a later call may succeed
   */
  async mergeAt(keyspace: KeyspaceName, key: Key, signal: AbortSignal, { dryRun = false } = {}): Promise<MergeOutcome> {
    const { globalView, ownership, bounds, log } = this.#options
    await ownership.catchUp(signal)
    const holder = globalView.ranges.find(keyspace, key)
    if (holder !== undefined && bounds.canRelabel(holder))
      return this.#soon(signal, () => this.#relabel(keyspace, key, dryRun, signal))
    // A split and a merge of ranges may come first. More are needed only if others change the same ranges.
    for (let round = 0; round < 3; round += 1) {
      const { left, right, regroup } = await this.#soon(signal, () => this.#checkedPlan(keyspace, key, signal))
      const parts = left === undefined ? [] : [left.shard.shardId, right.shard.shardId]
      if (left === undefined || dryRun) return { parts, shardId: right.shard.shardId }
      if (regroup !== undefined) {
        await this.#mutate(regroup, signal)
        continue
      }
      const range = await this.#merge(right.range, left.shard.shardId, right.shard.shardId, signal)
      if (range.merged === undefined) throw new Error('assertion: a committed merge names no shard')
      log.info({ parts, shard: range.merged.shard }, 'shards merged')
      await this.#end(range, signal)
      return { parts, shardId: range.merged.shard }
    }
    throw new MeridianError('RANGE_BUSY', 'other changes of these ranges came in between; try again')
  }

  /** Aborts or finishes the merges whose caller has failed. Runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options
    const nameOf = (range: RangeDescriptor): string => range.merged?.shard ?? range.operation
    let since = new Map<string, number>()
    for (;;) {
      await this.#someOpen(signal)
      await clock.sleep(SWEEP_EVERY_MS, signal)
      const nowMs = clock.nowMs()
      const open = this.#open()
      since = new Map(open.map(nameOf).map((name) => [name, since.get(name) ?? nowMs]))
      const overdue = open.filter((range) => nowMs - (since.get(nameOf(range)) ?? nowMs) >= OVERDUE_MS)
      for (const range of overdue) if (!isMerging(range)) since.delete(nameOf(range))
      await Promise.all(overdue.map((range) => this.#end(range, signal)))
    }
  }

  #open(): RangeDescriptor[] {
    return this.#options.globalView.ranges.list().filter((range) => this.#isOpen(range))
  }

  #isOpen(range: RangeDescriptor | undefined): boolean {
    return range?.owner === this.#options.region && hasOpenMerge(range)
  }

  /** Resolves when a merge of this region is under way. Until then it looks only at ranges that change. */
  async #someOpen(signal: AbortSignal): Promise<void> {
    const { globalView } = this.#options
    while (this.#open().length === 0) {
      const changed = Promise.withResolvers<void>()
      const unsubscribe = globalView.subscribe((ids) => {
        if (ids.some((id) => this.#isOpen(globalView.range(id)))) changed.resolve()
      })
      await unlessAborted(changed.promise, signal).finally(unsubscribe)
    }
  }

  /** One commit, for nodes that keep their data by key. */
  async #relabel(keyspace: KeyspaceName, key: Key, dryRun: boolean, signal: AbortSignal): Promise<MergeOutcome> {
    const { left, right } = planMerge(this.#options, keyspace, key)
    if (left === undefined) return { parts: [], shardId: right.shard.shardId }
    const range = await this.#options.bounds.join({ left: left.range, right: right.range, key }, dryRun, signal)
    const { shardId } = range?.shards?.findLast(({ start }) => start <= key) ?? right.shard
    return { parts: [left.shard.shardId, right.shard.shardId], shardId }
  }

  async #checkedPlan(keyspace: KeyspaceName, key: Key, signal: AbortSignal) {
    const plan = planMerge(this.#options, keyspace, key)
    const sides = plan.left === undefined ? [] : [plan.left, plan.right]
    for (const { range } of sides) checkRangeCan(this.#options.nodesOf, range, 'merge')
    await Promise.all(sides.map(({ range, shard }) => this.#copies(range, shard.shardId).checkReady(signal)))
    return plan
  }

  /** Returns the range after the commit. */
  async #merge(active: RangeDescriptor, left: ShardId, right: ShardId, signal: AbortSignal): Promise<RangeDescriptor> {
    const range = await this.#step(active, { kind: 'freeze' }, signal)
    const frozen = async (id: ShardId) => {
      const copies = this.#copies(range, id)
      return { copies, barrier: await this.#soon(signal, () => copies.barrier(signal)) }
    }
    try {
      const [a, b] = await Promise.all([frozen(left), frozen(right)])
      // The longer log goes on, so that the index of no key falls.
      const [{ copies: origin }, { copies: ended, barrier }] = a.barrier.index >= b.barrier.index ? [a, b] : [b, a]
      // This comes first. Otherwise a takeover could lose writes that the other log remembers as applied.
      await this.#soon(signal, () => ended.checkAllHave(barrier, signal))
      const end = await origin.absorb(ended, barrier, signal)
      await this.#soon(signal, () => origin.checkAllHave(end, signal))
      const shards = { origin: origin.shardId, ended: ended.shardId, nodes: ended.nodes }
      return await this.#step(range, { kind: 'commit', merge: range.operation, ...shards }, signal)
    } catch (error) {
      await this.#end(range, signal)
      throw error
    }
  }

  /** Aborts a merge that is frozen, and finishes one that is committed. If that fails, `run` tries again. */
  async #end(range: RangeDescriptor, signal: AbortSignal): Promise<void> {
    const { merged, operation, rangeId } = range
    const { log } = this.#options
    try {
      if (merged === undefined) {
        await this.#step(range, { kind: 'abort', merge: operation }, signal)
        log.warn({ rangeId, operation }, 'merge of shards aborted')
        return
      }
      await this.#soon(signal, () => this.#copies(range, merged.shard).checkBegun(signal))
      await this.#soon(signal, () => this.#copies(range, merged.ended).drop(merged.nodes, signal))
      await this.#step(range, { kind: 'finish', shard: merged.shard }, signal)
    } catch (error) {
      signal.throwIfAborted()
      log.warn({ err: error, rangeId }, 'merge of shards not ended yet')
    }
  }

  #step(
    { keyspace, start, generation }: RangeDescriptor,
    step: MergeStep,
    signal: AbortSignal,
  ): Promise<RangeDescriptor> {
    return this.#mutate({ kind: 'merge-shards', keyspace, start, step, expected: [{ start, generation }] }, signal)
  }

  /** Returns the first range that changed. */
  async #mutate(command: OwnershipCommand, signal: AbortSignal): Promise<RangeDescriptor> {
    const { ownership, globalView } = this.#options
    const { ranges, revision } = await ownership.mutate(this.#operation(), command, signal)
    await globalView.mirror.waitFor(revision, signal)
    if (ranges[0] === undefined) throw new Error(`assertion: ${command.kind} changed no range`)
    return ranges[0]
  }

  /** Each attempt has its own id, so that a late request of an aborted one finds no leader that is frozen for it. */
  #operation(): OperationId {
    const { globalView, random } = this.#options
    return operationId(`merge.${globalView.revision}.${Math.floor(random() * 2 ** 48).toString(16)}`)
  }

  #copies(range: RangeDescriptor, shard: ShardId): ShardCopies {
    return new ShardCopies(this.#options.pool, this.#options.sightOf, range, shard)
  }

  /** Repeats `attempt` while it throws NOT_SERVING, up to a time limit. */
  async #soon<T>(signal: AbortSignal, attempt: () => Promise<T>): Promise<T> {
    const { clock } = this.#options
    for (const untilMs = clock.nowMs() + STEP_MS_MAX; ; await clock.sleep(POLL_MS, signal)) {
      try {
        return await attempt()
      } catch (error) {
        if (!isMeridianError(error, 'NOT_SERVING') || clock.nowMs() > untilMs) throw error
      }
    }
  }
}
