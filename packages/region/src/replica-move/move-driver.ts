import type { Clock, Logger } from '@meridian/loop'
import { unchanged } from '@meridian/store'
import {
  abortMove,
  beginMove,
  encodeNode,
  finishMove,
  haveReplicas,
  inability,
  invalidField,
  isMeridianError,
  joinMove,
  MeridianError,
  nodeKey,
  nodesOutOfService,
  operationId,
  poolCan,
  poolOfShard,
  shardsOn,
} from '@meridian/topology'
import type { NodeId, OperationId, Page, PageDecision, Revision, ShardId } from '@meridian/topology'
import { copyingShards, movesAtOnce } from './copies.ts'
import { downCountsFrom, lossText, lostNodes, untimedNodes } from './lost-nodes.ts'
import { MoveBatch } from './move-batch.ts'
import { copiedOf, nextStep, progressOf } from './move-core.ts'
import type { MoveSight, MoveStep } from './move-core.ts'
import { gone, movesToBegin, suspectsOf, targetOf } from './move-planner.ts'
import { deletedShards, releasedShards } from './shard-release.ts'
import type { ReleasedShard, ReleaseQuestion } from './shard-release.ts'
import { findSuccessors } from './successors.ts'
import type { PastKeys, Successor } from './successors.ts'
import { BALANCE_MOVE, encodeMove, isOver, moveKey } from './move-record.ts'
import type { ReplicaMove } from './move-record.ts'
import type { OtherRegions } from '../other-regions.ts'
import { replicasWanted, spreadWanted } from '../owned-ranges.ts'
import type { OwnedRanges } from '../owned-ranges.ts'
import { watchPages } from '../pages/page-watch.ts'
import { isSettled, settledPages } from '../pages/settled-pages.ts'
import { PositionSurvey } from './position-survey.ts'
import type { Survey } from './position-survey.ts'
import { RegionLimits } from '../region-timing.ts'
import type { RegionTiming } from '../region-timing.ts'
import type { RegionView, StoredPage } from '../region-view.ts'
import type { ReplicaPositions } from './replica-positions.ts'
import type { TermWriter } from '../controller/term-writer.ts'
import type { Turns } from '../controller/turns.ts'

export interface MoveDriverOptions {
  readonly view: RegionView
  readonly ranges: OwnedRanges
  readonly others: OtherRegions
  readonly positions: ReplicaPositions
  readonly writer: TermWriter
  readonly turns: Turns
  readonly timing: RegionTiming
  readonly clock: Clock
  /** Wall clock, ms, for the times in the move records: when a move began and last changed. */
  readonly wallMs: () => number
  readonly log: Logger
  /** Hands a shard over to another replica. Settles when the hand-over is done or has failed. */
  readonly handOver: (shard: ShardId, signal: AbortSignal) => Promise<void>
  readonly ring: () => void
  readonly isBraked: () => boolean
  /** The end of the controller's term. */
  readonly ended: AbortSignal
}

export interface MoveOrder {
  readonly operation: OperationId
  readonly shardId: ShardId
  readonly from: NodeId
  /** Undefined: the controller chooses a node. */
  readonly to: NodeId | undefined
  /** See `ReplicaMove.reason`. */
  readonly reason?: string
}

/** While a repair makes steps, its rounds are so many times as frequent. Most steps take the nodes only milliseconds. */
const HURRY = 5

/**
 * Moves replicas from node to node, `movesAtOnce` at a time (R18). All state is in the pages and the move records, so a new
 * controller continues where the old one stopped. Also begins the moves that lost nodes and the ranges need (R22), and
 * decommissions the nodes that were leaving.
 */
export class MoveDriver {
  readonly #options: MoveDriverOptions
  readonly #survey: PositionSurvey
  readonly #progress = new Map<
    OperationId,
    { readonly seen: string; readonly copied: number; readonly sinceMs: number; readonly waits: string }
  >()
  readonly #handing = new Set<ShardId>()
  readonly #countsFromMs: number
  /** The pages with a shard that has another number of replicas than its range wants. */
  readonly #miscounted: () => Page[]

  constructor(options: MoveDriverOptions) {
    // The clock returns fractions of milliseconds, but the records need integers.
    this.#options = { ...options, wallMs: () => Math.round(options.wallMs()) }
    this.#survey = new PositionSurvey(options)
    this.#countsFromMs = downCountsFrom(options.view, options.wallMs())
    const { ranges } = options
    this.#miscounted = watchPages(
      options,
      (page) => isSettled(page, ranges) && !haveReplicas(page, replicasWanted(ranges, page)),
    )
  }

  /**
   * Begins a replica move, which then continues by itself. Repeating the call returns the same move.
   *
   * @throws MeridianError OPERATION_REUSED, SHARD_UNKNOWN, NOT_OWNER_REGION, INVALID_ARGUMENT, NODE_UNKNOWN,
   *   UNAVAILABLE if the target is down, drained or suspect, NOT_ENOUGH_NODES if there is no target, RANGE_BUSY,
   *   OVERLOADED
   */
  begin(order: MoveOrder, signal: AbortSignal): Promise<ReplicaMove> {
    const { view, turns, ring } = this.#options
    return turns.take(signal, async (either) => {
      const known = view.moves.get(order.operation)?.move
      if (known !== undefined) {
        const same =
          known.shardId === order.shardId &&
          known.from === order.from &&
          (order.to === undefined || order.to === known.to)
        if (same) return known
        throw new MeridianError('OPERATION_REUSED', `Operation ${order.operation} is another move.`)
      }
      // The balancer may have planned this move just before the pause.
      if (order.operation.startsWith(BALANCE_MOVE) && view.balance?.record.paused === true)
        throw new MeridianError('REGION_BUSY', 'Balancing is paused.')
      const batch = new MoveBatch(this.#options)
      const move = this.plan(order, batch)
      await batch.commit(either)
      ring()
      return move
    })
  }

  /** The move that `begin` would make. Nothing changes unless `batch` is committed. @throws MeridianError as `begin` */
  plan(order: MoveOrder, batch = new MoveBatch(this.#options)): ReplicaMove {
    const { view, wallMs } = this.#options
    const found = view.shard(order.shardId)
    if (found === undefined) throw new MeridianError('SHARD_UNKNOWN', `No page here has shard ${order.shardId}.`)
    if (!found.shard.replicas.includes(order.from)) {
      throw invalidField('from', `Node ${order.from} is no replica of shard ${order.shardId}.`)
    }
    if (order.to !== undefined && found.shard.replicas.includes(order.to)) {
      throw invalidField('to', `Node ${order.to} is a replica of shard ${order.shardId} already.`)
    }
    const moves = this.#moves()
    const nodes = view.nodeRecords()
    const running = moves.filter((move) => !isOver(move)).length
    if (running >= movesAtOnce(nodes)) throw new MeridianError('OVERLOADED', `${running} replicas are moving already.`)
    const pool = poolOfShard(nodes, found.shard)
    if (!poolCan(nodes, pool, 'replicas')) throw inability(pool, 'replicas')
    const { load } = view
    const spread = spreadWanted(this.#options.ranges, found.stored.page)
    const to = order.to ?? targetOf(found.shard, order.from, { nodes, moves, load, wallMs: wallMs() }, spread)
    if (to === undefined) throw new MeridianError('NOT_ENOUGH_NODES', 'No node is there to take the replica.')
    if (suspectsOf(moves, wallMs()).has(to))
      throw new MeridianError(
        'UNAVAILABLE',
        `Moves to node ${to} failed lately; try again in some minutes, or choose another node.`,
      )
    return this.#begin({ ...order, to }, order.operation, batch)
  }

  /** Takes a move back. @throws MeridianError OPERATION_UNKNOWN; RANGE_BUSY if the move is `joint` already */
  abort(operation: OperationId, signal: AbortSignal): Promise<ReplicaMove> {
    const { view, turns } = this.#options
    return turns.take(signal, async (either) => {
      const stored = view.moves.get(operation)
      if (stored === undefined) throw new MeridianError('OPERATION_UNKNOWN', `There is no move ${operation}.`)
      if (isOver(stored.move)) return stored.move
      const found = view.shard(stored.move.shardId)
      const decision = found === undefined ? undefined : abortMove(found.stored.page, stored.move.shardId)
      if (decision?.ok === false) throw decision.error
      const aborted = { ...stored.move, phase: 'aborted' as const, note: 'aborted by request', withdrawn: true }
      const batch = new MoveBatch(this.#options)
      const move = batch.add(stored.modRevision, aborted, found?.stored, decision?.page)
      await batch.commit(either)
      return move
    })
  }

  /** Takes back the moves for balance that still copy. The others are about to end. @returns how many */
  async abortBalancing(signal: AbortSignal): Promise<number> {
    let aborted = 0
    for (const { operation } of this.#moves().filter((move) => move.operation.startsWith(BALANCE_MOVE))) {
      const isCopying = (): boolean => this.#options.view.moves.get(operation)?.move.phase === 'joining'
      try {
        if (isCopying() && (await this.abort(operation, signal)).phase === 'aborted') aborted += 1
      } catch (error) {
        if (isCopying()) throw error
      }
    }
    return aborted
  }

  /**
   * Which of these shards the other nodes have without the node, with their generations. The node deletes what it has of
   * them (R23).
   */
  async release(question: ReleaseQuestion, signal: AbortSignal): Promise<ReleasedShard[]> {
    const { writer, turns, ranges } = this.#options
    if (question.shards.length === 0) return deletedShards(ranges, question.left)
    // An empty commit: then this server has applied everything that was committed before the node asked.
    if (!(await turns.take(signal, (either) => writer.commit([], [], either)))) return []
    return releasedShards({ ...this.#options, survey: this.#survey }, question, signal)
  }

  /** See `findSuccessors`. */
  successors(past: PastKeys): Successor[] {
    return findSuccessors(this.#options, past)
  }

  /** What a running move waits for. Empty if it does not wait. */
  waitsFor(operation: OperationId): string {
    return this.#progress.get(operation)?.waits ?? ''
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, timing, log } = this.#options
    while (!signal.aborted) {
      let isRepairing = false
      try {
        isRepairing = await this.round(signal)
      } catch (error) {
        if (signal.aborted) return
        if (!isMeridianError(error)) throw error
        log.warn({ err: error }, 'moves of replicas interrupted')
      }
      await clock.sleep(timing.moveEveryMs / (isRepairing ? HURRY : 1), signal).catch(() => {})
    }
  }

  /** @returns whether a move made a step while the region lacks nodes or replicas */
  async round(signal: AbortSignal): Promise<boolean> {
    const open = this.#moves().filter((move) => !isOver(move))
    const { view } = this.#options
    const isIncomplete =
      nodesOutOfService(view.nodeRecords()).some(
        ({ status, duty }) => status === 'down' || duty === 'leaving' || duty === 'decommissioned',
      ) || this.#miscounted().length > 0
    if (open.length === 0 && !isIncomplete && view.moves.size === 0) return false
    const survey = await this.#survey.ask(
      open.flatMap(({ shardId, to }) => {
        const shard = view.shard(shardId)?.shard
        return shard === undefined ? [] : [{ shard, also: [to] }]
      }),
      signal,
    )
    const { handing, isRepairing } = await this.#options.turns.take(signal, async (either) => {
      const leading: ShardId[] = []
      const batch = new MoveBatch(this.#options)
      for (const move of open)
        if ((await this.#advance(move, survey, batch, either)) === 'hand-over') leading.push(move.shardId)
      await batch.commit(either)
      const hasBegun = isIncomplete && (await this.#complete(either))
      await this.#sweep(either)
      return { handing: leading, isRepairing: hasBegun || (isIncomplete && !batch.isEmpty) }
    })
    for (const shard of handing) void this.#handOver(shard, signal)
    return isRepairing
  }

  #moves(): ReplicaMove[] {
    return movesOf(this.#options.view)
  }

  async #advance(move: ReplicaMove, survey: Survey, batch: MoveBatch, signal: AbortSignal): Promise<MoveStep['kind']> {
    const { view, clock, timing, log } = this.#options
    const stored = view.moves.get(move.operation)
    if (stored === undefined || isOver(stored.move)) return 'wait'
    const found = view.shard(move.shardId)
    if (found === undefined) await this.#passOn(stored.move, signal)
    const owned = found?.stored.page.role === 'owner' ? found : undefined
    const sight: MoveSight = {
      move: stored.move,
      found: owned === undefined ? undefined : { page: owned.stored.page, shard: owned.shard },
      nodes: view.nodeRecords(),
      positions: survey.get(move.shardId) ?? new Map(),
      stalledMs: 0,
      deadlineMs: timing.moveDeadlineMs,
    }
    const nowMs = clock.nowMs()
    const seen = progressOf(sight)
    const before = this.#progress.get(move.operation)
    // The log of the target does not grow while it fetches a state, which takes minutes for a large shard.
    const most = before?.seen === seen ? before.copied : 0
    const copied = Math.max(most, (owned && copiedOf(sight.positions, owned.shard)) ?? 0)
    const sinceMs = before?.seen === seen && copied === most ? before.sinceMs : nowMs
    const step = nextStep({ ...sight, stalledMs: nowMs - sinceMs })
    this.#progress.set(move.operation, { seen, copied, sinceMs, waits: step.kind === 'wait' ? step.note : '' })
    if (step.kind === 'wait' || step.kind === 'hand-over') return step.kind
    const page = owned && batch.pageOf(owned.stored)
    // Another move has changed this shard in this round, so the step is out of date.
    if (batch.has(move.shardId) || !batch.hasRoom(owned?.stored)) return 'wait'
    const decision = page === undefined || step.kind === 'close' ? undefined : decide(step.kind, page, stored.move)
    if (decision?.ok === false) {
      log.warn({ operation: move.operation, step: step.kind, err: decision.error }, 'move waits')
      return 'wait'
    }
    batch.add(stored.modRevision, { ...stored.move, ...outcomeOf(step) }, owned?.stored, decision?.page)
    return step.kind
  }

  /** If a shard is cut while two sets of its replicas count, its move goes on for each part. */
  async #passOn(move: ReplicaMove, signal: AbortSignal): Promise<void> {
    const { view, writer } = this.#options
    const shards = [...view.pages.values()].flatMap(({ page }) =>
      page.role === 'owner' ? shardsOn(page, [move.to]) : [],
    )
    for (const { shardId, origin, change } of shards) {
      const isMoving = this.#moves().some((other) => other.shardId === shardId && !isOver(other))
      if (origin !== move.shardId || change?.kind !== 'joint' || isMoving) continue
      const operation = operationId(`part.${shardId}.${view.revision}`)
      const value = encodeMove({ ...move, operation, shardId, phase: 'joint' })
      const key = moveKey(operation)
      await writer.commit(
        [{ kind: 'mod-revision', key, equals: 0n as Revision }],
        [{ kind: 'put', key, value }],
        signal,
      )
    }
  }

  /**
   * Begins the moves that `movesToBegin` names. Decommissions the nodes that were leaving and hold nothing any more.
   *
   * @returns whether a move began
   */
  async #complete(signal: AbortSignal): Promise<boolean> {
    const { view, ranges, writer, timing, isBraked, log } = this.#options
    const wanted = (page: Page): number => replicasWanted(ranges, page)
    const spread = (page: Page) => spreadWanted(ranges, page)
    await this.#noteDown(signal)
    const nodes = view.nodeRecords()
    const wallMs = this.#options.wallMs()
    const { load } = view
    const { replaceAfterMs } = timing
    const countsFromMs = this.#countsFromMs
    const lost = lostNodes({ nodes, load, wallMs, countsFromMs, replaceAfterMs, isBraked: isBraked() })
    const pages = settledPages(view, ranges)
    const copying = copyingShards(view)
    const batch = new MoveBatch(this.#options)
    for (const planned of movesToBegin({
      pages,
      nodes,
      lost,
      wanted,
      spread,
      copying,
      moves: this.#moves(),
      load,
      wallMs,
      shortlistNodes: timing.shortlistNodes,
    })) {
      if (!batch.hasRoom(view.shard(planned.shardId)?.stored)) continue
      const operation = operationId(`${planned.why}${planned.shardId}.${view.revision}`)
      const left = lost.has(planned.from) ? view.nodes.get(planned.from)?.node : undefined
      this.#begin({ ...planned, ...(left && { reason: lossText(left, wallMs) }) }, operation, batch)
    }
    await batch.commit(signal)
    for (const node of gone(nodes, load)) {
      const stored = view.nodes.get(node.nodeId)
      if (stored === undefined) continue
      const guards = [unchanged(nodeKey(node.nodeId), stored)]
      const value = encodeNode({ ...node, duty: 'decommissioned' })
      if (await writer.commit(guards, [{ kind: 'put', key: nodeKey(node.nodeId), value }], signal))
        log.info({ nodeId: node.nodeId }, 'node decommissioned')
    }
    return !batch.isEmpty
  }

  /** Records since when nodes are down, so that the time goes on if the controller changes. */
  async #noteDown(signal: AbortSignal): Promise<void> {
    const { view, writer, wallMs } = this.#options
    const fallen = untimedNodes({ nodes: view.nodeRecords(), load: view.load, countsFromMs: this.#countsFromMs })
      .slice(0, RegionLimits.nodesPerTxnMax)
      .flatMap(({ nodeId }) => view.nodes.get(nodeId) ?? [])
    if (fallen.length === 0) return
    const downSinceMs = Math.max(wallMs(), this.#countsFromMs)
    await writer.commit(
      fallen.map(({ node, modRevision: equals }) => ({ kind: 'mod-revision', key: nodeKey(node.nodeId), equals })),
      fallen.map(({ node }) => ({
        kind: 'put',
        key: nodeKey(node.nodeId),
        value: encodeNode({ ...node, downSinceMs }),
      })),
      signal,
    )
  }

  #begin(
    { shardId, from, to, reason }: Pick<ReplicaMove, 'shardId' | 'from' | 'to' | 'reason'>,
    operation: OperationId,
    batch: MoveBatch,
  ): ReplicaMove {
    const { view, wallMs } = this.#options
    const found = view.shard(shardId)
    if (found === undefined) throw new MeridianError('SHARD_UNKNOWN', `No page here has shard ${shardId}.`)
    const page = batch.pageOf(found.stored)
    const needsCopy = !found.shard.replicas.includes(to)
    const decision = needsCopy ? beginMove(page, shardId, to, view.nodeRecords()) : undefined
    if (decision?.ok === false) throw decision.error
    const startedWallMs = wallMs()
    const move: ReplicaMove = {
      operation,
      shardId,
      from,
      to,
      phase: 'joining',
      ...(reason !== undefined && { reason }),
      note: '',
      startedWallMs,
      updatedWallMs: startedWallMs,
    }
    return batch.add(0n as Revision, move, found.stored, decision?.page)
  }

  /** Deletes the records of moves that ended long ago. */
  async #sweep(signal: AbortSignal): Promise<void> {
    const { view, writer, wallMs } = this.#options
    const over = this.#moves().filter(isOver)
    const surplus = over.length - RegionLimits.movesKeptMax
    const stale = over
      .filter((move, place) => place < surplus || wallMs() - move.updatedWallMs >= RegionLimits.moveKeptMs)
      .slice(0, RegionLimits.pagesPerTxnMax)
    if (stale.length === 0) return
    for (const { operation } of stale) this.#progress.delete(operation)
    const keys = stale.map(({ operation }) => ({ key: moveKey(operation), stored: view.moves.get(operation) }))
    await writer.commit(
      keys.map(({ key, stored }) => unchanged(key, stored)),
      keys.map(({ key }) => ({ kind: 'delete', key })),
      signal,
    )
  }

  async #handOver(shard: ShardId, signal: AbortSignal): Promise<void> {
    const { handOver, log } = this.#options
    if (this.#handing.has(shard) || this.#handing.size >= RegionLimits.handOversMax) return
    this.#handing.add(shard)
    try {
      await handOver(shard, signal)
    } catch (error) {
      if (!signal.aborted) log.warn({ err: error, shard }, 'leadership not handed over by the leaving node')
    } finally {
      this.#handing.delete(shard)
    }
  }
}

/** Running moves, and moves that ended lately, oldest first. */
export function movesOf(view: Pick<RegionView, 'moves'>): ReplicaMove[] {
  return [...view.moves.values()]
    .map(({ move }) => move)
    .toSorted((a, b) => a.startedWallMs - b.startedWallMs || (a.operation < b.operation ? -1 : 1))
}

function decide(
  step: 'join' | 'finish' | 'add' | 'added' | 'abort',
  page: StoredPage['page'],
  move: ReplicaMove,
): PageDecision {
  switch (step) {
    case 'join':
      return joinMove(page, move.shardId, move)
    case 'add':
      return joinMove(page, move.shardId, { from: move.to, to: move.to })
    case 'added':
    case 'finish':
      return finishMove(page, move.shardId)
    case 'abort':
      return abortMove(page, move.shardId)
  }
}

function outcomeOf(
  step: Exclude<MoveStep, { kind: 'wait' | 'hand-over' }>,
): Pick<ReplicaMove, 'phase' | 'note' | 'withdrawn'> {
  switch (step.kind) {
    case 'added':
      return { phase: 'joining', note: '' }
    case 'add':
    case 'join':
      return { phase: 'joint', note: '' }
    case 'finish':
      return { phase: 'done', note: '' }
    case 'abort':
      return { phase: 'aborted', note: step.note }
    case 'close':
      return { phase: step.phase, note: step.note, ...(step.phase === 'aborted' && { withdrawn: true }) }
  }
}
