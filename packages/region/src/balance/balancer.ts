import { setImmediate as turn } from 'node:timers/promises'
import type { Clock, Logger } from '@meridian/loop'
import { unchanged } from '@meridian/store'
import {
  fitToLead,
  formatMs,
  isMeridianError,
  LoadTally,
  MeridianError,
  nodesById,
  nodesByPool,
  operationId,
  poolCan,
} from '@meridian/topology'
import type { NodeId, NodeLoad, Page, RangeId, RegionId, ShardId } from '@meridian/topology'
import { BalancePlan, endText, reasonOf } from './balance-plan.ts'
import type { BalanceStep, BalanceWorld, NodeShare } from './balance-plan.ts'
import { BALANCE_KEY, encodeBalance } from './balance-record.ts'
import { busyShards, busyStep, fitNodes, slowSteps } from './measured-steps.ts'
import type { Measured } from './measured-steps.ts'
import { BUSY_PER_S } from './request-plan.ts'
import type { RequestStep } from './request-plan.ts'
import { isRestless, unrestOf } from './unrest.ts'
import type { Journal } from '../explain/recent-decisions.ts'
import { spreadWanted } from '../owned-ranges.ts'
import type { OwnedRanges } from '../owned-ranges.ts'
import { watchPages } from '../pages/page-watch.ts'
import { loadOf } from '../pages/page-world.ts'
import { settledPages } from '../pages/settled-pages.ts'
import { ShardCounts } from '../pages/shard-counts.ts'
import { RegionLimits } from '../region-timing.ts'
import type { RegionTiming } from '../region-timing.ts'
import type { TermWriter } from '../controller/term-writer.ts'
import type { Turns } from '../controller/turns.ts'
import type { RegionView, RegionViewEvent, StoredPage } from '../region-view.ts'
import { inSync, servedToken } from '../replica-move/move-core.ts'
import { movesOf } from '../replica-move/move-driver.ts'
import type { MoveOrder } from '../replica-move/move-driver.ts'
import { suspectsOf, suspectText } from '../replica-move/move-planner.ts'
import { BALANCE_MOVE, isOver } from '../replica-move/move-record.ts'
import type { ReplicaMove } from '../replica-move/move-record.ts'
import { PositionSurvey } from '../replica-move/position-survey.ts'
import type { ReplicaPositions } from '../replica-move/replica-positions.ts'
import type { StandbyRepairer } from '../standby-repair/standby-repairer.ts'

export interface BalancerOptions {
  readonly region: RegionId
  readonly view: RegionView
  readonly ranges: OwnedRanges
  readonly positions: ReplicaPositions
  readonly measured: Measured
  readonly standbys: Pick<StandbyRepairer, 'pages' | 'moving' | 'check' | 'move'>
  readonly journal: Journal
  readonly timing: RegionTiming
  readonly clock: Clock
  readonly wallMs: () => number
  readonly log: Logger
  /** Hands a shard over to this replica. Settles when the hand-over is done or has failed. */
  readonly handOver: (shard: ShardId, to: NodeId, why: string, signal: AbortSignal) => Promise<void>
  /** See `MoveDriver.begin`. */
  readonly move: (order: MoveOrder, signal: AbortSignal) => Promise<ReplicaMove>
  readonly isBraked: () => boolean
  /** The end of the controller's term. */
  readonly ended: AbortSignal
  readonly writer: TermWriter
  readonly turns: Turns
}

/** What would move for balance. */
export interface Unevenness {
  /** What each node has now. */
  readonly loads: ReadonlyMap<NodeId, NodeShare>
  readonly steps: readonly BalanceStep[]
  /** See `BalancePlan.imbalance`. */
  readonly imbalance: number
  readonly imbalanceAfter: number
}

export interface BalanceOutlook {
  readonly paused: boolean
  /** Why nothing moves now. Undefined if nothing holds it back. */
  readonly waits: string | undefined
  /** Replicas on the way to another node. */
  readonly moving: number
  readonly replicas: Unevenness
  readonly leaders: Unevenness
}

type Step = Omit<RequestStep, 'what'>

const COPIES_LAG = 'standby copies have not caught up with the region that owns them'

/** Pages that change between two pauses, 500 shards each. */
const PAGES_PER_TURN = 16

/**
 * Evens out the replicas and leaderships of a region (R24), a few at a time, while nothing else goes on there. Its only
 * state is since when the region is at rest, so a new controller waits again and then continues.
 */
export class Balancer {
  readonly #options: BalancerOptions
  readonly #survey: PositionSurvey
  readonly #restless: () => Page[]
  #restSinceMs: number
  /** Pages or nodes changed since the last look that found nothing to do. */
  #changed = true
  /** Shards that this balancer changes now. */
  #own: ReadonlySet<ShardId> = new Set()
  /** Somebody asked for balance, so it does not matter for how long the region was at rest. */
  #isAsked = false
  /** At the last measurement, a node was slow or a shard was busy. */
  #didLoadMatter = false
  /** Why the last hand-over had to wait. */
  #lag: string | undefined
  /** What moved since the region was last balanced. */
  readonly #moved = { leaders: new Set<string>(), replicas: new Set<string>() }
  /** Standby copies that could not move, see `endText`. They are tried again when nothing else is left. */
  readonly #postponed = new Set<string>()
  #wellSpread = new WeakSet<Page>()
  #suspects: ReadonlySet<NodeId> = new Set()

  constructor(options: BalancerOptions) {
    this.#options = options
    this.#survey = new PositionSurvey(options)
    this.#restless = watchPages(options, isRestless)
    this.#restSinceMs = options.clock.nowMs()
  }

  async run(signal: AbortSignal): Promise<void> {
    const { view, ranges, clock, timing, log } = this.#options
    const unsubscribes = [
      view.subscribe((event) => this.#note(event)),
      // A range may want its leaders in other zones, or another spread.
      ranges.subscribe((ids) => {
        for (const page of ids.flatMap((id) => view.pages.get(id)?.page ?? [])) {
          this.#changed = true
          this.#wellSpread.delete(page)
        }
      }),
    ]
    try {
      while (!signal.aborted) {
        try {
          this.#lookAtSuspects()
          if (this.#changed) await this.#round(signal)
        } catch (error) {
          if (signal.aborted) return
          if (!isMeridianError(error)) throw error
          log.warn({ err: error }, 'balancing interrupted')
          this.#changed = true
          this.#restSinceMs = clock.nowMs()
        }
        await clock.sleep(timing.balanceEveryMs, signal).catch(() => {})
      }
    } finally {
      for (const unsubscribe of unsubscribes) unsubscribe()
    }
  }

  /**
   * Evens out the region now. It goes on until the region is balanced, or until the controller changes.
   *
   * @throws MeridianError REGION_BUSY while it is paused
   */
  begin(): void {
    if (this.#options.view.balance?.record.paused === true)
      throw new MeridianError(
        'REGION_BUSY',
        `Balancing is paused. Resume it first: meridian rebalance ${this.#options.region} --resume`,
      )
    this.#isAsked = true
    this.#changed = true
  }

  /** There are new figures of the load. */
  measured(): void {
    const { slow, shards } = this.#options.measured
    const matters = slow.size > 0 || shards.notable.values().some(({ requestsPerS }) => requestsPerS >= BUSY_PER_S)
    if (matters || this.#didLoadMatter) this.#changed = true
    this.#didLoadMatter = matters
  }

  /** Why the region changes nothing because of its load now. Undefined: it may. */
  held(): string | undefined {
    const { view, timing, isBraked } = this.#options
    if (view.balance?.record.paused === true) return 'balancing is paused'
    if (timing.balanceAfterMs === Infinity) return 'balancing is switched off by timing.balanceAfter'
    return isBraked() ? 'too many nodes are silent at once' : undefined
  }

  /** Pauses or resumes. What moves already is completed. Repeating the call changes nothing. */
  pause(paused: boolean, signal: AbortSignal): Promise<void> {
    const { view, writer, turns } = this.#options
    return turns.take(signal, async (either) => {
      const stored = view.balance
      if ((stored?.record.paused ?? false) === paused) return
      const guard = unchanged(BALANCE_KEY, stored)
      const put = { kind: 'put' as const, key: BALANCE_KEY, value: encodeBalance({ ...stored?.record, paused }) }
      if (!(await writer.commit([guard], [put], either)))
        throw new MeridianError('UNAVAILABLE', 'Somebody else paused or resumed just now.')
      this.#changed = true
    })
  }

  /** What is uneven, and what would be after all steps. The leaders are those after the replicas have moved. */
  async outlook(): Promise<BalanceOutlook> {
    const { view } = this.#options
    const plans = this.#plans('replicas', view.pages)
    const replicas = await unevennessOf(plans)
    const pages = new Map<RangeId, StoredPage>()
    for (const [id, { page, modRevision }] of view.pages) {
      pages.set(id, { page: plans.reduce((moved, plan) => plan.after(moved), page), modRevision })
      if (pages.size % PAGES_PER_TURN === 0) await turn()
    }
    const [suspect] = this.#suspects
    const avoided = suspect !== undefined && replicas.steps.length === 0 ? suspectText(suspect) : undefined
    return {
      paused: view.balance?.record.paused ?? false,
      waits: this.#waits() ?? this.#lag ?? (this.#postponed.size > 0 ? COPIES_LAG : avoided),
      moving: this.#ownMoves().length + this.#options.standbys.moving,
      replicas,
      leaders: await unevennessOf(this.#plans('leaders', pages)),
    }
  }

  /** The region is not at rest when a node changes, or when somebody else changes a leader. */
  #note({ pages, nodes, removals }: RegionViewEvent): void {
    if (pages.length > 0 || nodes.length > 0) this.#changed = true
    if (nodes.length > 0) this.#wellSpread = new WeakSet()
    if (nodes.length > 0 || removals.some(({ shardId }) => !this.#own.has(shardId)))
      this.#restSinceMs = this.#options.clock.nowMs()
  }

  /** A suspicion ends by time alone, without a change in the store. */
  #lookAtSuspects(): void {
    const { view, wallMs } = this.#options
    const suspects = suspectsOf(movesOf(view), wallMs())
    if (!this.#suspects.isSubsetOf(suspects)) this.#changed = true
    this.#suspects = suspects
  }

  async #round(signal: AbortSignal): Promise<void> {
    const own = this.#ownMoves()
    this.#own = new Set(own.map(({ shardId }) => shardId))
    const { view, measured, standbys } = this.#options
    await standbys.check(signal)
    // Clients of a slow node suffer now, so this does not wait until the region is at rest.
    if (measured.slow.size > 0 && this.held() === undefined) {
      const steps = this.#worlds('leaders', view.pages)
        .values()
        .flatMap((world) => slowSteps(world, measured))
        .take(RegionLimits.handOversMax)
      await Promise.all(steps.map((step) => this.#handOver(step, signal)))
    }
    if (this.#waits() !== undefined) return
    this.#changed = own.length + standbys.moving + this.#postponed.size > 0 || measured.slow.size > 0
    const [busy] = this.#worlds('replicas', view.pages).flatMap(
      (world) => busyStep(world, busyShards(world, view, measured), measured) ?? [],
    )
    if (busy !== undefined) this.#changed = true
    if (busy?.what === 'leaders' && (await this.#handOver(busy, signal))) return
    // One at a time, because the plan does not know what a running move will bring.
    if (busy?.what === 'replicas' && own.length === 0) return this.#moveReplica(busy, signal)
    const replicas = await this.#next('replicas', RegionLimits.balanceMovesMax - own.length - standbys.moving)
    const copies = replicas.filter(({ shardId }) => view.shard(shardId)?.stored.page.role === 'standby')
    for (const step of replicas) if (!copies.includes(step)) await this.#moveReplica(step, signal)
    await this.#moveCopies(copies, signal)
    const [leader] = await this.#next('leaders', 1)
    if (leader !== undefined) await this.#handOver(leader, signal)
    if (replicas.length > 0 || leader !== undefined) this.#changed = true
    if (leader === undefined) this.#lag = undefined
    if (!this.#changed) this.#isAsked = false
  }

  #ownMoves(): ReplicaMove[] {
    return [...this.#options.view.moves.values()].flatMap(({ move }) =>
      !isOver(move) && move.operation.startsWith(BALANCE_MOVE) ? [move] : [],
    )
  }

  #waits(): string | undefined {
    const { view, clock, timing, isBraked } = this.#options
    const nodes = view.nodeRecords()
    const unrest = unrestOf({
      pages: this.#restless(),
      nodes,
      load: view.load,
      moves: [...view.moves.values()].flatMap(({ move }) => (isOver(move) ? [] : [move])),
      balanced: this.#own,
      isBraked: isBraked(),
      silentMs: (node) => view.silentMs(node),
    })
    if (unrest !== undefined) this.#restSinceMs = clock.nowMs()
    if (view.balance?.record.paused === true) return 'it is paused'
    if (unrest !== undefined || this.#isAsked) return unrest
    if (timing.balanceAfterMs === Infinity) return 'it is switched off by timing.balanceAfter'
    const leftMs = this.#restSinceMs + timing.balanceAfterMs - clock.nowMs()
    return leftMs > 0 ? `something changed lately, so it looks again in ${formatMs(leftMs)}` : undefined
  }

  /** The next steps, at most `count`, and one per shard: its replicas change one after the other. */
  async #next(what: keyof NodeLoad, count: number): Promise<Step[]> {
    const steps: Step[] = []
    if (count <= 0) return steps
    const plans = this.#plans(what, this.#options.view.pages, this.#postponed)
    for (const step of plans.values().flatMap((plan) => plan.steps())) {
      if (step === undefined) await turn()
      else if (
        steps.some(({ shardId }) => shardId === step.shardId) ||
        steps.push({ ...step, why: reasonOf(step) }) === count
      )
        return steps
    }
    if (steps.length > 0) return steps
    // Some of those moves may have failed. The next plan can make them again.
    if (this.#moved[what].size > 0) this.#changed = true
    this.#moved[what].clear()
    if (what === 'replicas') this.#postponed.clear()
    return steps
  }

  #plans(what: keyof NodeLoad, pages: RegionView['pages'], postponed: Iterable<string> = []): BalancePlan[] {
    return this.#worlds(what, pages).map((world) => this.#plan(what, world, postponed))
  }

  #plan(what: keyof NodeLoad, world: BalanceWorld, postponed: Iterable<string>): BalancePlan {
    const { view, ranges, measured, standbys } = this.#options
    // Leaders of busy shards are placed by their requests. Numbers are evened out with the other shards.
    const placed = busyShards(world, view, measured).map(({ shard }) => endText(shard.shardId, shard.leader))
    const nodes = what === 'leaders' ? fitNodes(world.nodes, measured) : world.nodes
    const followed = standbys.pages.filter(({ rangeId }) => ranges.get(rangeId)?.pool === world.nodes[0]?.pool)
    const standby = { pages: followed, load: new ShardCounts(followed).loads(() => undefined) }
    const moved = new Set([...world.moved, ...placed, ...postponed])
    return new BalancePlan(what, { ...world, nodes, standby, moved, wellSpread: this.#wellSpread })
  }

  /** One for each pool whose replicas can move. Nothing moves between pools. */
  #worlds(what: keyof NodeLoad, pages: RegionView['pages']): BalanceWorld[] {
    const { view, ranges, wallMs } = this.#options
    const nodes = view.nodeRecords()
    const moves = movesOf(view)
    const tally = new LoadTally(pages === view.pages ? view.load : loadOf({ pages, nodes }))
    for (const move of moves) if (!isOver(move)) tally.add(move.from, { replicas: -1 })
    const suspects = suspectsOf(moves, wallMs())
    const pools = [...nodesByPool(nodes).values()].filter((own) => poolCan(nodes, own[0] ?? {}, 'replicas'))
    const settled = pools.length === 0 ? [] : settledPages({ pages }, ranges)
    return pools.map((own) => ({
      pages: settled.filter(({ rangeId }) => ranges.get(rangeId)?.pool === own[0]?.pool),
      nodes: own,
      load: tally.loads,
      suspects,
      leaderZones: ({ rangeId }) => ranges.get(rangeId)?.leaderZones ?? [],
      spread: (page) => spreadWanted(ranges, page),
      moved: this.#moved[what],
    }))
  }

  async #moveReplica(step: Step, signal: AbortSignal): Promise<void> {
    const { view, move, log } = this.#options
    const { shardId, from, to } = step
    this.#own = new Set(this.#own).add(shardId)
    for (const end of [from, to]) this.#moved.replicas.add(endText(shardId, end))
    await move(
      { operation: operationId(`${BALANCE_MOVE}${shardId}.${view.revision}`), shardId, from, to, reason: step.why },
      signal,
    )
    log.info({ shard: shardId, from, to, why: step.why }, 'replica moves for balance')
  }

  async #moveCopies(steps: readonly Step[], signal: AbortSignal): Promise<void> {
    const { standbys, journal } = this.#options
    const made = await standbys.move(steps, signal)
    for (const { shardId, from } of steps) if (!made.includes(shardId)) this.#postponed.add(endText(shardId, from))
    for (const { shardId, from, to, why } of steps.filter((step) => made.includes(step.shardId))) {
      for (const end of [from, to]) this.#moved.replicas.add(endText(shardId, end))
      journal.note({ shardId, nodes: [from, to] }, `standby copy of shard ${shardId}: ${from} -> ${to}`, why)
    }
  }

  /** @returns false if it has to wait */
  async #handOver(step: Step, signal: AbortSignal): Promise<boolean> {
    const { handOver, log } = this.#options
    const { shardId, from, to } = step
    const isReady = await this.#canLead(step, signal)
    this.#lag = isReady ? undefined : `node ${to} has not caught up with shard ${shardId}`
    if (!isReady) return false
    this.#own = new Set(this.#own).add(shardId)
    for (const end of [from, to]) this.#moved.leaders.add(endText(shardId, end))
    const { why } = step
    await handOver(shardId, to, why, signal)
    log.info({ shard: shardId, from, to, why }, 'leadership balanced')
    return true
  }

  /** Whether the new leader has all that the present one had committed. Otherwise writes would wait until it has. */
  async #canLead({ shardId, to }: Step, signal: AbortSignal): Promise<boolean> {
    const found = this.#options.view.shard(shardId)
    if (found === undefined) return false
    const { shard, stored } = found
    const range = this.#options.ranges.get(stored.page.rangeId) ?? stored.page
    if (!fitToLead(shard.replicas, nodesById(this.#options.view.nodeRecords()), range).includes(to)) return false
    const positions = (await this.#survey.ask([{ shard, also: [] }], signal)).get(shardId) ?? new Map()
    const token = servedToken(positions, stored.page, shard)
    return typeof token !== 'string' && inSync(positions, shard, token, [to]).length > 0
  }
}

async function unevennessOf(plans: readonly BalancePlan[]): Promise<Unevenness> {
  const worst = (): number => Math.max(1, ...plans.map((plan) => plan.imbalance))
  const imbalance = worst()
  const loads = new Map(plans.flatMap((plan) => [...plan.loads]))
  const steps: BalanceStep[] = []
  for (const step of plans.values().flatMap((plan) => plan.steps())) {
    if (step === undefined) await turn()
    else steps.push(step)
  }
  return { loads, steps, imbalance, imbalanceAfter: worst() }
}
