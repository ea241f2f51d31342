import { nodesById } from '@meridian/topology'
import type { NodeEpoch, NodeId, NodeRecord } from '@meridian/topology'
import type { SeenRenewals } from './renewals.ts'

/**
 * The state of one node, as the controller sees it.
 *
 * - `counting`: up. The controller measures its silence.
 * - `expired`: silent for W_N. The transaction that declares it dead and raises its node epoch is running.
 * - `down`: declared dead. Only a new registration brings it back.
 */
export const NODE_PHASES = ['counting', 'expired', 'down'] as const
export type NodePhase = (typeof NODE_PHASES)[number]

/**
 * - `renewed`: the node's counter has changed.
 * - `overdue`: the counter has not changed for W_N.
 * - `spared`: the transaction that declares the node dead was refused or not answered.
 * - `fell`: the node's record says down.
 * - `rose`: the node's record says up. Before, it said down or belonged to another life.
 */
export const NODE_SIGNALS = ['renewed', 'overdue', 'spared', 'fell', 'rose'] as const
export type NodeSignal = (typeof NODE_SIGNALS)[number]

/**
 * The next phase for each phase and signal. An expired node that renews stays expired: the guard of the transaction
 * decides.
 */
export const NODE_TRANSITIONS: Readonly<Record<NodePhase, Readonly<Record<NodeSignal, NodePhase>>>> = {
  counting: { renewed: 'counting', overdue: 'expired', spared: 'counting', fell: 'down', rose: 'counting' },
  expired: { renewed: 'expired', overdue: 'expired', spared: 'counting', fell: 'down', rose: 'counting' },
  down: { renewed: 'down', overdue: 'down', spared: 'down', fell: 'down', rose: 'counting' },
}

export interface NodeWatch {
  phase: NodePhase
  nodeEpoch: NodeEpoch
  /** The counter of this life, as last read from E. 0 before the first renewal. */
  counter: bigint
  /** Controller's clock at the linearizable read that first showed this counter, or at the last restart of the wait. */
  sinceMs: number
}

/** The silence of each node. It changes in place: a round of a large region must not cost a step for each of its nodes. */
export class NodeWatches {
  readonly #watches = new Map<NodeId, NodeWatch>()
  #nodes: readonly NodeRecord[] = []
  /** No counted silence began earlier. So most rounds need not look at any watch. */
  #oldestMs = Infinity

  get(id: NodeId): Readonly<NodeWatch> | undefined {
    return this.#watches.get(id)
  }

  /**
   * Takes a linearizable read of the renewals. `nodes` are the node records as this server knows them.
   *
   * @param restart every wait starts again, because E did not provably work since the last read, or this is the first
   *   read
   */
  observe(nodes: readonly NodeRecord[], renewals: SeenRenewals | undefined, nowMs: number, restart: boolean): void {
    const [before, byId] = [this.#nodes, nodesById(nodes)]
    const look = (node: NodeRecord | undefined): void => node && this.#look(node, renewals, nowMs, restart)
    this.#nodes = nodes
    if (restart || renewals?.renewed === undefined) nodes.forEach(look)
    else {
      for (const id of renewals.renewed) look(byId.get(id))
      if (nodes !== before) nodes.filter((node, at) => node !== before[at]).forEach(look)
    }
    if (nodes === before) return
    for (const { nodeId } of before.filter((node, at) => node !== nodes[at]))
      if (!byId.has(nodeId)) this.#watches.delete(nodeId)
  }

  signal(ids: readonly NodeId[], signal: NodeSignal): void {
    for (const id of ids) {
      const watch = this.#watches.get(id)
      if (watch === undefined) continue
      watch.phase = NODE_TRANSITIONS[watch.phase][signal]
      this.#oldestMs = Math.min(this.#oldestMs, watch.sinceMs)
    }
  }

  /** Up nodes whose counter has not moved for `waitMs`, longest silence first. */
  overdue(nowMs: number, waitMs: number): NodeId[] {
    return this.#silentFor(nowMs, waitMs)
      .toSorted((a, b) => a.sinceMs - b.sinceMs)
      .map(({ id }) => id)
  }

  /**
   * Time from `nowMs` until the next node becomes overdue if no node renews, ms, but at most `mostMs`. Nodes that are
   * overdue already do not count.
   */
  overdueInMs(nowMs: number, waitMs: number, mostMs: number): number {
    return this.#silentFor(nowMs + mostMs, waitMs)
      .map(({ sinceMs }) => sinceMs + waitMs - nowMs)
      .reduce((least, inMs) => (inMs > 0 ? Math.min(least, inMs) : least), mostMs)
  }

  #silentFor(atMs: number, waitMs: number): { readonly id: NodeId; readonly sinceMs: number }[] {
    if (atMs - this.#oldestMs < waitMs) return []
    const silent = []
    let oldestMs = Infinity
    for (const [id, { phase, sinceMs }] of this.#watches) {
      if (phase !== 'counting') continue
      oldestMs = Math.min(oldestMs, sinceMs)
      if (atMs - sinceMs >= waitMs) silent.push({ id, sinceMs })
    }
    this.#oldestMs = oldestMs
    return silent
  }

  #look(node: NodeRecord, renewals: SeenRenewals | undefined, nowMs: number, restart: boolean): void {
    const { nodeId, nodeEpoch, status } = node
    const count = renewals?.nodes.get(nodeId)
    const counter = count?.nodeEpoch === nodeEpoch ? count.counter : 0n
    const watch = this.#watches.get(nodeId)
    this.#oldestMs = Math.min(this.#oldestMs, nowMs)
    if (watch === undefined) {
      this.#watches.set(nodeId, { nodeEpoch, counter, phase: status === 'up' ? 'counting' : 'down', sinceMs: nowMs })
      return
    }
    const signal = signalOf(watch, node, counter)
    if (signal !== undefined) watch.phase = NODE_TRANSITIONS[watch.phase][signal]
    if (signal !== undefined || restart) watch.sinceMs = nowMs
    watch.nodeEpoch = nodeEpoch
    watch.counter = counter
  }
}

function signalOf(before: NodeWatch, node: NodeRecord, counter: bigint): NodeSignal | undefined {
  if (node.status === 'down') return before.phase === 'down' ? undefined : 'fell'
  if (before.phase === 'down' || before.nodeEpoch !== node.nodeEpoch) return 'rose'
  return counter === before.counter ? undefined : 'renewed'
}
