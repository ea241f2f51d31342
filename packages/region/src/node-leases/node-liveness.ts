import type { NodeEpoch, NodeId, NodeRecord } from '@meridian/topology'
import type { Renewals } from './renewals.ts'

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
  readonly phase: NodePhase
  readonly nodeEpoch: NodeEpoch
  /** The counter of this life, as last read from E. 0 before the first renewal. */
  readonly counter: bigint
  /** Controller's clock at the linearizable read that first showed this counter, or at the last restart of the wait. */
  readonly sinceMs: number
}

export type NodeWatches = ReadonlyMap<NodeId, NodeWatch>

/**
 * The new watches after a linearizable read of the renewals. `nodes` are the node records as this server knows them.
 *
 * @param restart every wait starts again, because E did not provably work since the last read, or this is the first
 *   read
 */
export function observe(
  watches: NodeWatches,
  nodes: Iterable<NodeRecord>,
  renewals: Renewals | undefined,
  nowMs: number,
  restart: boolean,
): NodeWatches {
  const next = new Map<NodeId, NodeWatch>()
  for (const node of nodes) {
    const before = watches.get(node.nodeId)
    const count = renewals?.nodes.get(node.nodeId)
    const counter = count?.nodeEpoch === node.nodeEpoch ? count.counter : 0n
    const { nodeEpoch } = node
    if (before === undefined) {
      next.set(node.nodeId, { nodeEpoch, counter, phase: node.status === 'up' ? 'counting' : 'down', sinceMs: nowMs })
      continue
    }
    const signal = signalOf(before, node, counter)
    if (signal === undefined && !restart && before.phase !== 'down') {
      next.set(node.nodeId, before)
      continue
    }
    const phase = signal === undefined ? before.phase : NODE_TRANSITIONS[before.phase][signal]
    next.set(node.nodeId, {
      nodeEpoch,
      counter,
      phase,
      sinceMs: signal === undefined && !restart ? before.sinceMs : nowMs,
    })
  }
  return next
}

function signalOf(before: NodeWatch, node: NodeRecord, counter: bigint): NodeSignal | undefined {
  if (node.status === 'down') return before.phase === 'down' ? undefined : 'fell'
  if (before.phase === 'down' || before.nodeEpoch !== node.nodeEpoch) return 'rose'
  return counter === before.counter ? undefined : 'renewed'
}

/** Many rounds ask about the same watches, and nearly always no node is overdue. */
const oldest = new WeakMap<NodeWatches, number>()

/** Start of the longest silence of a node that is counted. Infinity if there is none. */
function oldestMs(watches: NodeWatches): number {
  return oldest.getOrInsertComputed(watches, () => {
    let ms = Infinity
    for (const { phase, sinceMs } of watches.values()) if (phase === 'counting' && sinceMs < ms) ms = sinceMs
    return ms
  })
}

/** Up nodes whose counter has not moved for `waitMs`, longest silence first. */
export function overdue(watches: NodeWatches, nowMs: number, waitMs: number): NodeId[] {
  if (nowMs - oldestMs(watches) < waitMs) return []
  const silent: { readonly id: NodeId; readonly sinceMs: number }[] = []
  for (const [id, { phase, sinceMs }] of watches)
    if (phase === 'counting' && nowMs - sinceMs >= waitMs) silent.push({ id, sinceMs })
  return silent.toSorted((a, b) => a.sinceMs - b.sinceMs).map(({ id }) => id)
}

/**
 * Time from `nowMs` until the next node becomes overdue if no node renews, ms. Nodes that are overdue already do not
 * count.
 */
export function overdueInMs(watches: NodeWatches, nowMs: number, waitMs: number): number {
  const firstMs = oldestMs(watches) + waitMs - nowMs
  if (firstMs > 0) return firstMs
  let nextMs = Infinity
  for (const { phase, sinceMs } of watches.values()) {
    const inMs = sinceMs + waitMs - nowMs
    if (phase === 'counting' && inMs > 0) nextMs = Math.min(nextMs, inMs)
  }
  return nextMs
}

export function signalled(watches: NodeWatches, ids: readonly NodeId[], signal: NodeSignal): NodeWatches {
  const next = new Map(watches)
  for (const id of ids) {
    const watch = next.get(id)
    if (watch !== undefined) next.set(id, { ...watch, phase: NODE_TRANSITIONS[watch.phase][signal] })
  }
  return next
}
