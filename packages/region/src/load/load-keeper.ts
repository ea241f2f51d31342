import { setImmediate as turn } from 'node:timers/promises'
import type { Clock, Logger } from '@meridian/loop'
import { withTimeLimit, WorkMeter } from '@meridian/loop'
import {
  formatKey,
  messageOf,
  packedOf,
  poolCan,
  sameReplication,
  sameResidency,
  shardAt,
  shardCount,
  shardEnd,
  sum,
} from '@meridian/topology'
import type { Key, NodeId, Page, RangeDescriptor, RangeId, RegionId, ShardId } from '@meridian/topology'
import type { Journal } from '../explain/recent-decisions.ts'
import type { OwnedRanges } from '../owned-ranges.ts'
import { settledPages } from '../pages/settled-pages.ts'
import type { RegionTiming } from '../region-timing.ts'
import type { RegionView } from '../region-view.ts'
import { placementAfter } from './demand-plan.ts'
import type { DemandWorld, Placement } from './demand-plan.ts'
import { LoadSurvey } from './load-survey.ts'
import type { AskLoad, LoadSurveyOptions } from './load-survey.ts'
import { excessOf, mergeReason } from './resize-plan.ts'
import { WINDOW } from './shard-load.ts'
import type { ShardLoad } from './shard-load.ts'
import { BUSY_PER_S } from '../balance/request-plan.ts'

/** A change that the load asks for. The global tier decides it, by the same rules as for an operator. */
export type LoadChange = { readonly range: RangeDescriptor; readonly why: string } & (
  | { readonly kind: 'split' | 'merge'; readonly shardId: ShardId; readonly key: Key }
  | { readonly kind: 'transfer'; readonly target: RegionId }
)

/** What the controller needs from outside of its tier to act on load. */
export interface LoadPorts {
  readonly ask: AskLoad
  readonly askerOf?: LoadSurveyOptions['askerOf']
  readonly demand: () => DemandWorld
  /** @throws MeridianError if it is not possible now */
  readonly change: (change: LoadChange, signal: AbortSignal) => Promise<void>
}

export interface LoadKeeperOptions {
  readonly region: RegionId
  readonly view: RegionView
  readonly ranges: OwnedRanges
  readonly load: LoadPorts
  readonly journal: Journal
  readonly timing: RegionTiming
  readonly clock: Clock
  readonly log: Logger
  /** Why nothing may change by itself now. Undefined: it may. */
  readonly held: () => string | undefined
  readonly onMeasured: () => void
}

/** The measured load of a range that this region owns. */
export interface RangeFigures {
  readonly range: RangeDescriptor
  readonly requestsPerS: number
  readonly bytes: number
  readonly writesPerS: ReadonlyMap<string, number>
  /** Shards with more requests than the range allows. */
  readonly hot: readonly ShardId[]
  readonly placement: Placement
}

/** Of each shard of a page. Undefined: not measured. */
type PageLoads = readonly (ShardLoad | undefined)[]

/** Changes after one measurement. Each is a commit at G, and a short pause for the writes of one range. */
const CHANGES_MAX = 4
/** Time limit for one change, ms. */
const CHANGE_MS_MAX = 10_000
/** Shards that are looked at between two pauses. */
const SHARDS_PER_TURN = 1000

/**
 * Measures the load of a region, and splits, merges and transfers what is beyond the policy of its range (R30). It stores nothing, so
 * a new controller measures again before it changes anything.
 */
export class LoadKeeper {
  readonly survey: LoadSurvey
  readonly #options: LoadKeeperOptions
  #ranges: ReadonlyMap<RangeId, RangeFigures> = new Map()
  #hot: readonly RangeId[] = []
  /** Shards that are too large, by their leader. */
  #large = new Map<NodeId, ShardId[]>()
  /** Changes that were refused, and when they are tried again. Meanwhile others get their turn. */
  readonly #retryMs = new Map<`${RangeId} ${LoadChange['kind']}`, number>()

  constructor(options: LoadKeeperOptions) {
    this.#options = options
    const isNotable = (load: ShardLoad, { rangeId }: Page): boolean =>
      load.requestsPerS >= BUSY_PER_S || excessOf(load, options.ranges.get(rangeId) ?? {}).length > 0
    this.survey = new LoadSurvey({ ...options, ask: options.load.ask, askerOf: options.load.askerOf, isNotable })
  }

  get ranges(): ReadonlyMap<RangeId, RangeFigures> {
    return this.#ranges
  }

  /** Those of `ranges` that have a hot shard. */
  get hot(): readonly RangeId[] {
    return this.#hot
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, timing, onMeasured, held } = this.#options
    if (timing.measureEveryMs === Infinity) return
    try {
      for (;;) {
        await clock.sleep(timing.measureEveryMs, signal)
        await this.survey.measure(this.#large, signal)
        const changes = await this.#plan()
        onMeasured()
        for (const change of changes.slice(0, CHANGES_MAX)) if (held() === undefined) await this.#make(change, signal)
      }
    } catch (error) {
      if (!signal.aborted) throw error
    }
  }

  /** At most one change of each range. Splits come first, because they are urgent. */
  async #plan(): Promise<LoadChange[]> {
    const { region, view, ranges, load, clock } = this.#options
    for (const [id, atMs] of this.#retryMs) if (atMs <= clock.nowMs()) this.#retryMs.delete(id)
    const world = load.demand()
    const measured = new Map<RangeId, RangeFigures>()
    const hot: RangeId[] = []
    const changes: LoadChange[] = []
    this.#large = new Map()
    const work = new WorkMeter(SHARDS_PER_TURN)
    for (const page of settledPages(view, ranges)) {
      const range = ranges.get(page.rangeId)
      if (range?.generation !== page.generation) continue
      const packed = packedOf(page)
      const loads = Array.from({ length: packed.count }, (_, index) => this.survey.shards.get(packed.shardId(index)))
      const figures = this.#figuresOf(
        range,
        loads.filter((each) => each !== undefined),
        world,
      )
      measured.set(range.rangeId, figures)
      if (figures.hot.length > 0) hot.push(range.rangeId)
      if (range.status === 'active') {
        const change = [this.#splitOf(range, page, loads), transferOf(figures), this.#mergeOf(range, page, loads)].find(
          (each) => each !== undefined && !this.#retryMs.has(`${range.rangeId} ${each.kind}`),
        )
        if (change !== undefined) changes.push(change)
      }
      if (work.isPauseDue(loads.length)) await turn()
    }
    this.#ranges = measured
    this.#hot = hot
    const { split = [], transfer = [], merge = [] } = Object.groupBy(changes, ({ kind }) => kind)
    const isLeaving = ({ owner, status }: RangeDescriptor): boolean =>
      owner === region && (status === 'moving' || status === 'frozen')
    // One transfer at a time, because they share the links between regions.
    const transfers = transfer.length > 0 && [...ranges.ranges()].some(isLeaving) ? 0 : 1
    return [...split, ...transfer.slice(0, transfers), ...merge.slice(0, 1)]
  }

  #figuresOf(range: RangeDescriptor, loads: readonly ShardLoad[], world: DemandWorld): RangeFigures {
    const writesPerS = new Map<string, number>()
    for (const load of loads)
      for (const [from, perS] of load.writesPerS) writesPerS.set(from, (writesPerS.get(from) ?? 0) + perS)
    const before = this.#ranges.get(range.rangeId)?.placement
    return {
      range,
      requestsPerS: sum(loads.map(({ requestsPerS }) => requestsPerS)),
      bytes: sum(loads.map(({ counts }) => counts.bytes)),
      writesPerS,
      hot: loads
        .filter((load) => excessOf(load, range).some(({ by }) => by === 'requests'))
        .map(({ counts }) => counts.shardId as ShardId),
      placement: placementAfter(before, range, writesPerS, world, this.#options.timing.measureEveryMs),
    }
  }

  #splitOf(range: RangeDescriptor, page: Page, loads: PageLoads): LoadChange | undefined {
    if (!poolCan(this.#options.view.nodeRecords(), range, 'split')) return undefined
    for (const [at, load] of loads.entries()) {
      const excess = load === undefined ? [] : excessOf(load, range)
      const shard = excess.length === 0 ? undefined : shardAt(page, at)
      if (shard?.status !== 'assigned' || shard.change !== undefined) continue
      const { shardId, start, leader } = shard
      const end = shardEnd(page, at)
      for (const { by, key, why } of excess) {
        if (key !== undefined && key > start && (end === '' || key < end))
          return { kind: 'split', range, shardId, key, why }
        if (by === 'size') this.#large.set(leader, [...(this.#large.get(leader) ?? []), shardId])
      }
    }
    return undefined
  }

  #mergeOf(range: RangeDescriptor, page: Page, own: PageLoads): LoadChange | undefined {
    if (!range.mergeBytes || !poolCan(this.#options.view.nodeRecords(), range, 'merge')) return undefined
    const next = this.#pageAfter(range)
    const loads = next === undefined ? own : [...own, this.survey.shards.get(shardAt(next, 0).shardId)]
    for (const [at, right] of loads.entries()) {
      const left = loads[at - 1]
      const why = left && right && mergeReason(left, right, range)
      if (why === undefined) continue
      const { shardId, start } = next === undefined || at < shardCount(page) ? shardAt(page, at) : shardAt(next, 0)
      return { kind: 'merge', range, shardId, key: start, why }
    }
    return undefined
  }

  /** The page of the next range, if the two differ in nothing that somebody has declared. A split leaves two such ranges. */
  #pageAfter(range: RangeDescriptor): Page | undefined {
    const { ranges, view } = this.#options
    const next = range.end === '' ? undefined : ranges.find(range.keyspace, range.end)
    if (next === undefined || !sameReplication(range, next) || !sameResidency(range, next)) return undefined
    const declared = ({
      owner,
      status,
      standbys,
      failover,
      budgetMs,
      maxLagMs,
      returnTo = owner,
    }: RangeDescriptor): string => [owner, status, standbys, failover, budgetMs, maxLagMs, returnTo].join(' ')
    return declared(range) === declared(next) ? view.pages.get(next.rangeId)?.page : undefined
  }

  async #make(change: LoadChange, signal: AbortSignal): Promise<void> {
    const { load, journal, clock, timing, log } = this.#options
    const { rangeId, keyspace } = change.range
    const about = {
      rangeId,
      nodes: [],
      ...('shardId' in change && { shardId: change.shardId, at: { keyspace, key: change.key } }),
    }
    const what =
      change.kind === 'transfer'
        ? `transfer to ${change.target}`
        : `${change.kind} of shard ${change.shardId} at ${formatKey(change.key)}`
    try {
      await withTimeLimit(clock, CHANGE_MS_MAX, (abort) => load.change(change, abort), signal)
      journal.note(about, what, change.why)
      log.info({ rangeId, what, why: change.why }, 'changed because of load')
    } catch (error) {
      signal.throwIfAborted()
      // A merge is never urgent, and an attempt that fails may have stopped writes for seconds.
      const measurements = change.kind === 'merge' ? 10 * WINDOW : WINDOW
      this.#retryMs.set(`${rangeId} ${change.kind}`, clock.nowMs() + measurements * timing.measureEveryMs)
      journal.note(about, `no ${what} yet`, messageOf(error))
      log.info({ rangeId, what, err: error }, 'change because of load postponed')
    }
  }
}

function transferOf({ range, placement: { moves, proposed, why } }: RangeFigures): LoadChange | undefined {
  return moves && proposed !== undefined ? { kind: 'transfer', range, target: proposed, why } : undefined
}
