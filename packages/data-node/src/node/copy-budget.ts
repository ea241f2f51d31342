import type { Clock } from '@meridian/loop'
import type { NodeId, ShardId } from '@meridian/topology'
import { entryBytes } from '../replica/log-entry.ts'
import type { ReplicaRequest, ReplicaResponse } from '../replica/replica-message.ts'
import { CopyPace } from './copy-pace.ts'

/** Bytes per second that a node may send for copies: in all, and to one other node. */
export interface CopyRates {
  readonly perNode?: number | undefined
  readonly perLink?: number | undefined
  /** What the node sends and gets for replicas that move, even if that slows its writes down. Default: see `REPAIR_S`. */
  readonly atLeast?: number | undefined
}

export const COPY_RATES = { perNode: 64 * 2 ** 20, perLink: 32 * 2 ** 20, atLeast: 8 * 2 ** 20 } as const

/**
 * The deadline for redundancy, s. A lost node had about as much as this one. So a node copies at least so fast that all its data
 * would take this long, and never less than `COPY_RATES.atLeast`.
 */
const REPAIR_S = 300

export interface CopyPart {
  readonly shard: ShardId
  readonly to: NodeId
  readonly bytes: number
  /** If present, the part gives way to the writes of both nodes. It is what `receives` returned on the other one. */
  readonly copyRate?: number | undefined
}

/** Shorter waits are left out and added to the next one, so small copies are not delayed. */
const WAIT_MS_MIN = 20
/** A copy without progress for 30 s is given up. With so many copies that they would wait this long, the budget gives way. */
const WAIT_MS_MAX = 20_000
const ASK_EVERY_MS = 1000

/**
 * Paces what a node sends to replicas that catch up and count for no quorum, so that clients keep their share of its links
 * and disks. Parts are sent in the order in which they were asked for.
 */
export class CopyBudget {
  readonly #clock: Clock
  readonly #rates: CopyRates
  readonly #ended: AbortSignal | undefined
  readonly #pace: CopyPace
  readonly #fixed = new Queues()
  readonly #paced = new Queues()
  readonly #waiting = new Map<string, Promise<void>>()
  /** The nodes that copy to this one, and when each was last heard. */
  readonly #senders = new Map<string, number>()

  /** @param ended ends all waits. @param storedBytes the keys and values of all shards of this node */
  constructor(clock: Clock, rates: CopyRates = {}, ended?: AbortSignal, storedBytes = (): number => 0) {
    this.#clock = clock
    this.#rates = rates
    this.#ended = ended
    this.#pace = new CopyPace(() => rates.atLeast ?? Math.max(COPY_RATES.atLeast, storedBytes() / REPAIR_S))
  }

  /** A write of a client was committed, `tookMs` after it arrived. */
  wrote(tookMs: number): void {
    this.#pace.wrote(tookMs, this.#clock.nowMs())
  }

  /** This node got so many bytes of a replica that moves to it. @returns the bytes per second that it can take from that sender */
  receives(from: string, bytes: number): number {
    const nowMs = this.#clock.nowMs()
    this.#pace.copies(bytes, nowMs)
    this.#senders.set(from, nowMs)
    for (const [node, heardMs] of this.#senders) if (nowMs - heardMs > WAIT_MS_MAX) this.#senders.delete(node)
    return this.#pace.rateAt(nowMs) / this.#senders.size
  }

  /** The wait before a leader asks again whether a slow copy has ended. Each question is a call. */
  pause(): Promise<void> {
    return this.#clock.sleep(ASK_EVERY_MS, this.#ended).catch(() => {})
  }

  /** Resolves when the next part of a copy may be sent. Undefined: at once. Who asks again for the same copy keeps its turn. */
  take({ shard, to, bytes, copyRate }: CopyPart): Promise<void> | undefined {
    const copy = `${shard} ${to}`
    const known = this.#waiting.get(copy)
    if (known !== undefined) return known
    const { perNode = COPY_RATES.perNode, perLink = COPY_RATES.perLink } = this.#rates
    const nowMs = this.#clock.nowMs()
    let waitMs = this.#fixed.join(nowMs, to, bytes / perNode, bytes / perLink)
    if (copyRate !== undefined && copyRate > 0) {
      waitMs = Math.max(waitMs, this.#paced.join(nowMs, to, bytes / this.#pace.rateAt(nowMs), bytes / copyRate))
      this.#pace.copies(bytes, nowMs + waitMs)
    }
    if (waitMs < WAIT_MS_MIN) return undefined
    const over = (): void => void this.#waiting.delete(copy)
    const turn = this.#clock.sleep(waitMs, this.#ended).then(over, over)
    this.#waiting.set(copy, turn)
    return turn
  }
}

/** When all that was granted will have been sent: by the node, and on each of its links. */
class Queues {
  #freeAtMs = 0
  readonly #linksFreeAtMs = new Map<NodeId, number>()

  /** Adds a part that occupies the node and the link for so many seconds. @returns the wait until it may be sent, ms */
  join(nowMs: number, to: NodeId, nodeS: number, linkS: number): number {
    const waitFor = (freeAtMs = 0): number => Math.min(WAIT_MS_MAX, Math.max(0, freeAtMs - nowMs))
    const nodeMs = waitFor(this.#freeAtMs)
    const waitMs = Math.max(nodeMs, waitFor(this.#linksFreeAtMs.get(to)))
    this.#freeAtMs = nowMs + nodeMs + 1000 * nodeS
    this.#linksFreeAtMs.set(to, nowMs + waitMs + 1000 * linkS)
    return waitMs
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
