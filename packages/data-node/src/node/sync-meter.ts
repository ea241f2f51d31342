import type { NodeId } from '@meridian/topology'
import type { Progress, ReplicaState } from '../replica/replica-state.ts'

/**
 * - `in-sync`: has all that is committed, or gets it with the append that is on its way.
 * - `offline`: did not answer the last append. A shard without writes sends none.
 */
export const SYNC_STATES = ['in-sync', 'catching-up', 'offline'] as const

/** How far a replica is, as its leader sees it. */
export interface ReplicaSync {
  readonly nodeId: NodeId
  readonly state: (typeof SYNC_STATES)[number]
  /** Committed entries that it lacks. The parts of a state count as their share of its entries. */
  readonly lagEntries: number
  /** Share of the committed entries that it has, 0 to 1. */
  readonly copied: number
  /** Until it is in sync, at its speed so far. Undefined: not known, or its lag does not fall. */
  readonly remainingMs: number | undefined
}

interface Seen {
  isOffline?: boolean
  /** Entries that the fetched parts of a state stand for. */
  fetched?: number
  /** When it began to catch up. */
  began?: { readonly atMs: number; readonly lag: number } | undefined
}

/** Tells how far the other replicas of a shard are, while this node leads it. No quorum depends on it. */
export class SyncMeter {
  readonly #state: ReplicaState
  /** Ends with the leadership, as the progress does. */
  readonly #seen = new WeakMap<Progress, Seen>()

  constructor(state: ReplicaState) {
    this.#state = state
  }

  /** Call it after the core has handled the answer to an append, or its absence. */
  appended(node: NodeId, isAnswered: boolean, nowMs: number): void {
    const progress = this.#progress()?.get(node)
    if (progress === undefined) return
    const seen = this.#seenOf(progress)
    seen.isOffline = !isAnswered
    if (!progress.installing) seen.fetched = 0
    if (!isAnswered || this.#isInSync(progress)) seen.began = undefined
    else seen.began ??= { atMs: nowMs, lag: this.#lagOf(progress) }
  }

  /** The node asks for this part of the state, so it has those before it. */
  fetches(node: NodeId, part: number): void {
    const progress = this.#progress()?.get(node)
    const { offer } = this.#state
    if (progress !== undefined && offer !== undefined)
      this.#seenOf(progress).fetched = Math.min(1, part / offer.pieces.length) * offer.base.index
  }

  report(nowMs: number): ReplicaSync[] {
    return [...(this.#progress() ?? [])].map(([nodeId, progress]) => {
      const { isOffline = false, began } = this.#seenOf(progress)
      const lag = this.#lagOf(progress)
      // New writes must not lower it while a state is fetched: the controller would take a slow copy for one that has stalled.
      const all = (progress.installing ? this.#state.offer?.base.index : undefined) ?? this.#state.commitIndex
      const isGaining = began !== undefined && lag < began.lag
      return {
        nodeId,
        state: isOffline ? 'offline' : this.#isInSync(progress) ? 'in-sync' : 'catching-up',
        lagEntries: Math.ceil(lag),
        copied: all === 0 ? 1 : Math.min(1, (this.#state.commitIndex - lag) / all),
        remainingMs: isGaining ? (lag * (nowMs - began.atMs)) / (began.lag - lag) : undefined,
      }
    })
  }

  #progress(): ReadonlyMap<NodeId, Progress> | undefined {
    const { role } = this.#state
    return role.kind === 'leading' ? role.progress : undefined
  }

  #seenOf(progress: Progress): Seen {
    const seen = this.#seen.get(progress) ?? {}
    this.#seen.set(progress, seen)
    return seen
  }

  #lagOf(progress: Progress): number {
    const held = progress.installing ? (this.#seenOf(progress).fetched ?? 0) : progress.match
    return Math.max(0, this.#state.commitIndex - held)
  }

  #isInSync({ installing, match, inFlight }: Progress): boolean {
    if (installing || match === 0) return false
    if (match >= this.#state.commitIndex) return true
    if (inFlight?.kind !== 'append') return false
    return inFlight.previous.index === match && match + inFlight.entries.length >= inFlight.commitIndex
  }
}
