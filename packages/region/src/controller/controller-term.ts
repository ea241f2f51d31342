import type { Clock, Logger } from '@meridian/loop'
import { backoffMs, LinkedAbort, LoopScope, SideDuties, withTimeLimit } from '@meridian/loop'
import { unchanged } from '@meridian/store'
import type { Guard, Leadership, Operation, StampedWriter, Store } from '@meridian/store'
import {
  encodeNode,
  formatMs,
  isDeletedBy,
  isMeridianError,
  MeridianError,
  nodeKey,
  pageKey,
  poolCan,
  RENEWALS_KEY,
  UnreadableRecords,
} from '@meridian/topology'
import type { RangeId, RegionId, Revision, ShardId } from '@meridian/topology'
import { Balancer } from '../balance/balancer.ts'
import { ControllerCommands } from './controller-commands.ts'
import { initialState, isSuspect, step, suspectsOf } from './controller-core.ts'
import type { ControllerEffect, ControllerEvent, ControllerState, RegionWorld } from './controller-core.ts'
import { explainNode, explainShard, moveDecisions } from '../explain/explain.ts'
import type { Explanation, ExplainSight, Finding } from '../explain/explain.ts'
import { Journal } from '../explain/recent-decisions.ts'
import type { Subject } from '../explain/recent-decisions.ts'
import { explainNodeLoad, explainRange, explainShardLoad } from '../load/explain-load.ts'
import { LoadKeeper } from '../load/load-keeper.ts'
import type { LoadPorts } from '../load/load-keeper.ts'
import { MoveDriver, movesOf } from '../replica-move/move-driver.ts'
import { afterLife } from '../node-leases/node-registry.ts'
import { healthOf } from './controller-health.ts'
import type { ControllerHealth } from './controller-health.ts'
import type { OtherRegions } from '../other-regions.ts'
import { replicasWanted } from '../owned-ranges.ts'
import type { OwnedRanges } from '../owned-ranges.ts'
import { PAGE_PURPOSES } from '../pages/page-world.ts'
import type { RegionTiming } from '../region-timing.ts'
import type { RegionView, Removal } from '../region-view.ts'
import { NodeProbes } from '../node-leases/node-probes.ts'
import { nodeReports } from '../node-leases/node-reports.ts'
import type { NodeReport } from '../node-leases/node-reports.ts'
import { RenewalBatcher } from '../node-leases/renewal-batcher.ts'
import type { RenewalAnswer, RenewalRequest } from '../node-leases/renewal-batcher.ts'
import { decodeRenewals } from '../node-leases/renewals.ts'
import type { ReplicaPositions } from '../replica-move/replica-positions.ts'
import { StandbyRepairer } from '../standby-repair/standby-repairer.ts'
import { TermWriter } from './term-writer.ts'
import { Turns } from './turns.ts'
import { Agenda } from '../pages/agenda.ts'

export interface ControllerTermOptions {
  readonly region: RegionId
  readonly store: Store
  readonly view: RegionView
  readonly ranges: OwnedRanges
  readonly others: OtherRegions
  readonly writer: StampedWriter
  readonly leadership: Leadership
  readonly timing: RegionTiming
  /** L_N, ms: the lease that a renewal grants from now on. */
  readonly nodeLeaseMs: () => number
  readonly clock: Clock
  readonly log: Logger
  readonly random: () => number
  /** Asks the region's nodes for the log positions of their replicas. */
  readonly positions: ReplicaPositions
  readonly load: LoadPorts
  /** Wall clock, ms, for times that are stored: when a node went down, when a move began. */
  readonly wallMs: () => number
  /** Called with the duration of each commit of renewals, ms. Must not throw. */
  readonly onRenewals?: (tookMs: number) => void
  /** Those of the process, so that its health shows the side duties of the controller. */
  readonly sideDuties?: SideDuties
}

interface ReadRenewals {
  readonly raftTerm: bigint
  readonly renewals: ReturnType<typeof decodeRenewals> | undefined
  readonly renewalsRevision: Revision
}

/** A round for more ranges than this always reads the renewals. */
const FEW_RANGES_MAX = 8
const STORE_RETRY = { delayMsMin: 50, delayMsMax: 1000 }
/** Of `storeGapMsMax`: the longest pause between reads at rest. The remainder is for the read. */
const RESTING_SHARE = 0.75
/** Time limit for an answer of G. The request is repeated later. */
const GLOBAL_MS_MAX = 10_000

/**
 * The controller of a region during one leadership. It performs the effects that the core decides on, one after the
 * other. Every transaction carries the election guard and the mod revisions that its decision was based on (R1). So a
 * term that goes on after its leadership has ended changes nothing.
 */
export class ControllerTerm implements AsyncDisposable {
  readonly #options: ControllerTermOptions
  readonly #batcher: RenewalBatcher
  readonly #scope: LoopScope
  readonly #turns: Turns
  readonly #writer: TermWriter
  readonly commands: ControllerCommands
  readonly moves: MoveDriver
  readonly balancer: Balancer
  readonly loads: LoadKeeper
  readonly probes: NodeProbes
  readonly #journal: Journal
  readonly #agenda: Agenda
  readonly #ended: AbortSignal
  #state: ControllerState
  #wake: (() => void) | undefined
  /** Something changed since the last round began. */
  #changed = false
  /** G changed since the last plan was made. */
  #moved = false
  /** A renewal was committed, or the record of a node changed, since the last read of the renewals began. */
  #haveNodesChanged = false
  readonly #asking = new Set<string>()

  constructor(options: ControllerTermOptions) {
    const { region, store, view, leadership, timing, nodeLeaseMs, clock, log, onRenewals } = options
    this.#options = options
    this.#state = initialState({ region, timing })
    this.#scope = new LoopScope(log, () => void leadership.resign())
    this.#ended = AbortSignal.any([this.#scope.signal, leadership.lost])
    this.#turns = new Turns(this.#ended)
    this.#writer = new TermWriter(options)
    this.#journal = new Journal(options.wallMs)
    this.#agenda = new Agenda(options)
    this.commands = new ControllerCommands({
      ...options,
      journal: this.#journal,
      writer: this.#writer,
      turns: this.#turns,
      nodeWaitMs: () => this.#state.nodeWaitMs,
      ended: this.#ended,
      tell: (event) => void this.#tell(event),
      ring: () => this.#ring(),
    })
    const isBraked = (): boolean => this.#state.brake.on !== undefined
    const parts = { ...options, writer: this.#writer, turns: this.#turns, isBraked, ended: this.#ended }
    this.moves = new MoveDriver({
      ...parts,
      handOver: (shard, signal) => this.commands.handOver(shard, undefined, signal, 'its replica moves away'),
      ring: () => this.#ring(),
    })
    const repairer = new StandbyRepairer(parts)
    this.loads = new LoadKeeper({
      ...options,
      journal: this.#journal,
      held: () => this.balancer.held(),
      onMeasured: () => this.balancer.measured(),
    })
    this.balancer = new Balancer({
      ...parts,
      measured: this.loads.survey,
      standbys: repairer,
      journal: this.#journal,
      handOver: (shard, to, why, signal) => this.commands.handOver(shard, to, signal, why),
      move: (order, signal) => this.moves.begin(order, signal),
    })
    this.probes = new NodeProbes({ ...options, scope: this.#scope, onRefused: () => this.#ring() })
    this.#batcher = new RenewalBatcher({
      store,
      view,
      leadership,
      timing,
      nodeLeaseMs,
      clock,
      log,
      onReport: ({ nodeId, nodeEpoch: life, appliedRevision, forgoesLease = false }) => {
        this.#state.leaseUse.renewed({ nodeId, nodeEpoch: life }, forgoesLease, clock.nowMs())
        this.#tell({ kind: 'reported', nodeId, nodeEpoch: life, revision: appliedRevision })
        // A hand-over may be waiting for this report.
        if (isSuspect(this.#state, nodeId)) this.#ring()
      },
      onTrouble: () => this.#tell({ kind: 'troubled' }),
      onCommit: (tookMs) => {
        onRenewals?.(tookMs)
        // Silence counts from the round that first read a renewal, so start one now.
        this.#haveNodesChanged = true
        this.#ring()
      },
    })
    this.#scope.start('renewals', () => this.#batcher.run(this.#ended))
    // The term outlasts their failures: without a controller, no node lease is renewed.
    const { sideDuties = new SideDuties(options) } = options
    const aside = { 'replica moves': this.moves, balance: this.balancer, load: this.loads, 'standby repairs': repairer }
    for (const [name, duty] of Object.entries(aside))
      this.#scope.start(name, () => sideDuties.run(name, (signal) => duty.run(signal), this.#ended))
    this.#scope.start('decisions', () => this.#decide(this.#ended))
  }

  get token(): Revision {
    return this.#options.leadership.token
  }

  renew(request: RenewalRequest, signal: AbortSignal): Promise<RenewalAnswer> {
    return this.#batcher.renew(request, signal)
  }

  health(): ControllerHealth {
    const { view, clock, wallMs } = this.#options
    return healthOf(this.#state, view, this.loads, clock.nowMs(), wallMs())
  }

  /** Undefined until the first commit of this term. @param range also ask whether its holders know its present shards */
  nodeReports(range: RangeId | undefined): readonly NodeReport[] | undefined {
    if (!this.#batcher.hasBegun) return undefined
    return nodeReports(this.#options.view, this.#state.applied, (id) => this.#batcher.requiredRevision(id), range)
  }

  /**
   * Where a shard, a range or a node is and why, and what was decided about it lately. Undefined if the region does not have it.
   */
  async explain(about: Subject): Promise<Explanation | undefined> {
    const { view, ranges, wallMs } = this.#options
    if ('range' in about) {
      const range = ranges.get(about.range)
      const tellsLoad = poolCan(view.nodeRecords(), range ?? {}, 'load')
      const findings = range && explainRange(range, this.loads.ranges.get(about.range), this.balancer.held(), tellsLoad)
      return findings && { findings, decisions: this.#journal.of(about, range) }
    }
    const sight: ExplainSight = {
      view,
      nodes: view.nodeRecords(),
      moves: movesOf(view),
      health: this.health(),
      balance: await this.balancer.outlook(),
      wanted: (page) => replicasWanted(ranges, page),
      demandOf: (page) => ranges.get(page.rangeId) ?? page,
      wallMs: wallMs(),
      suspects: (shard) => suspectsOf(this.#state, shard).map(({ nodeId }) => nodeId),
      moveWaits: ({ operation }) => this.moves.waitsFor(operation),
    }
    const isShard = 'shard' in about
    const findings = isShard ? explainShard(about.shard, sight) : explainNode(about.node, sight)
    if (findings === undefined) return undefined
    findings.push(...(isShard ? this.#explainLoad(about.shard) : explainNodeLoad(about.node, this.loads.survey)))
    const decisions = [...moveDecisions(isShard ? about.shard : about.node, sight.moves), ...this.#journal.of(about)]
    return { findings, decisions: decisions.toSorted((a, b) => a.wallMs - b.wallMs) }
  }

  #explainLoad(shard: ShardId): Finding[] {
    const { view, ranges } = this.#options
    const page = view.shard(shard)?.stored.page
    const range = page?.role === 'owner' ? ranges.get(page.rangeId) : undefined
    return range === undefined ? [] : explainShardLoad(this.loads.survey.shards.get(shard), range, this.balancer.held())
  }

  /** Ends the work of this term. Running work is aborted. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#scope[Symbol.asyncDispose]()
  }

  async #decide(signal: AbortSignal): Promise<void> {
    const { view, ranges, others, clock, log, random } = this.#options
    const ring = (): void => this.#ring()
    const unsubscribes = [
      view.subscribe((event) => {
        if (event.removals.length > 0) this.#tell({ kind: 'removed', nowMs: clock.nowMs(), removals: event.removals })
        for (const removal of event.removals) this.#noteRemoval(removal)
        this.#agenda.viewChanged(event)
        this.#haveNodesChanged ||= event.nodes.length > 0
        if (event.pages.length > 0 || event.nodes.length > 0) ring()
      }),
      ranges.subscribe((ids) => {
        this.#agenda.note(ids)
        this.#moved = true
        ring()
      }),
      others.subscribe((ids) => {
        this.#agenda.note(ids)
        ring()
      }),
    ]
    signal.addEventListener('abort', ring)
    try {
      // Our first commit comes after all commits of earlier controllers. Once this server has applied it, it has
      // applied theirs too.
      await view.seen(signal, () => view.renewals?.elect === this.token)
      this.#tell({ kind: 'elected', nowMs: clock.nowMs(), floor: view.electedRevision, world: this.#world() })
      let failures = 0
      while (!signal.aborted) {
        let again = false
        try {
          again = await this.#turns.take(signal, (either) => this.#look(either))
          failures = 0
        } catch (error) {
          if (signal.aborted) return
          if (!isMeridianError(error)) throw error
          log.warn({ err: error }, 'controller round failed')
          this.#tell({ kind: 'troubled' })
          failures += 1
        }
        const restMs = failures > 0 ? backoffMs(STORE_RETRY, failures - 1, random) : again ? 0 : this.#nextLookInMs()
        if (restMs > 0) await this.#rest(restMs, failures > 0, signal)
      }
    } catch (error) {
      if (!signal.aborted) throw error
    } finally {
      for (const unsubscribe of unsubscribes) unsubscribe()
      signal.removeEventListener('abort', ring)
    }
  }

  /** Time until the next round if nothing changes: short enough to notice at once that a node was silent for W_N. */
  #nextLookInMs(): number {
    const { clock, timing } = this.#options
    const [{ watches, nodeWaitMs, provenMs }, nowMs] = [this.#state, clock.nowMs()]
    // At rest, the commits of renewals start enough rounds.
    const isAtRest = this.#agenda.isEmpty && watches.overdue(nowMs, nodeWaitMs / 2).length === 0
    const readEveryMs = Math.max(timing.probeEveryMs, RESTING_SHARE * timing.storeGapMsMax)
    const readInMs = Math.max(0, (provenMs ?? nowMs) + readEveryMs - nowMs)
    const mostMs = isAtRest ? readInMs : Math.min(readInMs, timing.probeEveryMs)
    return Math.ceil(watches.overdueInMs(nowMs, nodeWaitMs, mostMs))
  }

  /** Sleeps for `ms`. Unless `deaf`, it also ends when something changes. */
  async #rest(ms: number, deaf: boolean, signal: AbortSignal): Promise<void> {
    using woken = new LinkedAbort(signal)
    if (!deaf && this.#changed) return
    if (!deaf) this.#wake = () => woken.abort(new Error('woken'))
    try {
      await this.#options.clock.sleep(ms, woken.signal)
    } catch (error) {
      if (!woken.signal.aborted) throw error
    } finally {
      this.#wake = undefined
    }
  }

  /** One round: reads E if it has to, decides, performs the effects. @returns whether there may be more to do at once */
  async #look(signal: AbortSignal): Promise<boolean> {
    const needsRead = this.#needsRead()
    this.#changed = false
    const { clock } = this.#options
    const read = needsRead ? await this.#readRenewals(signal) : undefined
    this.#moved = false
    const beganMs = clock.nowMs()
    const sight = { nowMs: beganMs, world: this.#world() }
    const effects = this.#tell(
      read === undefined
        ? { kind: 'changed', ...sight }
        : {
            kind: 'observed',
            ...sight,
            ...read,
            renewals: this.#batcher.counts.seen(read.renewals),
            lost: this.probes.lost,
          },
    )
    // A plan is carried out for at least as long as it took to make. Otherwise frequent changes of G would leave time only to plan.
    const keptUntilMs = 2 * clock.nowMs() - beganMs
    let changed = false
    for (const effect of effects) {
      // G changed, and client writes may wait for the change. So start a new round, which plans the other work again.
      const yields = effect.kind === 'write-pages' && effect.txn.purpose !== PAGE_PURPOSES[0]
      if (yields && this.#moved && clock.nowMs() >= keptUntilMs) return true
      changed = (await this.#perform(effect, signal)) || changed
    }
    return changed
  }

  /**
   * Only decisions about silence need the renewals. So a change of a few ranges is planned at once, while all nodes renew in time.
   * With many ranges, the wait for the read gathers changes for one plan, and lets the server do other work.
   */
  #needsRead(): boolean {
    const { provenMs, watches, nodeWaitMs } = this.#state
    const { clock, timing } = this.#options
    const nowMs = clock.nowMs()
    return (
      !this.#changed ||
      this.#haveNodesChanged ||
      provenMs === undefined ||
      // The other half is for the commits of this round.
      nowMs - provenMs >= timing.storeGapMsMax / 2 ||
      this.#agenda.size > FEW_RANGES_MAX ||
      this.probes.lost.length > 0 ||
      watches.overdue(nowMs, nodeWaitMs / 2).length > 0
    )
  }

  async #readRenewals(signal: AbortSignal): Promise<ReadRenewals> {
    const { store, view } = this.#options
    this.#haveNodesChanged = false
    const { records, raftTerm } = await store.list(RENEWALS_KEY, { signal })
    const stored = records.find(({ key }) => key === RENEWALS_KEY)
    const unreadable = new UnreadableRecords()
    const renewals = unreadable.read(RENEWALS_KEY, stored?.value, (bytes) =>
      // While a zone is silent, the record lists thousands of nodes.
      view.renewals?.lateMs !== undefined && view.renewalsRevision === stored?.modRevision
        ? view.renewals
        : decodeRenewals(bytes),
    )
    const [why] = unreadable.reasons.values()
    // Until the next renewal has written the record anew, nobody knows which nodes are silent.
    if (why !== undefined) throw new MeridianError('UNAVAILABLE', why)
    return { raftTerm, renewals, renewalsRevision: stored?.modRevision ?? (0n as Revision) }
  }

  async #perform(effect: ControllerEffect, signal: AbortSignal): Promise<boolean> {
    const { ranges, clock, log } = this.#options
    switch (effect.kind) {
      case 'expire-nodes':
        return this.#expireNodes(effect, signal)
      case 'write-pages':
        return this.#writer.writePages(effect.txn, signal)
      case 'catch-up': {
        const askedMs = clock.nowMs()
        this.#askG('catch up', async (abort) => {
          await ranges.catchUp(abort)
          this.#tell({ kind: 'caught-up', askedMs })
        })
        return false
      }
      case 'forget-openings':
        this.#askG('forget openings', (abort) => ranges.opened(effect.ranges, abort))
        return false
      case 'complain':
        for (const { rangeId, error } of effect.refusals) log.warn({ rangeId, err: error }, 'page not created')
        return false
    }
  }

  /**
   * Asks G in parallel to the rounds, because G may answer slowly or not at all. At most one request of each kind runs
   * at a time.
   */
  #askG(what: string, ask: (signal: AbortSignal) => Promise<void>): void {
    if (this.#asking.has(what)) return
    const { clock, log } = this.#options
    this.#asking.add(what)
    this.#scope.start(what, async (signal) => {
      try {
        await withTimeLimit(clock, GLOBAL_MS_MAX, ask, signal)
        this.#ring()
      } catch (error) {
        if (!signal.aborted) log.debug({ err: error, what }, 'the global tier did not answer')
      } finally {
        this.#asking.delete(what)
      }
    })
  }

  /** Hand-overs are noted where they begin. */
  #noteRemoval({ shardId, nodeId: node, nodeEpoch: life }: Removal): void {
    const record = this.#options.view.nodes.get(node)?.node
    const isOver = record?.status !== 'up' || record.nodeEpoch !== life
    if (!isOver && record.duty === 'serving') return
    const why = isOver ? 'its process ended, or it was declared dead' : `it is ${record.duty}`
    this.#journal.note({ shardId, nodes: [] }, `node ${node} leads it no longer`, why)
  }

  async #expireNodes(
    effect: Extract<ControllerEffect, { kind: 'expire-nodes' }>,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { view, log } = this.#options
    const guards: Guard[] = [{ kind: 'mod-revision', key: RENEWALS_KEY, equals: effect.renewalsRevision }]
    const operations: Operation[] = []
    for (const { nodeId, nodeEpoch: life } of effect.lives) {
      const stored = view.nodes.get(nodeId)
      if (stored === undefined || stored.node.nodeEpoch !== life || stored.node.status !== 'up') continue
      guards.push(unchanged(nodeKey(nodeId), stored))
      operations.push({ kind: 'put', key: nodeKey(nodeId), value: encodeNode(afterLife(stored.node)) })
    }
    const nodes = effect.lives.map(({ nodeId }) => nodeId)
    const why = effect.isEarly
      ? 'its connection broke, and it refuses new ones'
      : `no renewal for ${formatMs(this.#state.nodeWaitMs)}`
    let committed = false
    try {
      committed = operations.length > 0 && (await this.#writer.commit(guards, operations, signal, why))
    } finally {
      if (!committed) this.#tell({ kind: 'spared', nodes })
    }
    if (!committed) return false
    log.info({ nodes, why }, 'nodes declared dead')
    for (const node of nodes) this.#journal.note({ nodes: [node] }, `node ${node} declared dead`, why)
    return true
  }

  #ring(): void {
    this.#changed = true
    this.#wake?.()
  }

  #tell(event: ControllerEvent): readonly ControllerEffect[] {
    const [state, effects] = step(this.#state, event)
    this.#state = state
    return effects
  }

  #world(): RegionWorld {
    const { view, ranges, others } = this.#options
    const { holds, leaderRequests } = this.#state
    const waiting = [...holds.keys(), ...leaderRequests.keys()].flatMap(
      (id) => view.locate(id)?.stored.page.rangeId ?? [],
    )
    const part = this.#agenda.next(waiting)
    return {
      nodes: view.nodeRecords(),
      load: view.load,
      pages: part.pages,
      // Leave out ranges whose page cannot be read. Otherwise they would look like ranges without a page.
      ranges: part.ranges.filter(({ rangeId }) => view.unreadable.size === 0 || !view.unreadable.has(pageKey(rangeId))),
      rangesRevision: ranges.revision,
      openings: ranges.openings,
      ownerPage: (id) => others.ownerPage(id),
      isLost: (range) => ranges.isLost(range),
      isDeleted: ({ keyspace, generation }) => isDeletedBy(ranges.deleted?.(keyspace), generation),
    }
  }
}
