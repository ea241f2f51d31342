import { setImmediate as turn } from 'node:timers/promises'
import { withTimeLimit, WorkMeter } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { guardedTxn, unchanged } from '@meridian/store'
import type { Leadership, Store } from '@meridian/store'
import {
  decodeNode,
  isMeridianError,
  longestLeaseMs,
  MeridianError,
  nodeKey,
  RENEWALS_KEY,
  UnreadableRecords,
} from '@meridian/topology'
import type { NodeEpoch, NodeId, NodeRecord, Revision } from '@meridian/topology'
import { RegionLimits } from '../region-timing.ts'
import type { RegionTiming } from '../region-timing.ts'
import type { RegionView } from '../region-view.ts'
import { decodeRenewals, encodeRenewals, RenewalCounts, UNREADABLE_RENEWALS } from './renewals.ts'
import { StuckLeaders } from './stuck-leaders.ts'

/** Each answer is a message to send. One commit of a large region has thousands. */
const ANSWERS_PER_TURN = 256
/** After this time, ms, the rest is answered without a pause. On a busy server turns are long, and nodes would give up their calls. */
const ANSWERING_MS_MAX = 100

export interface RenewalRequest {
  readonly nodeId: NodeId
  readonly nodeEpoch: NodeEpoch
  /** Revision of E up to which the node has acted on its assignments. */
  readonly appliedRevision: Revision
  /** The node relies on the lease of this renewal for nothing (R25). */
  readonly forgoesLease?: boolean
}

export interface RenewalAnswer {
  readonly leaseMs: number
  /** Revision that holds the renewal. */
  readonly revision: Revision
}

export interface RenewalBatcherOptions {
  readonly store: Store
  readonly view: RegionView
  readonly leadership: Leadership
  readonly timing: RegionTiming
  /** L_N, ms: the lease that a renewal grants from now on. */
  readonly nodeLeaseMs: () => number
  readonly clock: Clock
  readonly log: Logger
  /** Called when a node reports how far it has applied its assignments. Its life was checked before. */
  readonly onReport: (request: RenewalRequest) => void
  /** Called when a commit of renewals failed, so that silence proves nothing for now. */
  readonly onTrouble: () => void
  /** Called with the duration of each commit, ms. Must not throw. */
  readonly onCommit?: (tookMs: number) => void
}

/** `/renewals` as last read or written by this controller. */
interface KnownRenewals {
  readonly leaseMs: number | undefined
  readonly modRevision: Revision
}

interface Slot {
  readonly request: RenewalRequest
  readonly resolve: (answer: RenewalAnswer) => void
  readonly reject: (error: unknown) => void
}

/**
 * Collects renewals in memory and commits them as one record, at most once per period. The first renewal after a pause
 * is committed at once. An answer means: the renewal was committed under this controller's election key, and at that
 * commit the node was up, in that life, and not behind (R4, R5, R6).
 */
export class RenewalBatcher {
  /** Those of the last commit that was sent, whatever became of it. */
  readonly counts = new RenewalCounts()
  readonly #options: RenewalBatcherOptions
  readonly #slots = new Map<NodeId, Slot>()
  readonly #answering = new Set<Promise<void>>()
  readonly #stuck: StuckLeaders
  #known: KnownRenewals | undefined
  /** The lease that this controller grants, and since when no controller grants longer ones. */
  #granting: { readonly leaseMs: number; readonly sinceMs: number } | undefined
  /** Revision of this controller's first commit. */
  #floor: Revision | undefined
  #wake: (() => void) | undefined
  #closed = false

  constructor(options: RenewalBatcherOptions) {
    this.#options = options
    this.#stuck = new StuckLeaders(options.view)
  }

  /**
   * @throws MeridianError NODE_EPOCH_STALE, NODE_UNKNOWN; UNAVAILABLE if the node has not applied a change yet
   *   (`behind` and `leaseMs` in the details), or if a newer renewal of the node took the slot; OVERLOADED; LEADERSHIP_LOST;
   *   OUTCOME_UNKNOWN
   */
  async renew(request: RenewalRequest, signal: AbortSignal): Promise<RenewalAnswer> {
    const seen = this.#options.view.nodes.get(request.nodeId)?.node
    const isSeen = seen !== undefined && seen.nodeEpoch >= request.nodeEpoch
    const stale = staleness(request, isSeen ? seen : await this.#storedNode(request.nodeId, signal))
    if (stale !== undefined) throw stale
    signal.throwIfAborted()
    if (this.#closed) throw lost()
    this.#options.onReport(request)
    const { nodeId, appliedRevision } = request
    const { clock, log, nodeLeaseMs } = this.#options
    if (this.#stuck.note(request, clock.nowMs())) {
      log.warn({ node: nodeId, appliedRevision }, 'a leader applies no assignments, so it counts as silent')
      throw behindError(request, this.#stuck.missedBy(nodeId), nodeLeaseMs())
    }
    const waiting = this.#slots.get(nodeId)
    if (waiting === undefined && this.#slots.size >= RegionLimits.renewalsWaitingMax) {
      throw new MeridianError('OVERLOADED', `${RegionLimits.renewalsWaitingMax} renewals wait already.`)
    }
    waiting?.reject(new MeridianError('UNAVAILABLE', `A newer renewal of node ${nodeId} replaced this one.`))
    return new Promise<RenewalAnswer>((resolve, reject) => {
      this.#slots.set(nodeId, { request, resolve, reject })
      this.#wake?.()
    })
  }

  /** Commits until `signal` aborts. Then all waiting renewals are answered with LEADERSHIP_LOST. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, timing } = this.#options
    const ring = (): void => this.#wake?.()
    signal.addEventListener('abort', ring)
    // The first commit does not wait for a renewal. Every node must have applied its revision before this controller
    // extends the node's lease, and the commit itself brings every view to that revision.
    let empty = true
    let committedMs = -Infinity
    try {
      while (!signal.aborted) {
        if (this.#slots.size === 0 && !empty) {
          await this.#rung(signal)
          continue
        }
        const restMs = committedMs + timing.renewalPeriodMs - clock.nowMs()
        if (restMs > 0) await clock.sleep(restMs, signal)
        committedMs = clock.nowMs()
        if (await this.#commit(signal)) empty = false
      }
    } catch (error) {
      if (!signal.aborted) throw error
    } finally {
      signal.removeEventListener('abort', ring)
      this.#closed = true
      for (const slot of this.#slots.values()) slot.reject(lost())
      this.#slots.clear()
      await Promise.all(this.#answering)
    }
  }

  #rung(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = () => {
        this.#wake = undefined
        resolve()
      }
      if (signal.aborted || this.#slots.size > 0) this.#wake()
    })
  }

  async #commit(signal: AbortSignal): Promise<boolean> {
    const { store, view, leadership, clock, onCommit } = this.#options
    const slots = [...this.#slots.values()]
    this.#slots.clear()
    try {
      const known = await this.#read(signal)
      const leaseMs = this.#options.nodeLeaseMs()
      const sentMs = clock.nowMs()
      const longestMs = longestLeaseMs(known.leaseMs, { leaseMs, knownForMs: this.#grantedForMs(leaseMs, sentMs) })
      const renewed = slots.map(({ request }) => request)
      this.counts.renew(renewed, view.nodeRecords(), sentMs)
      const stored = this.counts.stored(leadership.token, longestMs, sentMs, this.#options.timing.listedNodesMax)
      const outcome = await guardedTxn(
        store,
        leadership,
        {
          guards: [unchanged(RENEWALS_KEY, known)],
          operations: [{ kind: 'put', key: RENEWALS_KEY, value: encodeRenewals(stored) }],
        },
        signal,
      )
      if (!outcome.committed) {
        // Only our own commit, whose answer was lost, can have changed the record. Read it again; the nodes retry.
        throw new MeridianError('UNAVAILABLE', 'The record of renewals had changed.')
      }
      onCommit?.(clock.nowMs() - sentMs)
      // Earlier controllers granted their leases before this commit, because it compared the election key.
      if (leaseMs !== this.#granting?.leaseMs) this.#granting = { leaseMs, sinceMs: clock.nowMs() }
      this.#known = { leaseMs: longestMs, modRevision: outcome.revision }
      this.#floor ??= outcome.revision
      const answering = this.#answer(slots, { revision: outcome.revision, leaseMs }, signal)
      this.#answering.add(answering)
      void answering.finally(() => this.#answering.delete(answering))
      return true
    } catch (error) {
      this.#known = undefined
      for (const slot of slots) slot.reject(error)
      if (signal.aborted) return false
      if (!isMeridianError(error)) throw error
      this.#options.log.warn({ err: error, renewals: slots.length }, 'renewals not committed')
      this.#options.onTrouble()
      return false
    }
  }

  #grantedForMs(leaseMs: number, nowMs: number): number {
    return this.#granting?.leaseMs === leaseMs ? nowMs - this.#granting.sinceMs : 0
  }

  /**
   * Answers after this server has applied the commit, so that the state of E at that revision decides. A removal at or
   * before that revision is known here. For a later removal, the lease was requested before the removal (R6).
   */
  async #answer(slots: readonly Slot[], answer: RenewalAnswer, signal: AbortSignal): Promise<void> {
    const { view, clock } = this.#options
    try {
      await withTimeLimit(clock, answer.leaseMs, (late) => view.waitFor(answer.revision, late), signal)
      const [work, untilMs] = [new WorkMeter(ANSWERS_PER_TURN), clock.nowMs() + ANSWERING_MS_MAX]
      for (const slot of slots) {
        if (work.isPauseDue() && clock.nowMs() < untilMs) await turn()
        this.#answerOne(slot, answer)
      }
    } catch (error) {
      for (const slot of slots) slot.reject(signal.aborted ? lost() : error)
    }
  }

  #answerOne({ request, resolve, reject }: Slot, answer: RenewalAnswer): void {
    const { view } = this.#options
    const stale = staleness(request, view.nodes.get(request.nodeId)?.node)
    if (stale !== undefined) return reject(stale)
    for (const behind of [this.requiredRevision(request.nodeId), this.#stuck.missedBy(request.nodeId)])
      if (request.appliedRevision < behind) return reject(behindError(request, behind, answer.leaseMs))
    resolve(answer)
  }

  /** True from the first commit of this controller on. */
  get hasBegun(): boolean {
    return this.#floor !== undefined
  }

  /**
   * The revision that a node must have applied before its lease is extended. It covers every removal seen here, and
   * this controller's first commit. All removals by earlier controllers precede that commit, because their election
   * keys were gone before it. The election token would be too low: a candidate gets its token in the queue, while the
   * controller before it still commits.
   */
  requiredRevision(node: NodeId): Revision {
    if (this.#floor === undefined) throw new Error('no renewal is answered before the first commit')
    const removed = this.#options.view.removedRevision(node)
    return removed > this.#floor ? removed : this.#floor
  }

  /** Perhaps the node registered through another server a moment ago, and this view is behind. */
  async #storedNode(id: NodeId, signal: AbortSignal): Promise<NodeRecord | undefined> {
    const stored = await this.#options.store.get(nodeKey(id), { signal })
    return stored && decodeNode(stored.value)
  }

  async #read(signal: AbortSignal): Promise<KnownRenewals> {
    if (this.#known !== undefined) return this.#known
    const stored = await this.#options.store.get(RENEWALS_KEY, { signal })
    const unreadable = new UnreadableRecords()
    const renewals = unreadable.read(RENEWALS_KEY, stored?.value, decodeRenewals)
    const [why] = unreadable.reasons.values()
    // Replace an unreadable record: otherwise all nodes would lose their leases. They renew again in a moment.
    if (why !== undefined) this.#options.log.warn({ why }, 'the record of renewals was damaged and is written again')
    const found = why === undefined ? renewals : UNREADABLE_RENEWALS
    this.counts.adopt(found)
    // The answer to the first commit was lost. Servers send that revision to all nodes at once, but not the next one.
    const { token } = this.#options.leadership
    if (stored !== undefined && found?.elect === token && stored.modRevision > token) this.#floor ??= stored.modRevision
    this.#known = { leaseMs: found?.leaseMs, modRevision: stored?.modRevision ?? (0n as Revision) }
    return this.#known
  }
}

function staleness({ nodeId, nodeEpoch }: RenewalRequest, node: NodeRecord | undefined): MeridianError | undefined {
  if (node === undefined) return new MeridianError('NODE_UNKNOWN', `Node ${nodeId} is not registered in this region.`)
  if (node.status === 'up' && node.nodeEpoch === nodeEpoch) return undefined
  return new MeridianError(
    'NODE_EPOCH_STALE',
    `Node epoch ${nodeEpoch} of node ${nodeId} has ended: its newest one is ${node.nodeEpoch}, ${node.status}.`,
    { details: { nodeEpoch: String(node.nodeEpoch), status: node.status } },
  )
}

function behindError({ nodeId, appliedRevision }: RenewalRequest, behind: Revision, leaseMs: number): MeridianError {
  return new MeridianError(
    'UNAVAILABLE',
    `Node ${nodeId} has applied its assignments up to ${appliedRevision}; its lease is extended from ${behind} on.`,
    { details: { behind: String(behind), applied: String(appliedRevision), leaseMs: String(leaseMs) } },
  )
}

function lost(): MeridianError {
  return new MeridianError('LEADERSHIP_LOST', 'This server is no longer the controller of the region.')
}
