import type { Clock } from '@meridian/loop'
import type { NodeId, ShardId } from '@meridian/topology'
import { entryBytes } from '../replica/log-entry.ts'
import type { ReplicaRequest, ReplicaResponse } from '../replica/replica-message.ts'

/** Bytes per second that a node may send for copies: in all, and to one other node. */
export interface CopyRates {
  readonly perNode?: number | undefined
  readonly perLink?: number | undefined
}

export const COPY_RATES = { perNode: 64 * 2 ** 20, perLink: 32 * 2 ** 20 } as const

/** Shorter waits are left out and added to the next one, so small copies are not delayed. */
const WAIT_MS_MIN = 20
/** A copy without progress for 30 s is given up. With so many copies that they would wait this long, the budget gives way. */
const WAIT_MS_MAX = 20_000

/**
 * Paces what a node sends to replicas that catch up and count for no quorum, so that clients keep their share of its links
 * and disks. Parts are sent in the order in which they were asked for.
 */
export class CopyBudget {
  readonly #clock: Clock
  readonly #rates: CopyRates
  /** When all that was granted will have been sent. */
  #freeAtMs = 0
  readonly #linksFreeAtMs = new Map<NodeId, number>()
  readonly #waiting = new Map<string, Promise<void>>()

  constructor(clock: Clock, rates: CopyRates = {}) {
    this.#clock = clock
    this.#rates = rates
  }

  /**
   * Resolves when the next part of a copy may be sent, or `signal` aborts. Undefined: at once. Who asks again for the same
   * copy keeps its turn.
   */
  take(shard: ShardId, to: NodeId, bytes: number, signal?: AbortSignal): Promise<void> | undefined {
    const copy = `${shard} ${to}`
    const known = this.#waiting.get(copy)
    if (known !== undefined) return known
    const { perNode = COPY_RATES.perNode, perLink = COPY_RATES.perLink } = this.#rates
    const nowMs = this.#clock.nowMs()
    const waitFor = (freeAtMs = 0): number => Math.min(WAIT_MS_MAX, Math.max(0, freeAtMs - nowMs))
    const nodeMs = waitFor(this.#freeAtMs)
    const waitMs = Math.max(nodeMs, waitFor(this.#linksFreeAtMs.get(to)))
    this.#freeAtMs = nowMs + nodeMs + (1000 * bytes) / perNode
    this.#linksFreeAtMs.set(to, nowMs + waitMs + (1000 * bytes) / perLink)
    if (waitMs < WAIT_MS_MIN) return undefined
    const over = (): void => void this.#waiting.delete(copy)
    const turn = this.#clock.sleep(waitMs, signal).then(over, over)
    this.#waiting.set(copy, turn)
    return turn
  }
}

/** The size of an append for a replica that is empty, or more than one append behind. 0 for all other requests. */
export function backlogBytes(request: ReplicaRequest): number {
  if (request.kind !== 'append') return 0
  const { previous, entries, commitIndex } = request
  const isBacklog = previous.index === 0 || previous.index + entries.length < commitIndex
  return isBacklog ? entries.reduce((sum, entry) => sum + entryBytes(entry), 0) : 0
}

/** The size of the keys and values in a part of a state. 0 for all other answers. */
export function stateBytes(response: ReplicaResponse): number {
  if (response.kind !== 'state') return 0
  return response.values.reduce((sum, [key, { value }]) => sum + key.length + value.length, 0)
}
